/** @file Responds with the stack trace of a bug on the server. */
import { BUGS } from "../../../src/cart.js";

export async function GET(_request, { params }) {
  try {
    return Response.json(BUGS[(await params).id]({}));
  } catch (error) {
    return new Response(error.stack);
  }
}
