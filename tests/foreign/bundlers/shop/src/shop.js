/** @file The Worker that Wrangler builds. */
import { BUGS } from "./cart.js";

export default {
  fetch: (request) => Response.json(BUGS[new URL(request.url).pathname.slice(1)]({})),
};
