/** @file Errors: exceptions in groups. */
import { errorBox } from "../../lib/dom.js";
import { count, plural, RED } from "../../lib/format.js";
import { rangeKey } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { searchBox, tabs } from "../../ui/controls.js";
import { empty, heading, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { trend } from "../../ui/trend.js";
import { groupPage } from "./group.js";
import { ago, load } from "./parts.js";
import { title } from "./title.js";

/** @import { Row } from "../../lib/api.js" */

const FILTERS = { "": "Unresolved", regressed: "Returned", resolved: "Resolved", ignored: "Ignored" };

/** @type {import("../../main.js").View} */
export default function errors(page, signal) {
  if (param("id")) return groupPage(page, signal);
  const list = region("card errors");
  const search = searchBox(signal, "Search: service:orders KeyError");
  page.append(toolbar("Errors", search, tabs("status", FILTERS, signal), rangePicker(signal)), list);
  return () => list.load([param("q"), param("status"), rangeKey()], (loading) => groups(list, loading));
}

/** @param {HTMLElement} list @param {AbortSignal} signal */
async function groups(list, signal) {
  const statuses = param("status") ? [param("status")] : ["open", "regressed"];
  /** @param {{ groups: Row[], is_truncated: boolean }} found */
  function render(found) {
    const shown = found.groups.filter(({ status }) => statuses.includes(status));
    if (shown.length === 0)
      return [empty("No errors match", "Exceptions of spans, logs and browsers appear here. Try a longer time range.")];
    const total = shown.reduce((sum, group) => sum + group.count, 0);
    const title = `${plural(shown.length, "error")}, ${plural(total, "occurrence")}`;
    return [heading(title, found.is_truncated && muted("Rarer errors are left out")), groupTable(shown)];
  }
  // Persons take longer, so they replace a first result without them.
  list.replaceChildren(...render(await load("errors", signal)));
  const first = [...list.children];
  return load("errors", signal, { persons: true }).then(render, (error) => [...first, errorBox(error)]);
}

/** @param {Row[]} groups */
const groupTable = (groups) =>
  table(groups, [
    { title: "Error", cell: title },
    { title: "Trend", cell: (group) => trend(group.trend, RED) },
    { title: "Count", numeric: true, sortBy: (group) => group.count, cell: (group) => count(group.count) },
    {
      title: "People",
      numeric: true,
      sortBy: (group) => group.persons,
      cell: (group) => (group.persons ? count(group.persons) : muted("–")),
    },
    { title: "First seen", numeric: true, sortBy: (group) => group.first_seen, cell: (group) => ago(group.first_seen) },
    { title: "Last seen", numeric: true, sortBy: (group) => group.last_seen, cell: (group) => ago(group.last_seen) },
  ]);
