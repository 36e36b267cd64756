/** @file Exemplars: single measurements that name their trace. */
import { h } from "../../lib/dom.js";
import { dateTime } from "../../lib/format.js";
import { prometheus } from "../../lib/prometheus.js";
import { link } from "../../lib/url.js";
import { card, heading, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";

/** @import { Format } from "../../lib/format.js" */
/** @import { Labels } from "../../lib/prometheus.js" */
/** @import { Range } from "../../lib/time.js" */
/** @typedef {{ time: number, value: number, trace: string, href: string, labels: Labels }} Exemplar */

const MARKERS_MAX = 60;
const PAGE_ROWS = 5;

/** The largest first. @param {string} query @param {Range} range @param {AbortSignal} signal @returns {Promise<Exemplar[]>} */
export async function loadExemplars(query, range, signal) {
  /** @type {{ data: { seriesLabels: Labels, exemplars: { labels: Labels, value: string, timestamp: number }[] }[] }} */
  const { data } = await prometheus("query_exemplars", range, { query }, signal);
  const all = data.flatMap(({ seriesLabels: { __name__, le, ...series }, exemplars }) =>
    exemplars.map(({ labels, value, timestamp }) => ({ labels, series, value: Number(value), time: timestamp * 1000 })),
  );
  const traceOf = (/** @type {Labels} */ labels) => labels.trace_id ?? labels.traceID ?? labels.traceId;
  const usable = all.filter(({ labels, value }) => traceOf(labels) && Number.isFinite(value));
  // More would hide the lines, so each part of the range keeps its largest.
  const parts = Map.groupBy(usable, ({ time }) =>
    Math.floor(((time - range.from) / (range.to - range.from)) * MARKERS_MAX),
  );
  return [...parts.values()]
    .map((part) => part.reduce((a, b) => (b.value > a.value ? b : a)))
    .sort((a, b) => b.value - a.value)
    .map(({ labels, series, value, time }) => {
      const trace = traceOf(labels);
      return { time, value, trace, labels: series, href: link("trace", { id: trace, span: labels.span_id }) };
    });
}

/** @param {Exemplar[]} exemplars @param {Format} format @param {boolean} sharesAxis whether the chart shows such values */
export const markersOf = (exemplars, format, sharesAxis) =>
  exemplars.map(({ time, value, href }) => ({
    time,
    value: sharesAxis ? value : undefined,
    href,
    label: `${format(value)} at ${dateTime(time)}: open its trace`,
  }));

/** @param {Exemplar[]} exemplars @param {Format} format */
export function exemplarTable(exemplars, format) {
  const describe = (/** @type {Exemplar} */ { labels }) => Object.entries(labels).map((pair) => pair.join("="));
  const common = exemplars.map(describe).reduce((a, b) => a.filter((pair) => b.includes(pair)));
  const seriesOf = (/** @type {Exemplar} */ one) =>
    describe(one).filter((pair) => exemplars.length === 1 || !common.includes(pair));
  return card(
    heading("Exemplars", muted("The marks in the chart")),
    table(
      exemplars,
      [
        { title: "Trace", cell: ({ href, trace }) => h("a", { class: "mono", href }, trace.slice(0, 16)) },
        { title: "Value", numeric: true, cell: ({ value }) => format(value), sortBy: ({ value }) => value },
        { title: "Time", cell: ({ time }) => dateTime(time) },
        { title: "Series", cell: (one) => muted(seriesOf(one).join(", ")) },
      ],
      PAGE_ROWS,
    ),
  );
}
