/** @file Summaries of sessions, for lists. */
import { quote, sql } from "./api.js";
import { ERROR_SQL } from "./event.js";

/** Identifies a person in the same way as the analytics API. */
export const PERSON_SQL = "coalesce(actor_id, anonymous_id)";

/** Summarizes all events of the given sessions, newest session first. @param {string[]} ids @param {AbortSignal} signal */
export async function summarizeSessions(ids, signal) {
  if (ids.length === 0) return [];
  return sql(
    `SELECT session_id, min(timestamp) AS started, max(timestamp) AS ended,
      coalesce(max(actor_name), max(actor_id), max(anonymous_id)) AS person,
      count(*) FILTER (WHERE event_type <> 'replay') AS events, count(*) FILTER (WHERE ${ERROR_SQL}) AS errors,
      bool_or(event_type = 'replay') AS recorded
    FROM events WHERE session_id IN (${ids.map(quote)}) GROUP BY 1 ORDER BY started DESC`,
    signal,
  );
}
