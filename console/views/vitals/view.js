/** @file Web vitals: the 75th percentile of each metric in all, over time, by page and by device. */

import { TimeChart } from "../../charts/time/chart.js";
import { columnsOf } from "../../charts/time/columns.js";
import { term } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { BLUE, count, percent, plural, RED } from "../../lib/format.js";
import { toggle } from "../../lib/search.js";
import { currentRange, rangeKey, setRange, stepOf } from "../../lib/time.js";
import { link, linkWith, param, setParams, watch } from "../../lib/url.js";
import { searchBox } from "../../ui/controls.js";
import { keepActions } from "../../ui/keep.js";
import { nothing } from "../../ui/nothing.js";
import { button, card, heading, linkButton, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { leftOut } from "../../ui/unseen.js";
import { format, measure, panelOf, RATINGS, rate, TITLES } from "./measures.js";

/** @import { Measure, Report } from "./measures.js" */

const NAMES = Object.keys(TITLES);
const GREEN = "#35b87a";

/** @type {import("../../main.js").View} */
export default function vitals(page, signal) {
  const content = region("stack vitals");
  const search = searchBox(signal, "Search: route:/product/* device_type:mobile", "1h", { computed: true });
  page.append(toolbar("Web vitals", search, rangePicker(signal)), content);
  return () => content.load([param("q"), rangeKey()], render);
}

/** @param {AbortSignal} signal */
async function render(signal) {
  const range = currentRange();
  const step = stepOf(range, 60);
  /** @type {Record<string, string>[]} */
  const splits = [{}, { step_ms: `${step}` }, { by: "http_route" }, { by: "device_type" }];
  const [all, times, pages, devices] = await Promise.all(splits.map((split) => measure(split, range, signal)));
  if (all.groups.length === 0) return card(await nothing("web vitals", "event_type:vital", signal));
  const trend = card();
  watch(["metric"], signal, () => trend.replaceChildren(...chart(times, range, step)));
  return [
    h(
      "div",
      "metrics",
      NAMES.map((name) => tile(name, find(all.groups[0].figures, name), signal)),
    ),
    trend,
    breakdown("Page", "http_route", pages),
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
      h("span", "clip", h("b", {}, name), " ", muted(TITLES[name])),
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

/** @param {Report} times @param {import("../../lib/time.js").Range} range @param {number} step */
function chart({ groups, metrics }, range, step) {
  const name = chosen();
  const [{ good, poor }] = metrics.filter((metric) => metric.name === name);
  const found = groups.flatMap(({ at_ms, figures }) =>
    figures.filter((one) => one.name === name).map(({ p75 }) => ({ key: at_ms, p75 })),
  );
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
      `${TITLES[name]}, 75th percentile`,
      legend.element,
      keepActions(() => panelOf(name, param("q"))),
    ),
    element,
  ];
}

/** @param {string} title @param {string} field @param {Report} found */
function breakdown(title, field, { groups, is_truncated }) {
  const rows = groups.map(({ value, figures }) => ({ key: value ?? undefined, measures: figures }));
  /** @param {string | undefined} key */
  const vitalsOf = (key) =>
    `event_type:vital ${key === undefined ? `-${field}:*` : term(field, key)}${param("q") && ` (${param("q")})`}`;
  return card(
    heading(
      `By ${title.toLowerCase()}`,
      is_truncated ? leftOut("Those with fewer samples") : muted("75th percentile and samples"),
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
            linkButton("Sessions", link("session", { q: `(${vitalsOf(key)})` })),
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
