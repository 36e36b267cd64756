/** @file Turns values by time into the columns that a time chart draws. */
import { BLUE, GREY, RED } from "../../lib/format.js";

/** @typedef {Omit<import("./chart.js").Series, "values"> & { points: Map<number, number> }} Points */

/** Bounds the memory of columns, which have a value for each series and time. */
export const SERIES_MAX = 500;

/** @param {Points[]} all @param {number} step width of a bucket; 0 for single moments, between which nothing is missing */
export function columnsOf(all, step) {
  const known = [...new Set(all.flatMap(({ points }) => [...points.keys()]))].sort((a, b) => a - b);
  // One empty bucket marks a gap. Days and months differ in length.
  const times = known.flatMap((time, at) =>
    step > 0 && known[at + 1] - time >= 1.5 * step ? [time, time + step] : time,
  );
  const places = new Map(times.map((time, at) => [time, at]));
  const series = all.map(({ points, ...look }) => {
    const values = new Float64Array(times.length).fill(Number.NaN);
    for (const [time, value] of points) values[places.get(time) ?? 0] = value;
    return { ...look, values };
  });
  return { times, series, step, bridgesGaps: step === 0 };
}

/** The histogram of a facets response. @param {import("../../lib/api.js").Row[]} buckets @param {number} step */
export function byOutcome(buckets, step) {
  const all = Object.entries({ error: RED, success: BLUE, other: GREY }).map(([name, color]) => ({
    name,
    color,
    points: new Map(buckets.filter((bucket) => bucket[name]).map((bucket) => [Date.parse(bucket.start), bucket[name]])),
  }));
  const found = all.filter(({ points }) => points.size > 0);
  return { ...columnsOf(found, step), label: "Events over time", kind: /** @type {const} */ ("stacked") };
}
