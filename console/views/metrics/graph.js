/** @file Runs range queries and returns their series as the data of a time chart. */
import { SERIES_MAX } from "../../charts/time/columns.js";
import { prometheus } from "../../lib/prometheus.js";
import { unitFormat } from "../../lib/units.js";
import { stepFor } from "./promql.js";

/** @import { Labels } from "../../lib/prometheus.js" */
/** @typedef {{ metric: Labels, values?: [number, string][], histograms?: unknown[] }} Result */

const TOO_MANY = `Only ${SERIES_MAX} series of a query are shown. Filter them, or combine them with a sum or an average.`;
const HISTOGRAMS = "Native histograms are not drawn. Apply histogram_quantile, histogram_avg or histogram_count.";

/** @param {string} query @param {number} index */
function queryName(query, index) {
  const quantile = /^histogram_quantile\(\s*(0?\.\d+)\s*,/.exec(query)?.[1];
  return quantile ? `p${Number((100 * Number(quantile)).toPrecision(6))}` : `Query ${index + 1}`;
}

/** Names series by the labels in which they differ. @param {Labels[]} all */
export function namesOf(all) {
  const keys = [...new Set(all.flatMap(Object.keys))];
  const differing = keys.filter((key) => all.some((labels) => labels[key] !== all[0][key]));
  const shown = differing.length === 0 && keys.length === 1 ? keys : differing;
  return all.map((labels) => {
    const own = shown.filter((key) => Object.hasOwn(labels, key));
    if (shown.length === 1) return own.length === 1 ? labels[own[0]] : `no ${shown[0]}`;
    return own.map((key) => (key === "__name__" ? labels[key] : `${key}=${labels[key]}`)).join(", ");
  });
}

/**
 * @param {{ label: string, queries: string[], unit: string, range: import("../../lib/time.js").Range }} panel
 * @param {AbortSignal} signal
 */
export async function loadGraph({ label, queries, unit, range }, signal) {
  const step = stepFor(range);
  // The last step is the end of the range, so that the newest points count.
  const to = Math.floor(range.to / 1000) * 1000;
  const length = Math.max(0, Math.floor((to - range.from) / step)) + 1;
  const from = to - (length - 1) * step;
  const responses = await Promise.all(
    queries.map((query) =>
      prometheus("query_range", { from, to }, { query, step: step / 1000, limit: SERIES_MAX + 1 }, signal),
    ),
  );
  const warnings = new Set(responses.flatMap(({ warnings = [] }) => warnings));
  const queryNames = queries.map(queryName);
  const series = responses.flatMap(({ data }, index) => {
    /** @type {Result[]} */
    const results = data.result;
    if (results.length > SERIES_MAX) warnings.add(TOO_MANY);
    if (results.some(({ histograms }) => histograms)) warnings.add(HISTOGRAMS);
    const drawn = results.filter(({ values }) => values?.some(([, text]) => text !== "NaN")).slice(0, SERIES_MAX);
    const names = namesOf(drawn.map(({ metric }) => metric));
    const isAmbiguous = queryNames.indexOf(queryNames[index]) < index;
    const prefix = queries.length > 1 ? queryNames[index] + (isAmbiguous ? ` (${index + 1})` : "") : "";
    return drawn.map(({ values: points = [] }, at) => {
      const values = new Float64Array(length).fill(Number.NaN);
      for (const [time, text] of points)
        values[Math.round((time * 1000 - from) / step)] = Number(text.replace("Inf", "Infinity"));
      return { name: [prefix, names[at]].filter(Boolean).join(" ") || label, values };
    });
  });
  const times = Array.from({ length }, (_, index) => from + index * step);
  return {
    data: { label, times, series, range, format: unitFormat(unit) },
    warnings: [...warnings],
    infos: [...new Set(responses.flatMap(({ infos = [] }) => infos))],
  };
}
