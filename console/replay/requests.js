/** @file Joins the two reports of one request in a session's timeline: that of the browser, and a span. */
import { isError } from "../lib/event.js";

/** @import { Row } from "../lib/api.js" */

/** A device's clock is corrected only if it is wrong by a minute or more. */
const CLOCK_ERROR_MS_MAX = 60_000;

/** The columns of a row are getters, which a spread would lose. @param {Row} row @param {string} name @param {Row} from @returns {Row} */
const changed = (row, name, from) => Object.create(row, { [name]: { value: from[name] } });

/** Keeps the span, at the browser's time, unless only the browser saw a failure. @param {Row[]} events @returns {Row[]} */
export function joinRequests(events) {
  const spans = Map.groupBy(
    events.filter(({ event_type, http_path }) => event_type === "trace" && http_path),
    ({ http_path }) => http_path,
  );
  /** @type {Set<Row>} */
  const joined = new Set();
  const rows = events.map((event) => {
    if (event.event_type !== "snippet" || !event.event_name.endsWith(".request")) return event;
    const distance = (/** @type {Row} */ span) => Math.abs(span.time - event.time);
    const agree = (/** @type {Row} */ span) =>
      ["http_method", "http_status"].every((name) => !span[name] || !event[name] || span[name] === event[name]);
    const [span] = (spans.get(event.http_path) ?? [])
      .filter((one) => distance(one) < CLOCK_ERROR_MS_MAX && !joined.has(one) && agree(one))
      .sort((a, b) => distance(a) - distance(b));
    if (!span) return event;
    joined.add(span);
    return isError(event) && !isError(span) ? changed(event, "trace_id", span) : changed(span, "time", event);
  });
  return rows.filter((row) => !joined.has(row));
}
