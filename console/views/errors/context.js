/** @file Where an error happened, and what happened before it. */
import { quote, sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { refOf } from "../../lib/event.js";
import { dateTime, percent } from "../../lib/format.js";
import { toggle } from "../../lib/search.js";
import { parseTime, rangeParams, rangeSql } from "../../lib/time.js";
import { link, linkWith, param } from "../../lib/url.js";
import { heading, muted, stats } from "../../ui/parts.js";
import { TIMELINE_COLUMNS, timelineRow } from "../../ui/visits.js";

/** @import { Row } from "../../lib/api.js" */

const EVENTS_MAX = 12;
const BEFORE_MS = 1_800_000;
/** @type {Record<string, string>} */
const PLACES = { http_route: "Page", browser_name: "Browser", service_version: "Release", resource_ns: "Environment" };

/** The page, browser and release of one occurrence. @param {Row} event */
export function context(event) {
  const facts = Object.entries({
    [event.browser_name ? "Page" : "Request"]: event.http_url ?? event.http_route,
    Browser: [event.browser_name, event.browser_version].filter(Boolean).join(" "),
    [event.device_type ? "Device" : "System"]: [event.device_type, event.os_name].filter(Boolean).join(", "),
    Release: event.service_version,
  }).filter(([, value]) => value);
  return facts.length > 0 && h("div", "context", stats(Object.fromEntries(facts)));
}

/** The last steps of its session and of its trace. @param {Row} event @param {AbortSignal} signal */
export async function precedingEvents({ id, timestamp, session_id: session, trace_id: trace }, signal) {
  if (!session && !trace) return false;
  const range = { from: parseTime(timestamp) - BEFORE_MS, to: parseTime(timestamp) };
  const steps = `is_product_event OR is_error OR is_log OR snippet_initiator IN ('fetch', 'xmlhttprequest')`;
  const sources = [
    session && `session_id = ${quote(session)} AND (${steps})`,
    // A page's trace also has each of its files.
    trace && `trace_id = ${quote(trace)} AND (${steps} OR event_type IN ('trace', 'cdc'))`,
  ];
  const events = await sql(
    `SELECT ${TIMELINE_COLUMNS} FROM events WHERE ${rangeSql(range)} AND timestamp <= ${quote(timestamp)}
      AND id <> ${quote(id)} AND (${sources.filter(Boolean).join(" OR ")}) ORDER BY timestamp DESC LIMIT ${EVENTS_MAX}`,
    signal,
  );
  const lines = events.reverse().map((event) => {
    const href = link("explore", { event: refOf(event), ...rangeParams({ ...range, to: range.to + 1 }) });
    return h("a", { href }, timelineRow(event, dateTime(parseTime(event.timestamp)).slice(11)));
  });
  return (
    lines.length > 0 && [heading("Before it", muted(session ? "In its session" : "In its trace")), h("div", {}, lines)]
  );
}

/** The most frequent pages, browsers and releases of a group's events. @param {Row} group @param {import("../../lib/time.js").Range} range @param {AbortSignal} signal */
export async function places({ fingerprint, merged }, range, signal) {
  const fields = Object.keys(PLACES);
  // `CASE` keeps the group out of the scan, whose states the server has prepared.
  const rows = await sql(
    `SELECT ${fields}, sum(n) AS count FROM (SELECT error_fingerprint, ${fields}, count(*) AS n FROM events
      WHERE ${rangeSql(range)} AND error_fingerprint IS NOT NULL GROUP BY 1, ${fields})
    WHERE CASE WHEN n > 0 THEN error_fingerprint IN (${[fingerprint, ...merged].map(quote)}) END
    GROUP BY GROUPING SETS ((), (${fields.join("), (")})) ORDER BY count DESC, ${fields} LIMIT 1000`,
    signal,
  );
  const lists = fields
    .map((field) => ({ field, values: rows.filter((row) => field in row).slice(0, 3) }))
    .filter(({ values }) => values.length > 0)
    .map(({ field, values }) =>
      h(
        "div",
        {},
        h("h3", "muted", PLACES[field]),
        values.map(({ [field]: value, count }) =>
          h(
            "a",
            { class: "row", href: linkWith({ q: toggle(param("q"), field, value) }) },
            h("span", "clip grow", value),
            muted(percent(count / rows[0].count)),
          ),
        ),
      ),
    );
  return lists.length > 0 && [heading("Where it happens"), h("div", "pad lists", lists)];
}
