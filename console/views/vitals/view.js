/** @file Web vitals: the 75th percentile of each metric in all, over time, by page and by device. */

import { TimeChart } from "../../charts/time/chart.js";
import { columnsOf } from "../../charts/time/columns.js";
import { term } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { BLUE, count, percent, plural, RED } from "../../lib/format.js";
import { toggle } from "../../lib/search.js";
import { bucketSql, currentRange, rangeKey, setRange, stepOf } from "../../lib/time.js";
import { link, linkWith, param, setParams, watch } from "../../lib/url.js";
import { searchBox } from "../../ui/controls.js";
import { keepActions } from "../../ui/keep.js";
import { button, card, empty, heading, linkButton, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { format, METRICS, measure, panelOf, RATINGS, rate } from "./measures.js";

/** @import { Measure } from "./measures.js" */
/** @typedef {Awaited<ReturnType<typeof measure>>} Groups */

const ROWS_MAX = 200;
const NAMES = Object.keys(METRICS);
const GREEN = "#35b87a";

/** @type {import("../../main.js").View} */
export default function vitals(page, signal) {
  const content = region("stack vitals");
  const search = searchBox(signal, "Search: http_path:/product/* device_type:mobile", "1h", { computed: true });
  page.append(toolbar("Web vitals", search, rangePicker(signal)), content);
  return () => content.load([param("q"), rangeKey()], render);
}

/** @param {AbortSignal} signal */
async function render(signal) {
  const range = currentRange();
  const step = stepOf(range, 60);
  const [all, times, pages, devices] = await Promise.all(
    ["1", bucketSql(step), "http_path", "device_type"].map((key) =>
      measure(key, { range, query: param("q"), limit: ROWS_MAX }, signal),
    ),
  );
  if (all.groups.length === 0)
    return card(
      empty("No web vitals match", "Pages report them with the script from Add data. Try a longer time range."),
    );
  const trend = card();
  watch(["metric"], signal, () => trend.replaceChildren(...chart(times, range, step)));
  return [
    h(
      "div",
      "metrics",
      NAMES.map((name) => tile(name, find(all.groups[0][1], name), signal)),
    ),
    trend,
    breakdown("Page", "http_path", pages),
    breakdown("Device", "device_type", devices),
  ];
}

/** @param {Measure[]} measures @param {string} name */
const find = (measures, name) => measures.find((one) => one.name === name);

const chosen = () => NAMES.find((name) => name === param("metric")) ?? NAMES[0];

/** @param {string} name @param {Measure | undefined} found @param {AbortSignal} signal */
function tile(name, found, signal) {
  const element = button(
    [
      h("span", "clip", h("b", {}, name), " ", muted(METRICS[name].title)),
      h("strong", {}, found ? format(name, found.p75) : "–"),
      found && h("span", `rated ${rate(found)}`, RATINGS[rate(found)]),
      ...(found ? shares(found) : [muted("No samples")]),
    ],
    () => setParams({ metric: name }, { replace: true }),
  );
  watch(["metric"], signal, () => element.setAttribute("aria-pressed", `${chosen() === name}`));
  return element;
}

/** @param {Measure} found */
function shares({ samples, good, poor }) {
  const parts = Object.entries(RATINGS).map(([tone, label], at) => {
    const share = [good, samples - good - poor, poor][at] / samples;
    return share > 0 && h("i", { class: tone, title: `${label}: ${percent(share)}`, style: { flex: `${share}` } });
  });
  return [h("span", "shares", parts), muted(`${percent(good / samples)} of ${count(samples)} are good`)];
}

/** @param {Groups} times @param {import("../../lib/time.js").Range} range @param {number} step */
function chart({ groups }, range, step) {
  const name = chosen();
  const { title, good, poor } = METRICS[name];
  const found = groups.flatMap(([, measures]) => find(measures, name) ?? []);
  const first = Math.floor(range.from / step) * step;
  const times = Array.from({ length: Math.ceil((range.to - first) / step) }, (_, at) => first + at * step);
  const level = (/** @type {number} */ value) => new Map(times.map((time) => [time, value]));
  const series = [
    { name: "p75", color: BLUE, points: new Map(found.map(({ key, p75 }) => [key, p75])) },
    { name: `Good up to ${format(name, good)}`, color: GREEN, dashed: true, points: level(good) },
  ];
  // Far above the values, this line would flatten them.
  if (found.some(({ p75 }) => p75 > good))
    series.push({ name: `Poor above ${format(name, poor)}`, color: RED, dashed: true, points: level(poor) });
  const { legend, element } = new TimeChart({ height: 150, onZoom: setRange }).setData({
    ...columnsOf(series, step),
    label: `${name} over time`,
    range,
    format: (value) => format(name, value),
  });
  return [
    heading(
      `${title}, 75th percentile`,
      legend.element,
      keepActions(() => panelOf(name, param("q"))),
    ),
    element,
  ];
}

/** @param {string} title @param {string} field @param {Groups} found */
function breakdown(title, field, { groups, isCut }) {
  const rows = groups.map(([key, measures]) => ({ key, measures }));
  /** @param {string | undefined} key */
  const vitalsOf = (key) =>
    `event_type:vital ${key === undefined ? `-${field}:*` : term(field, key)}${param("q") && ` (${param("q")})`}`;
  return card(
    heading(
      `By ${title.toLowerCase()}`,
      muted(isCut ? `The ${ROWS_MAX} with the most samples` : "75th percentile and samples"),
    ),
    table(
      rows,
      [
        {
          title,
          sortBy: ({ key }) => key,
          cell: ({ key }) =>
            key === undefined
              ? muted("Unknown")
              : h("a", { href: linkWith({ q: toggle(param("q"), field, key) }) }, key),
        },
        ...NAMES.map((name) => ({
          title: name,
          numeric: true,
          sortBy: (/** @type {{ measures: Measure[] }} */ { measures }) => find(measures, name)?.p75,
          cell: (/** @type {{ measures: Measure[] }} */ { measures }) => value(find(measures, name)),
        })),
        {
          title: "Open",
          cell: ({ key }) => [
            linkButton("Sessions", link("session", { q: vitalsOf(key) })),
            " ",
            linkButton("Events", link("explore", { q: vitalsOf(key) })),
          ],
        },
      ],
      15,
    ),
  );
}

/** @param {Measure | undefined} found */
function value(found) {
  if (!found) return [muted("–"), h("small")];
  const title = `${RATINGS[rate(found)]}, ${plural(found.samples, "sample")}`;
  return [
    h("span", { class: `rated ${rate(found)}`, title }, format(found.name, found.p75)),
    h("small", "muted", count(found.samples)),
  ];
}
