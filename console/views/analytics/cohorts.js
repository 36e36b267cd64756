/** @file Cohorts: a heat map of the share of people who return in each later period. */

import { h } from "../../lib/dom.js";
import { count, dateTime, percent } from "../../lib/format.js";
import { addPeriods, periodSql } from "../../lib/periods.js";
import { iso, rangeSql } from "../../lib/time.js";
import { param, setParams } from "../../lib/url.js";
import { keepActions } from "../../ui/keep.js";
import { button, card, empty, heading, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { change, choice, eventField, splitField } from "./form.js";
import { unknownEvent } from "./hints.js";
import {
  ANY,
  analyse,
  DEFAULT_RANGE,
  eventSql,
  eventStep,
  fieldSql,
  groupParam,
  isGroupSql,
  NOT_SET,
} from "./scope.js";

/** @import { Row } from "../../lib/api.js" */

const PERIODS = 12;
const GROUPS_MAX = 8;

const period = () => param("period", "day");
const date = (/** @type {string} */ start) => dateTime(Date.parse(start)).slice(0, 10);
const size = (/** @type {Row[]} */ rows) => rows.reduce((sum, { actors }) => sum + actors, 0);

/** @type {import("./view.js").Report} */
export const cohorts = {
  inputs: ["anchor", "first", "activity", "period", "by"],
  form: () => [
    eventField("First event", "anchor"),
    choice("For the first time", "first", { ever: "Ever", in_range: "In this time range" }),
    eventField("Returned for", "activity"),
    choice("Period", "period", { day: "Day", week: "Week", month: "Month" }),
    splitField(),
  ],

  async chart(scope, signal) {
    const fields = {
      anchor: eventStep(param("anchor", ANY)),
      activity: eventStep(param("activity", ANY)),
      first: param("first"),
      granularity: period(),
      periods: PERIODS,
      actor: scope.actor.id,
      by: param("by"),
      follow: true,
    };
    const response = await analyse("cohort", scope.request(fields), signal);
    const hints = ["anchor", "activity"].map((key) =>
      unknownEvent(response, param(key, ANY), (name) => change({ [key]: name })),
    );
    /** @type {Row[]} */
    const rows = response.cohorts;
    if (rows.length === 0)
      return [...hints, card(empty("No cohorts", "The first event was new to no person in this time range."))];
    const highest = rows
      .flatMap((row) => row.entries.slice(1))
      .reduce((most, { share }) => Math.max(most, share), 0.01);
    const groups = [...Map.groupBy(rows, ({ group }) => group)].sort(([, a], [, b]) => size(b) - size(a));
    // The range of most dashboards is too short for a cohort to return.
    const range = param("last", DEFAULT_RANGE);
    const panel = () => ({
      title: "Retention",
      query: scope.query("cohort", fields),
      range,
      display: "heatmap",
      unit: "ratio",
    });
    const cards = groups.slice(0, GROUPS_MAX).map(([group, cohorts], at) =>
      card(
        heading(
          `${param("by") ? (group ?? NOT_SET) : "Retention"}: ${scope.counted(size(cohorts))}`,
          muted(`Periods begin at midnight in ${scope.timezone}; dashed ones are not over`),
          at === 0 && keepActions(panel),
        ),
        h(
          "div",
          "retention pad",
          table(cohorts, [
            { title: "Cohort", cell: (row) => date(row.start) },
            { title: scope.actor.many, cell: (row) => count(row.actors) },
            ...Array.from({ length: PERIODS }, (_, index) => ({
              title: `${period()} ${index}`,
              cell: (/** @type {Row} */ row) => cell(row, index, highest),
            })),
          ]),
        ),
      ),
    );
    return [
      ...hints,
      ...cards,
      groups.length > cards.length && muted(`The largest ${cards.length} of ${count(groups.length)} groups.`),
    ];
  },

  async group([start, position, group = "-"], { range }) {
    const [anchor, activity] = [param("anchor", ANY), param("activity", ANY)].map(eventSql);
    const first = `min(timestamp) FILTER (WHERE ${anchor} AND timestamp <= '${iso(range.to)}')`;
    const [cohort, active] = [0, Number(position)].map((index) => addPeriods(Date.parse(start), period(), index));
    const having = [
      `${first} >= '${iso(Math.max(cohort, range.from))}' AND ${first} < '${iso(addPeriods(cohort, period(), 1))}'`,
      `bool_or(${activity} AND ${periodSql(active, period())})`,
    ];
    if (param("by"))
      having.push(
        isGroupSql(
          `first_value(${fieldSql(param("by"))} ORDER BY timestamp, _shard, _seq) FILTER (WHERE ${anchor})`,
          group,
        ),
      );
    const to = Math.max(range.to, addPeriods(active, period(), 1));
    const time = param("first") === "in_range" ? rangeSql({ ...range, to }) : `timestamp <= '${iso(to)}'`;
    return {
      title: `Cohort of ${date(start)}, active in ${period()} ${position}`,
      where: `${time} AND (${anchor} OR ${activity})`,
      having: having.join(" AND "),
    };
  },
};

/** @param {Row} cohort @param {number} index @param {number} highest the share that gets the strongest colour */
function cell({ start, group, entries }, index, highest) {
  if (!entries[index] || entries[index - 1]?.incomplete) return "";
  const { share, actors, incomplete } = entries[index];
  return button(percent(share), () => setParams({ people: [start, `${index}`, groupParam(group)] }), {
    class: incomplete && "incomplete",
    title: `People: ${count(actors)}`,
    style: { "--heat": `${Math.min(1, share / highest) * 62}%` },
  });
}
