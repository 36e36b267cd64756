/** @file The metrics and labels with the most series. */
import { h } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { prometheus } from "../../lib/prometheus.js";
import { currentRange, rangeKey } from "../../lib/time.js";
import { link, param } from "../../lib/url.js";
import { card, empty, heading, linkButton, stats } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { familySelector } from "./catalog.js";

/** @typedef {{ name: string, value: number }} Entry */

const ROWS_MAX = 100;
const PAGE_ROWS = 15;

/** @type {import("../../main.js").View} */
export function cardinalityPage(page) {
  const content = page.appendChild(region("cardinality"));
  return () => content.load([rangeKey()], render);
}

/** @param {AbortSignal} signal */
async function render(signal) {
  const id = param("id");
  const values = { limit: ROWS_MAX, "match[]": id && familySelector(id) };
  const { data } = await prometheus("status/tsdb", currentRange(), values, signal);
  const total = data.headStats.numSeries;
  if (total === 0) return card(empty("No series in this time range", "Choose a longer one."));
  const metricLink = (/** @type {string} */ name) =>
    h("a", { href: link("metrics", { tab: id ? "" : "series", id: name }) }, name);
  const isLabel = (/** @type {Entry} */ { name }) => !/^__name__(=|$)/.test(name);
  const buttons = [
    linkButton("Its chart", link("metrics", { id })),
    linkButton("All metrics", link("metrics", { tab: "series" })),
  ];
  return [
    card(id && heading(id, buttons), stats({ "Series with points in this time range": count(total) })),
    ranking("Metrics with the most series", ["Metric", "Series"], data.seriesCountByMetricName, metricLink),
    ranking("Labels with the most values", ["Label", "Values"], data.labelValueCountByLabelName.filter(isLabel)),
    ranking(
      "Label values with the most series",
      ["Label and value", "Series"],
      data.seriesCountByLabelValuePair.filter(isLabel),
    ),
  ];
}

/** @param {string} title @param {string[]} headers @param {Entry[]} entries @param {(name: string) => HTMLElement | string} show */
function ranking(title, headers, entries, show = (name) => name) {
  const most = Math.max(...entries.map(({ value }) => value));
  const bar = (/** @type {Entry} */ { name, value }) =>
    h("div", { class: "mono clip share", title: name, style: { "--share": `${(100 * value) / most}%` } }, show(name));
  return card(
    heading(title),
    table(
      entries,
      [
        { title: headers[0], cell: bar },
        { title: headers[1], numeric: true, cell: ({ value }) => count(value) },
      ],
      PAGE_ROWS,
    ),
  );
}
