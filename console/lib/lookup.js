/** @file Loads the events of a trace or a session. Arrow takes a fraction of the time and memory of JSON. */
import { incomplete, request } from "./api.js";
import { readArrow } from "./arrow.js";

/** @param {"traces" | "sessions"} kind @param {string} id @param {string} columns @param {AbortSignal} signal */
export async function lookup(kind, id, columns, signal) {
  const response = await request(`${kind}/${encodeURIComponent(id)}?format=arrow&order=none&columns=${columns}`, {
    signal,
  });
  return readArrow(await response.arrayBuffer().catch(incomplete));
}
