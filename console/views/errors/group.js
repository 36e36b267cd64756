/** @file The page of an error group: its figures, a stack trace with its context, and its newest occurrences. */

import { TimeChart } from "../../charts/time/chart.js";
import { columnsOf } from "../../charts/time/columns.js";
import { json } from "../../lib/api.js";
import { errorBox, h } from "../../lib/dom.js";
import { count, dateTime, RED } from "../../lib/format.js";
import { namePersons } from "../../lib/persons.js";
import { allOf } from "../../lib/search.js";
import { currentRange, parseTime, rangeKey, rangeParams, setRange } from "../../lib/time.js";
import { link, linkWith, param, submit } from "../../lib/url.js";
import { keepActions } from "../../ui/keep.js";
import { button, card, heading, linkButton, muted, stats, swatch, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { howToJoin } from "../../ui/unseen.js";
import { breadcrumbs, stackWithCode } from "./code.js";
import { context, places, precedingEvents } from "./context.js";
import { mergedCard, mergeInto } from "./merge.js";
import { affected, ago, load } from "./parts.js";
import { badge } from "./title.js";

/** @import { Row } from "../../lib/api.js" */

/** @type {import("../../main.js").View} */
export function groupPage(page, signal) {
  const content = region("stack error-group");
  const back = h("a", { class: "grow", href: link("errors", { q: param("q") }) }, "All errors");
  page.append(toolbar("Error", back, rangePicker(signal)), content);
  return () => content.load([param("q"), param("occurrence"), rangeKey()], render);
}

/** @param {AbortSignal} signal */
async function render(signal) {
  const group = await load(`errors/${encodeURIComponent(param("id"))}`, signal, { last: true });
  const path = `errors/${group.fingerprint}`;
  const range = { from: Date.parse(group.from), to: Date.parse(group.to) };
  const isMoved = Math.abs(range.to - currentRange().to) > 60_000;
  /** @type {{ occurrences: Row[], person_ids: string[], services: string[] }} */
  const { occurrences, person_ids, services } = group;
  const shown = occurrences.find(({ id }) => id === param("occurrence")) ?? occurrences[0] ?? {};
  const personOf = await namePersons(person_ids, signal);
  const persons = person_ids.map((id) => h("a", { href: link("people", { id }) }, personOf(id).label));
  const events = link("explore", { q: group.search, ...(isMoved && rangeParams(range)) });
  const [where, before] = [region("card places"), region("card before")];
  where.load([], async () => places(group.places));
  before.load([], async () => precedingEvents(shown, signal));
  return [
    isMoved &&
      h(
        "p",
        "alert muted",
        `It did not occur in this time range. These are its occurrences from ${dateTime(range.from)} to ${dateTime(range.to)}.`,
      ),
    card(
      h(
        "header",
        "row",
        h("h2", "title", group.type ?? "Error"),
        badge(group),
        h("span", "grow"),
        actions(path, group),
      ),
      h("p", "pad message", (shown.error_message ?? "").slice(0, 2000)),
      h(
        "div",
        "pad row muted",
        services.map((name) => swatch(name)),
        h("span", "mono clip", group.culprit),
      ),
      h(
        "div",
        "row figures",
        stats({
          Occurrences: count(group.count),
          People: affected(group),
          "First seen": ago(group.first_seen),
          "Last seen": ago(group.last_seen),
          Releases: group.releases.join(", ") || "–",
        }),
        keepActions(() => panelOf(group)),
      ),
      chart(group),
      group.has_unknown_persons &&
        h(
          "p",
          "pad muted unseen",
          `${group.persons > 0 ? "Some of its" : "Its"} events and their traces name no person. `,
          howToJoin(),
        ),
    ),
    card(
      heading("Stack trace", muted(shown.timestamp && dateTime(parseTime(shown.timestamp))), links(shown)),
      context(shown),
      ...stackWithCode(shown),
    ),
    breadcrumbs(shown),
    before,
    where,
    mergedCard(group),
    persons.length > 0 &&
      card(
        heading("People affected", group.persons > persons.length && muted(`${persons.length} of ${group.persons}`)),
        h("div", "pad row affected", persons),
      ),
    card(heading("Newest occurrences", linkButton("All events", events)), occurrenceTable(occurrences, shown)),
  ];
}

/** @param {string} path @param {Row} group */
function actions(path, group) {
  const { status } = group;
  const row = h(
    "div",
    "row",
    button("Merge into…", () => mergeInto(group)),
  );
  /** @param {string} label @param {string} status */
  const action = (label, status, attributes = {}) => {
    const failed = (/** @type {unknown} */ error) => row.parentElement?.after(errorBox(error));
    return button(label, () => json(`${path}/status`, { body: { status } }).then(() => submit(), failed), attributes);
  };
  if (status === "resolved" || status === "ignored") row.append(action("Reopen", "open"));
  else row.append(action("Ignore", "ignored"), action("Resolve", "resolved", { class: "primary" }));
  return row;
}

/** @param {Row} group */
function chart({ from, to, bucket_ms: step, trend }) {
  const range = { from: Date.parse(from), to: Date.parse(to) };
  const points = new Map([...trend.entries()].map(([at, count]) => [range.from + at * step, count]));
  const columns = columnsOf([{ name: "Occurrences", color: RED, points }], step);
  const chart = new TimeChart({ height: 110, onZoom: setRange });
  return chart.setData({ ...columns, label: "Occurrences over time", kind: "stacked", range }).element;
}

/** @param {Row} group */
const panelOf = ({ type, search }) => ({
  title: type ?? "Error",
  query: { measure: "exceptions", search: allOf(search, param("q")) },
  display: "bars",
});

/** @param {Row} event */
const links = ({ trace_id, session_id, timestamp }) => [
  trace_id && linkButton("Open trace", link("trace", { id: trace_id })),
  session_id && linkButton("Watch replay", link("session", { id: session_id, at: Math.ceil(parseTime(timestamp)) })),
];

/** @param {Row[]} events @param {Row} shown */
const occurrenceTable = (events, shown) =>
  table(events, [
    {
      title: "Time",
      cell: (event) =>
        h(
          "a",
          { class: "mono", href: linkWith({ occurrence: event.id }), "aria-current": event === shown },
          dateTime(parseTime(event.timestamp)),
        ),
    },
    { title: "Message", cell: (event) => event.error_message?.slice(0, 300) },
    { title: "Release", cell: (event) => event.service_version },
    { title: "Context", cell: (event) => h("div", "links", links(event)) },
  ]);
