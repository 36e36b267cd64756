/** @file Persons, sessions and their events, as several views show them. */
import { h } from "../lib/dom.js";
import { asText, isError, parsePayload, SUMMARY_COLUMNS } from "../lib/event.js";
import { clock, count, dateTime, duration, PALETTE, plural, shownPath } from "../lib/format.js";
import { deviceOf } from "../lib/sessions.js";
import { parseTime } from "../lib/time.js";
import { link } from "../lib/url.js";
import { typeBadge } from "./badges.js";
import { muted } from "./parts.js";
import { table } from "./table.js";
import { titleOf } from "./title.js";

/** @import { Row } from "../lib/api.js" */
/** @import { Person } from "../lib/persons.js" */

/** The columns that `timelineRow` needs. */
export const TIMELINE_COLUMNS = `${SUMMARY_COLUMNS},trace_id,actor_id,http_url,outcome_reason,properties`;

/** @param {Person} person */
export function personLink({ id, isIdentified, label }) {
  const hash = [...id].reduce((sum, char) => (sum * 31 + char.charCodeAt(0)) % 9973, 0);
  return h(
    "a",
    {
      class: "person",
      href: link("people", { id }),
      "data-initial": isIdentified ? [...label][0].toUpperCase() : "?",
      style: isIdentified ? { "--color": PALETTE[hash % PALETTE.length] } : undefined,
    },
    label,
  );
}

/** @param {Row} session */
export const sessionLink = ({ session_id, started, recorded, errors }) =>
  h(
    "a",
    { class: "button small", href: link("session", { id: session_id }) },
    recorded && "▶ ",
    dateTime(parseTime(started)).slice(5, 16),
    errors > 0 && h("span", "bad", plural(errors, "error")),
  );

/** @param {Row[]} sessions @param {(id: string) => Person} personOf */
export function sessionTable(sessions, personOf) {
  const length = (/** @type {Row} */ row) => parseTime(row.ended) - parseTime(row.started);
  return table(sessions, [
    {
      title: "Person",
      sortBy: (row) => row.person_id && personOf(row.person_id).label,
      cell: (row) => (row.person_id ? personLink(personOf(row.person_id)) : muted("Unknown")),
    },
    { title: "Session", sortBy: (row) => parseTime(row.started), cell: (row) => sessionLink({ ...row, errors: 0 }) },
    {
      title: "Errors",
      numeric: true,
      sortBy: (row) => row.errors,
      cell: ({ session_id: id, errors }) =>
        errors > 0
          ? h("a", { class: "badge bad", href: link("session", { id, only: "errors" }) }, plural(errors, "error"))
          : muted("–"),
    },
    { title: "Entry page", sortBy: (row) => row.entry, cell: (row) => h("span", "mono", shownPath(row.entry)) },
    { title: "Device", sortBy: deviceOf, cell: (row) => muted(deviceOf(row)) },
    { title: "Pages", numeric: true, sortBy: (row) => row.pages, cell: (row) => count(row.pages) },
    { title: "Events", numeric: true, sortBy: (row) => row.events, cell: (row) => count(row.events) },
    { title: "Length", numeric: true, sortBy: length, cell: (row) => clock(length(row)) },
  ]);
}

/** One line that says what happened. @param {Row} event @param {string} time */
export function timelineRow(event, time) {
  const [title, detail = ""] = describe(event);
  const status = event.http_status;
  return h(
    "div",
    "happening",
    h("time", "mono muted", time),
    h("span", "type", typeBadge(event)),
    h(
      "span",
      "clip grow",
      h("span", isError(event) ? "bad" : "", title.slice(0, 300)),
      " ",
      muted(detail.slice(0, 300)),
    ),
    status > 0 && h("span", status >= 400 ? "badge bad" : "badge", status),
    h("span", "muted number", duration(event.duration_ms) || event.vital_value?.toFixed(3)),
  );
}

/** Returns a title and a detail. @param {Row} event @returns {[string, string?]} */
export function describe(event) {
  const { event_type: type, event_name: name } = event;
  const path = shownPath(event.http_path);
  if (type === "page") return [path ?? name, event.page_title];
  if (type === "snippet" && event.error_type) return [event.error_type, event.error_message];
  if (type === "snippet" && event.log_message) return [titleOf(event), name];
  if (type === "snippet")
    return [[event.http_method, path ?? name].filter(Boolean).join(" "), event.outcome_reason ?? name.split(".")[0]];
  if (type === "vital") return [name, path];
  if (type !== "track" || isError(event))
    return [titleOf(event), [event.service_name, event.error_message].filter(Boolean).join(": ")];
  if (name === "identify") return [name, event.actor_id];
  const properties = parsePayload(event.properties ?? "{}");
  const entries = Object.entries(typeof properties === "object" ? (properties ?? {}) : {});
  return [titleOf(event), entries.map(([key, value]) => `${key}: ${asText(value)}`).join(" · ")];
}
