/** @file Where an error happened, and what happened before it. */
import { quote, sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { orderSql, refOf } from "../../lib/event.js";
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
      AND id <> ${quote(id)} AND (${sources.filter(Boolean).join(" OR ")}) ORDER BY ${orderSql("DESC")} LIMIT ${EVENTS_MAX}`,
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

/** The most frequent pages, browsers and releases of a group's events. @param {Row[]} all */
export function places(all) {
  const lists = Object.keys(PLACES)
    .map((field) => ({ field, values: all.filter((place) => place.field === field) }))
    .filter(({ values }) => values.length > 0)
    .map(({ field, values }) =>
      h(
        "div",
        {},
        h("h3", "muted", PLACES[field]),
        values.map(({ value, share }) =>
          h(
            "a",
            { class: "row", href: linkWith({ q: toggle(param("q"), field, value) }) },
            h("span", "clip grow", value),
            muted(percent(share)),
          ),
        ),
      ),
    );
  return lists.length > 0 && [heading("Where it happens"), h("div", "pad lists", lists)];
}
