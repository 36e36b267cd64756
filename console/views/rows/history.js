/** @file The history of one row: its values now, and each change with who made it. */
import { quote } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { refOf } from "../../lib/event.js";
import { plural, timestamp } from "../../lib/format.js";
import { parseTime } from "../../lib/time.js";
import { link, linkWith, param } from "../../lib/url.js";
import { card, empty, heading, linkButton, muted, swatch } from "../../ui/parts.js";
import { cellValue, differences, identityHint, rowChange } from "../../ui/row-change.js";
import { personLink } from "../../ui/visits.js";
import { findAuthors, isRemoval, loadChanges, withValues } from "./changes.js";
import { operationBadge } from "./parts.js";

/** @import { Change } from "./changes.js" */

const CHANGES_MAX = 200;

/** @param {AbortSignal} signal */
export async function history(signal) {
  const id = param("id");
  const found = await loadChanges(`(db_row_id = ${quote(id)} OR db_operation = 'TRUNCATE')`, CHANGES_MAX, signal);
  // Emptying a table changes this row only if it exists then.
  const events = found
    .filter((event, at) => {
      const previous = found.slice(at + 1).find((other) => other.db_name === event.db_name);
      return event.db_operation !== "TRUNCATE" || (previous && !isRemoval(previous));
    })
    .map((event) => ({ ...event, db_row_id: id }));
  if (events.length === 0)
    return card(empty("No changes of this row", "They may have been deleted, or belong to another tenant."));
  const changes = withValues(events);
  const authorOf = await findAuthors(events, signal);
  const bySchema = Map.groupBy(changes, ({ event }) => event.db_name);
  return [...bySchema].flatMap(([schema, own]) => {
    const newest = own[0].event;
    const isCut = found.length === CHANGES_MAX;
    const lacksOldValues = own.some(({ event }) => differences(event).some(({ state }) => state === "unknown"));
    return [
      card(
        heading(isRemoval(newest) ? "Deleted" : "Latest values", schema && muted(`${schema}.${newest.db_table}`)),
        values(own[0].later),
      ),
      card(
        heading(plural(own.length, "change"), muted(isCut ? "Older changes are left out" : "Newest first")),
        h(
          "ol",
          "history",
          own.map((change) => entry(change, authorOf(change.event))),
        ),
        lacksOldValues && h("footer", {}, identityHint(newest)),
      ),
    ];
  });
}

/** @param {Change["later"]} row */
const values = (row) =>
  row.size > 0 &&
  h(
    "dl",
    "latest pad",
    [...row].map(([name, json]) => h("div", {}, h("dt", "muted", name), h("dd", {}, cellValue(json)))),
  );

/** @param {Change} change @param {ReturnType<Awaited<ReturnType<typeof findAuthors>>>} author */
function entry({ event, earlier }, { request, service, person, session }) {
  const time = parseTime(event.timestamp);
  const details = h("a", { class: "mono", href: linkWith({ event: refOf(event) }) }, timestamp(time));
  const links = [
    event.trace_id && linkButton("Open trace", link("trace", { id: event.trace_id, event: refOf(event) })),
    session && linkButton("Watch replay", link("session", { id: session, at: Math.ceil(time) })),
  ];
  return h(
    "li",
    {},
    h("div", "when", details, operationBadge(event)),
    event.is_large ? muted("The values are large: open the change by its time.") : rowChange(event, earlier),
    h(
      "div",
      "who",
      person && personLink(person),
      request && h("div", "clip", service && swatch(service), " ", muted(request)),
      links.some(Boolean) ? h("div", "row", links) : !person && muted("No trace id"),
    ),
  );
}
