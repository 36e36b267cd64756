/** @file The number of log lines over time, by level. */
import { columnsOf } from "../../charts/time/columns.js";
import { histogram } from "../../lib/api.js";
import { BLUE, GREY, RED } from "../../lib/format.js";
import { bounds } from "../../lib/time.js";
import { linesPanel } from "./lines.js";

/** From the bottom of a bar. Lines with another level or none are `other`. */
const COLORS = {
  fatal: "#a52a5a",
  error: RED,
  warn: "#e9a93c",
  info: BLUE,
  debug: "#35b8a4",
  trace: "#a488ee",
  other: GREY,
};

/** @param {import("../../lib/time.js").Range} range @param {number} step @param {AbortSignal} signal */
export async function byLevel(range, step, signal) {
  const q = linesPanel().query.search;
  const rows = await histogram({ q, by: "level", bucket_ms: `${step}`, ...bounds(range) }, signal);
  const all = Object.entries(COLORS).map(([name, color]) => ({
    name,
    color,
    points: new Map(rows.filter(({ key }) => key === name).map(({ time_ms, events }) => [time_ms, events])),
  }));
  const found = all.filter(({ points }) => points.size > 0);
  return { ...columnsOf(found, step), label: "Log lines over time", kind: /** @type {const} */ ("stacked") };
}

export function volumePanel() {
  const { title, query } = linesPanel();
  return { title, query: { ...query, by: ["log_level"] }, display: "bars" };
}
