/** @file The metrics that have points in a time range, with their kind and unit. */
import { labelValues, prometheus } from "../../lib/prometheus.js";
import { unitOf } from "../../lib/units.js";
import { literal, selector } from "./promql.js";

/**
 * @typedef {object} Metric
 * @property {string} name without `_bucket`, `_sum` and `_count`
 * @property {"counter" | "gauge" | "histogram" | "summary"} kind
 * @property {string} unit UCUM
 * @property {string} original the name as it was sent
 * @property {string} help
 * @property {boolean} isNative
 * @property {boolean} hasQuantiles
 * @property {boolean} isGuessed its kind was not sent
 */
/** @typedef {Record<string, { type?: string, help?: string, unit?: string, name?: string, native?: boolean }[]>} Metadata */

/** @param {string} name */
const stemOf = (name) => name.replace(/_(bucket|sum|count)$/, "");

/** Groups the names of series. Suffixes decide where there is no metadata. @param {string[]} names @param {Metadata} metadata */
export function metricsOf(names, metadata) {
  const stored = new Set(names);
  const described = new Map(Object.entries(metadata).map(([name, [first]]) => [name, first]));
  /** @type {Map<string, Metric>} */
  const metrics = new Map();
  for (const series of names) {
    const stem = stemOf(series);
    const has = (/** @type {string} */ suffix) => stored.has(stem + suffix);
    const isOwn = ["counter", "gauge"].includes(described.get(series)?.type ?? "");
    const isPart = stem !== series && !isOwn && has("_count") && (has("_sum") || has("_bucket"));
    const name = isPart ? stem : series;
    const about = described.get(name) ?? described.get(series) ?? described.get(name.replace(/_total$/, "")) ?? {};
    const { type = "unknown", help = "", unit } = about;
    const isNative = stored.has(name) && (about.native ?? (type === "histogram" && !stored.has(`${name}_bucket`)));
    const isCounter = type === "counter" || (type === "unknown" && name.endsWith("_total"));
    const kind =
      isNative || (isPart && has("_bucket")) ? "histogram" : isPart ? "summary" : isCounter ? "counter" : "gauge";
    // A summary's quantiles have the name of its stem.
    if (!isPart && metrics.has(name)) continue;
    metrics.set(name, {
      name,
      kind,
      unit: unitOf(name, unit),
      original: about.name && stemOf(about.name) !== name ? about.name : name,
      help,
      isNative,
      hasQuantiles: kind === "summary" && stored.has(name),
      isGuessed: type === "unknown" && !isNative,
    });
  }
  return [...metrics.values()];
}

/** @param {string} match a selector, or empty for all @param {import("../../lib/time.js").Range} range @param {AbortSignal} signal */
export async function loadMetrics(match, range, signal) {
  const [names, metadata] = await Promise.all([
    labelValues("__name__", match, range, signal),
    prometheus("metadata", range, { "match[]": match }, signal),
  ]);
  return metricsOf(names, metadata.data);
}

/** Those that have all the words, matches in the name first. @param {Metric[]} metrics @param {string} text */
export function search(metrics, text) {
  // A point of remote write names a series, not its metric.
  const words = text
    .toLowerCase()
    .replace(/_(bucket|sum|count)$/, "")
    .split(/[\s._]+/);
  const hasAll = (/** @type {string[]} */ ...parts) =>
    words.every((word) => parts.join(" ").toLowerCase().includes(word));
  const found = metrics.filter(({ name, original, help }) => hasAll(name, original, help));
  const rank = (/** @type {Metric} */ { name, original }) => Number(!hasAll(name, original));
  return found.sort((a, b) => rank(a) - rank(b));
}

/** Selects all series of the metric that this one belongs to. @param {string} name */
export const familySelector = (name) =>
  selector("", [
    {
      label: "__name__",
      operator: "=~",
      value: `${literal(stemOf(name))}(_bucket|_sum|_count)?|${literal(name)}(_bucket|_sum|_count)`,
    },
  ]);

/** @param {string} name of a metric or of one of its series @param {import("../../lib/time.js").Range} range @param {AbortSignal} signal */
export async function findMetric(name, range, signal) {
  const found = await loadMetrics(familySelector(name), range, signal);
  return found.find((metric) => metric.name === name) ?? found.find((metric) => metric.name === stemOf(name));
}
