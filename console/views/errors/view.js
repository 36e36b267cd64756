/** @file Errors: exceptions in groups. */
import { errorBox } from "../../lib/dom.js";
import { count, plural, RED } from "../../lib/format.js";
import { allOf } from "../../lib/search.js";
import { bounds, currentRange, rangeKey } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { growing } from "../../lib/work.js";
import { searchBox, tabs } from "../../ui/controls.js";
import { neverSent, nothing } from "../../ui/nothing.js";
import { empty, heading, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { trend } from "../../ui/trend.js";
import { leftOut } from "../../ui/unseen.js";
import { template } from "../logs/template.js";
import { failedRequests } from "./failed.js";
import { groupPage } from "./group.js";
import { affected, ago, groupsWith, load, UNRESOLVED } from "./parts.js";
import { title } from "./title.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Show } from "../../ui/region.js" */

const FILTERS = {
  "": "Unresolved",
  regressed: "Returned",
  resolved: "Resolved",
  ignored: "Ignored",
  logged: "Only logged",
  failed: "Failed requests",
};

/** @type {import("../../main.js").View} */
export default function errors(page, signal) {
  if (param("id")) return groupPage(page, signal);
  const list = region("card errors");
  const search = searchBox(signal, "Search: service:orders KeyError");
  page.append(toolbar("Errors", search, tabs("status", FILTERS, signal), rangePicker(signal)), list);
  const render = async (/** @type {AbortSignal} */ loading, /** @type {Show} */ show) => {
    if (param("status") !== "failed") return param("status") === "logged" ? logged(loading) : groups(loading, show);
    return (
      (await failedRequests(loading)) ??
      (await neverSent("requests", "is_request", loading)) ??
      empty("No such requests match", "Requests that fail without an exception appear here.")
    );
  };
  return () => list.load([param("q"), param("status"), rangeKey()], render);
}

/** Lines at the level error that have no exception, by their template. @param {AbortSignal} signal */
async function logged(signal) {
  const within = allOf("level:>=error -error_fingerprint:*", param("q"));
  /** @type {{ patterns: Row[], is_truncated: boolean }} */
  const { patterns, is_truncated } = await load("logs/patterns", signal, { q: within });
  if (patterns.length === 0)
    return (
      (await neverSent("log lines", "is_log", signal)) ??
      empty("No such lines match", "Errors that are logged without an exception appear here.")
    );
  return [
    heading(`${plural(patterns.length, "error")} logged without an exception`, is_truncated && leftOut("Rarer ones")),
    table(patterns, [
      { title: "Message", cell: (pattern) => template({ ...pattern, within }) },
      { title: "Trend", wideOnly: true, cell: (pattern) => trend(pattern.trend, RED) },
      { title: "Lines", numeric: true, sortBy: (pattern) => pattern.count, cell: (pattern) => count(pattern.count) },
    ]),
  ];
}

/** @param {AbortSignal} signal @param {Show} show */
async function groups(signal, show) {
  const statuses = param("status") ? [param("status")] : UNRESOLVED;
  /** @param {{ groups: Row[], isCut: boolean }} report */
  function render({ groups, isCut }, note = "") {
    if (groups.length === 0) return undefined;
    const total = groups.reduce((sum, group) => sum + group.count, 0);
    const title = `${plural(groups.length, "error")}, ${plural(total, "occurrence")}`;
    return [heading(title, note !== "" ? muted(note) : isCut && leftOut("Rarer errors")), groupTable(groups)];
  }
  const found = await growing(
    currentRange(),
    signal,
    (part, reading) => groupsWith(statuses, (more) => load("errors", reading, { ...bounds(part), ...more })),
    (some, note) => show(render(some, note) ?? heading("No errors", muted(note))),
  );
  const first = render(found);
  const failed = !first && !param("status") && (await failedRequests(signal));
  if (failed) return failed;
  if (!found.hasAny) return nothing("errors", "event_type:(trace OR log OR snippet)", signal);
  if (!first) return empty("No errors have this status", "The other tabs have some.");
  // Persons take longer, so they replace a first result without them.
  show(first);
  return groupsWith(statuses, (more) => load("errors", signal, { persons: true, ...more }), found.areTooMany).then(
    (all) => render(all) ?? first,
    (error) => [...first, errorBox(error)],
  );
}

/** @param {Row[]} groups */
const groupTable = (groups) =>
  table(groups, [
    { title: "Error", cell: title },
    { title: "Trend", wideOnly: true, cell: (group) => trend(group.trend, RED) },
    { title: "Count", numeric: true, sortBy: (group) => group.count, cell: (group) => count(group.count) },
    {
      title: "People",
      numeric: true,
      sortBy: (group) => group.persons,
      cell: (group) => (group.persons === undefined ? muted("–") : affected(group)),
    },
    {
      title: "First seen",
      wideOnly: true,
      numeric: true,
      sortBy: (group) => group.first_seen,
      cell: (group) => ago(group.first_seen),
    },
    { title: "Last seen", numeric: true, sortBy: (group) => group.last_seen, cell: (group) => ago(group.last_seen) },
  ]);
