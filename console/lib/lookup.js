/** @file Loads the events of a trace or a session. Arrow takes a fraction of the time and memory of JSON. */
import { incomplete, request, sql } from "./api.js";
import { readArrow } from "./arrow.js";

/** @param {"traces" | "sessions"} kind @param {string} id @param {string} columns @param {AbortSignal} signal */
export async function lookup(kind, id, columns, signal) {
  const response = await request(`${kind}/${encodeURIComponent(id)}?format=arrow&order=none&columns=${columns}`, {
    signal,
  });
  return readArrow(await response.arrayBuffer().catch(incomplete));
}

/** Whether the tenant has no events at all. @param {AbortSignal} signal */
export const isEmpty = async (signal) => (await sql("SELECT event_type FROM events LIMIT 1", signal)).length === 0;
