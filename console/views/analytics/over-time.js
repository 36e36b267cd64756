/** @file Draws the points of an analytics response over time, with a series for each of the largest groups. */
import { bars, legend, lines } from "../../charts/series.js";
import { h } from "../../lib/dom.js";
import { count, GREY, PALETTE } from "../../lib/format.js";
import { DAY } from "../../lib/time.js";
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
 * @param {{ label: string, isAdditive: boolean, format?: (value: number) => string, href?: (time: number, group: string) => string }} options
 */
export function overTime(points, { range, timezone }, { label, isAdditive, format, href }) {
  const measured = points.filter(({ value }) => typeof value === "number");
  const groups = [...Map.groupBy(measured, ({ group }) => group)].sort(([, a], [, b]) => sum(b) - sum(a));
  const rest = groups.splice(PALETTE.length);
  const series = groups.map(([group, rows], index) => ({
    name: group ?? (param("by") ? NOT_SET : label),
    color: PALETTE[index],
    points: byTime(rows),
  }));
  if (isAdditive && rest.length > 0)
    series.push({ name: `${count(rest.length)} other`, color: GREY, points: byTime(rest.flatMap(([, rows]) => rows)) });
  const isStacked = (isAdditive || series.length === 1) && measured.every(({ value }) => value >= 0);
  return [
    (isStacked ? bars : lines)({
      label: `${label} over time`,
      series,
      range,
      step: STEPS[every()],
      height: 300,
      format,
      href: (time, index) => (groups[index] && href?.(time, groupParam(groups[index][0]))) ?? "",
    }),
    h(
      "footer",
      "row",
      legend(series),
      !isAdditive && rest.length > 0 && muted(`and ${count(rest.length)} not shown`),
      h("span", "muted number grow", `Per ${every()} in ${timezone}`),
    ),
  ];
}
