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
import { findAuthors, isGap, isRemoval, loadChanges, placeOf, tableKey, withValues } from "./changes.js";
import { gapsCard, loadGaps, withGaps } from "./gaps.js";
import { operationBadge } from "./parts.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Change } from "./changes.js" */

const CHANGES_MAX = 200;

/** @param {AbortSignal} signal */
export async function history(signal) {
  const id = param("id");
  const [found, gaps] = await Promise.all([
    loadChanges(`(db_row_id = ${quote(id)} OR db_operation = 'TRUNCATE')`, CHANGES_MAX, signal),
    loadGaps("true", signal),
  ]);
  // Emptying a table changes this row only if it exists then.
  /** @type {Row[]} */
  const events = found
    .filter((event, at) => {
      const previous = found.slice(at + 1).find((other) => tableKey(other) === tableKey(event));
      return event.db_operation !== "TRUNCATE" || (previous && !isRemoval(previous));
    })
    .map((event) => ({ ...event, db_row_id: id }));
  if (events.length === 0)
    return [
      gapsCard(gaps),
      card(empty("No changes of this row", "They may have been deleted, or belong to another tenant.")),
    ];
  const authorOf = await findAuthors(events, signal);
  return [...Map.groupBy(events, tableKey).values()].flatMap((own) => {
    const newest = own[0];
    const isOwn = (/** @type {Row} */ gap) =>
      gap.server === newest.server &&
      gap.database === newest.database &&
      (gap.db_name ?? newest.db_name) === newest.db_name;
    const changes = withValues(withGaps(own, gaps.filter(isOwn)));
    const isCut = found.length === CHANGES_MAX;
    const lacksOldValues = own.some((event) => differences(event).some(({ state }) => state === "unknown"));
    const [place, isInDoubt] = [placeOf(newest, events), isGap(changes[0].event)];
    const state = isRemoval(newest) ? "Deleted" : "Latest values";
    return [
      card(
        heading(isInDoubt ? `${state} before a gap` : state, place && muted(`${place}.${newest.db_table}`)),
        changes.filter(({ event }) => event === newest).map(values),
      ),
      card(
        heading(plural(own.length, "change"), muted(isCut ? "Older changes are left out" : "Newest first")),
        h(
          "ol",
          "history",
          // Of several gaps in a row, the newest is enough.
          changes
            .filter(({ event }, at) => !(isGap(event) && at > 0 && isGap(changes[at - 1].event)))
            .map((change) => entry(change, authorOf(change.event))),
        ),
        lacksOldValues && h("footer", {}, identityHint(newest)),
      ),
    ];
  });
}

/** A column that an update has not sent is large and unchanged, or was dropped. @param {Change} change */
function values({ event, later }) {
  const sent = new Set(differences(event).map(({ name }) => name));
  const line = (/** @type {[string, string]} */ [name, json]) =>
    h("div", {}, h("dt", "muted", name, !sent.has(name) && " (from an earlier change)"), h("dd", {}, cellValue(json)));
  return later.size > 0 && h("dl", "latest pad", [...later].map(line));
}

/** @param {Change} change @param {ReturnType<Awaited<ReturnType<typeof findAuthors>>>} author */
function entry({ event, earlier }, { request, service, person, session }) {
  const time = parseTime(event.timestamp);
  const details = h("a", { class: "mono", href: linkWith({ event: refOf(event) }) }, timestamp(time));
  const links = [
    event.trace_id && linkButton("Open trace", link("trace", { id: event.trace_id, event: refOf(event) })),
    session && linkButton("Watch replay", link("session", { id: session, at: Math.ceil(time) })),
  ];
  const when = h("div", "when", details, operationBadge(event));
  if (isGap(event)) return h("li", {}, when, h("p", {}, `Changes may be missing here: ${event.reason}`));
  return h(
    "li",
    {},
    when,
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
