/** @file Writes the PromQL for a metric, a measure, filters and splits. */
import { stepOf } from "../../lib/time.js";

/** @import { Metric } from "./catalog.js" */
/** @typedef {{ label: string, operator: string, value: string }} Filter */
/** @typedef {{ measure?: string, filters: Filter[], by: string[] }} Choice */

/** OpenTelemetry's default. A rate needs two points, also when some are late or lost. */
const EXPORT_INTERVAL_MS = 60_000;
const LOOKBACK_MS = 300_000;
const STEPS_MAX = 400;
const FILTER = /^([a-zA-Z_]\w*|"(?:[^"\\]|\\.)*")(=~|!~|!=|=)("(?:[^"\\]|\\.)*")$/s;
/** As metric names, these would be read as something else. */
const KEYWORDS =
  /^(inf|nan|and|or|unless|atan2|by|without|on|ignoring|group_left|group_right|bool|offset|start|end|sum|avg|min|max|count|group|stddev|stdvar|topk|bottomk|count_values|quantile|limitk|limit_ratio)$/i;

const OF_OBSERVATIONS = { avg: "Average", rate: "Rate", sum: "Sum per minute" };
/** @type {Record<Metric["kind"], Record<string, string>>} */
const MEASURES = {
  counter: { rate: "Rate", each: "Rate of each series", total: "Total since start" },
  gauge: { each: "Each series", sum: "Sum", avg: "Average", max: "Maximum", min: "Minimum" },
  histogram: { percentiles: "p50, p95, p99", p50: "p50", p95: "p95", p99: "p99", ...OF_OBSERVATIONS },
  summary: { each: "Quantiles", ...OF_OBSERVATIONS },
};

/** The strings of JSON are strings of PromQL. @param {string} text */
const quote = (text) => JSON.stringify(text);

/** @param {string} label */
const labelText = (label) => (/^[a-zA-Z_]\w*$/.test(label) && !/^(inf|nan)$/i.test(label) ? label : quote(label));

/** A regular expression for exactly this text. @param {string} text */
export const literal = (text) => text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");

/** @param {Filter} filter */
export const filterText = ({ label, operator, value }) => labelText(label) + operator + quote(value);

/** @param {string} text @returns {Filter} */
export function parseFilter(text) {
  try {
    const [, label, operator, value] = FILTER.exec(text) ?? [];
    return { label: label.startsWith('"') ? JSON.parse(label) : label, operator, value: JSON.parse(value) };
  } catch {
    throw new Error(`${text} is not a filter such as job="web".`);
  }
}

/** Several values of one label are alternatives. @param {string} name empty for any metric @param {Filter[]} filters */
export function selector(name, filters = []) {
  /** @type {Map<unknown, Filter[]>} */
  const groups = new Map();
  for (const filter of filters) {
    const key = filter.operator === "=" ? filter.label : filter;
    groups.set(key, [...(groups.get(key) ?? []), filter]);
  }
  const matchers = [...groups.values()].map((same) =>
    filterText(
      same.length > 1
        ? { ...same[0], operator: "=~", value: same.map(({ value }) => literal(value)).join("|") }
        : same[0],
    ),
  );
  if (!/^[a-zA-Z_:][\w:]*$/.test(name) || KEYWORDS.test(name))
    return `{${(name ? [quote(name), ...matchers] : matchers).join(", ")}}`;
  return matchers.length > 0 ? `${name}{${matchers.join(", ")}}` : name;
}

/** The series that have the labels and the exemplars of a metric. @param {Metric} metric @param {Filter[]} filters */
export const seriesOf = ({ name, kind, isNative, hasQuantiles }, filters = []) =>
  selector(
    name + (kind === "histogram" && !isNative ? "_bucket" : kind === "summary" && !hasQuantiles ? "_count" : ""),
    filters,
  );

/** @param {import("../../lib/time.js").Range} range */
export const stepFor = (range) => Math.max(1000, stepOf(range, STEPS_MAX));

/** @param {number} ms whole seconds */
export const durationText = (ms) =>
  ms % 3_600_000 === 0 ? `${ms / 3_600_000}h` : ms % 60_000 === 0 ? `${ms / 60_000}m` : `${ms / 1000}s`;

/** The titles of the measures that a metric has. @param {Metric} metric */
export function measuresOf({ kind, hasQuantiles }) {
  const { each, ...combined } = MEASURES[kind];
  return kind === "summary" && !hasQuantiles ? combined : MEASURES[kind];
}

/** The chosen measure if it applies, or else the usual one. @param {Metric} metric @param {Choice} choice */
export function measureOf(metric, { measure = "", by }) {
  const known = Object.keys(measuresOf(metric));
  if (known.includes(measure) && !(measure === "each" && by.length > 0)) return measure;
  if (by.length === 0) return known[0];
  // The sum of shares, durations or temperatures means nothing.
  const gauge = /^(ratio|%|[num]?s|Cel|Hz|V)$/.test(metric.unit) ? "avg" : "sum";
  return { counter: "rate", gauge, histogram: "p95", summary: "avg" }[metric.kind];
}

/**
 * @param {Metric} metric @param {Choice} choice @param {number} [step] without one, the queries are those of a panel
 * @returns {{ queries: string[], unit: string }}
 */
export function queriesOf(metric, choice, step) {
  const { name, kind, unit, isNative } = metric;
  const measure = measureOf(metric, choice);
  // Consecutive windows overlap by an interval, so that no increase falls between two steps.
  const window = step ? durationText(Math.max(4 * EXPORT_INTERVAL_MS, step + EXPORT_INTERVAL_MS)) : "$window";
  const series = (suffix = "") => selector(name + suffix, choice.filters);
  const rate = (suffix = "") => `rate(${series(suffix)}[${window}])`;
  /** @param {string} inner */
  const combine = (inner, operator = "sum", by = choice.by) =>
    `${operator}${by.length > 0 ? ` by (${by.map(labelText).join(", ")}) ` : ""}(${inner})`;
  const only = (/** @type {string} */ query, shownUnit = unit) => ({ queries: [query], unit: shownUnit });

  if (kind === "counter")
    return measure === "total"
      ? only(combine(series()))
      : only(measure === "each" ? rate() : combine(rate()), `${unit}/s`);
  if (kind === "gauge" || measure === "each") {
    const overTime = measure === "max" || measure === "min" ? measure : "avg";
    const level = step && step > LOOKBACK_MS ? `${overTime}_over_time(${series()}[${durationText(step)}])` : series();
    return only(measure === "each" ? level : combine(level, measure));
  }
  if (measure === "rate") return only(isNative ? `histogram_count(${combine(rate())})` : combine(rate("_count")), "/s");
  if (measure === "sum")
    return only(`60 * ${isNative ? `histogram_sum(${combine(rate())})` : combine(rate("_sum"))}`, `${unit}/min`);
  if (measure === "avg")
    return only(
      isNative ? `histogram_avg(${combine(rate())})` : `${combine(rate("_sum"))} / ${combine(rate("_count"))}`,
    );
  const buckets = isNative ? combine(rate()) : combine(rate("_bucket"), "sum", ["le", ...choice.by]);
  const percents = measure === "percentiles" ? [50, 95, 99] : [Number(measure.slice(1))];
  return { queries: percents.map((percent) => `histogram_quantile(${percent / 100}, ${buckets})`), unit };
}
