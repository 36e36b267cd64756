/** @file Summaries of sessions, for lists. */
import { quote, sql } from "./api.js";
import { FAILURE_SQL } from "./conditions.js";

/** Summarizes all events of the given sessions, newest session first. @param {string[]} ids @param {AbortSignal} signal */
export async function summarizeSessions(ids, signal) {
  if (ids.length === 0) return [];
  const agent = "max(http_user_agent) FILTER (WHERE event_type IN ('page', 'replay', 'snippet', 'vital'))";
  return sql(
    `SELECT session_id, min(timestamp) AS started, max(timestamp) AS ended,
      coalesce(max(person_id) FILTER (WHERE person_id = actor_id), max(person_id)) AS person_id,
      first_value(http_path ORDER BY timestamp) FILTER (WHERE event_type = 'page') AS entry,
      coalesce(max(device_type), user_agent(${agent}, 'device')) AS device, user_agent(${agent}, 'browser') AS browser,
      max(geo_country) AS country, count(*) FILTER (WHERE event_type = 'page') AS pages,
      count(*) FILTER (WHERE event_type <> 'replay') AS events, count(*) FILTER (WHERE ${FAILURE_SQL}) AS errors,
      bool_or(event_type = 'replay') AS recorded
    FROM events WHERE session_id IN (${ids.map(quote)}) GROUP BY 1 ORDER BY started DESC`,
    signal,
  );
}

/** `mobile · Safari · DE` @param {import("./api.js").Row} session */
export const deviceOf = ({ device, browser, country }) => [device, browser, country].filter(Boolean).join(" · ");
