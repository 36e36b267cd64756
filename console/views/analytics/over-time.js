/** @file Draws the points of an analytics response over time, with a series for each of the largest groups. */
import { TimeChart } from "../../charts/time/chart.js";
import { columnsOf, SERIES_MAX } from "../../charts/time/columns.js";
import { h } from "../../lib/dom.js";
import { count, GREY } from "../../lib/format.js";
import { DAY, setRange } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { muted } from "../../ui/parts.js";
import { groupParam, NOT_SET } from "./scope.js";

/** @import { Row } from "../../lib/api.js" */

/** @type {Record<string, number>} */
const STEPS = { minute: 60_000, hour: 3_600_000, day: DAY, week: 7 * DAY, month: 30 * DAY };

export const every = () => param("every", "day");

/** @param {Row[]} points */
const sum = (points) => points.reduce((total, { value }) => total + value, 0);

/** @param {Row[]} points */
const byTime = (points) =>
  new Map([...Map.groupBy(points, ({ bucket }) => bucket)].map(([bucket, rows]) => [Date.parse(bucket), sum(rows)]));

/**
 * Values that can be added are stacked, and the small groups become one. Others are lines.
 * @param {Row[]} points with `group`, `bucket` and `value` @param {import("./scope.js").Scope} scope
 * @param {{ label: string, isAdditive: boolean, format?: (value: number) => string, onPick?: (time: number, group: string) => void }} options
 */
export function overTime(points, { range, timezone }, { label, isAdditive, format, onPick }) {
  const measured = points.filter(({ value }) => typeof value === "number");
  const groups = [...Map.groupBy(measured, ({ group }) => group)].sort(([, a], [, b]) => sum(b) - sum(a));
  const rest = groups.splice(SERIES_MAX);
  /** @type {import("../../charts/time/columns.js").Points[]} */
  const series = groups.map(([group, rows]) => ({
    name: group ?? (param("by") ? NOT_SET : label),
    points: byTime(rows),
  }));
  if (isAdditive && rest.length > 0)
    series.push({ name: `${count(rest.length)} other`, color: GREY, points: byTime(rest.flatMap(([, rows]) => rows)) });
  const isStacked = (isAdditive || series.length === 1) && measured.every(({ value }) => value >= 0);
  const chart = new TimeChart({ height: 300, onZoom: setRange }).setData({
    ...columnsOf(series, STEPS[every()]),
    label: `${label} over time`,
    kind: isStacked ? "stacked" : "lines",
    range,
    format,
    onPick: onPick && ((time, index) => groups[index] && onPick(time, groupParam(groups[index][0]))),
  });
  return [
    chart.element,
    h(
      "footer",
      "row",
      chart.legend.element,
      !isAdditive && rest.length > 0 && muted(`and ${count(rest.length)} not shown`),
      h("span", "muted number grow", `Per ${every()} in ${timezone}`),
    ),
  ];
}
