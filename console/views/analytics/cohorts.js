/** @file Cohorts: a heat map of the share of people who return in each later period. */
import { json, quote } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, percent } from "../../lib/format.js";
import { param, setParams } from "../../lib/url.js";
import { button, empty, heading, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { choice, textField } from "./form.js";

/** @import { Row } from "../../lib/api.js" */

const PERIODS = 12;

/** @type {import("./view.js").Report} */
export const cohorts = {
  inputs: ["anchor", "activity", "period"],
  defaults: ([first = ""]) => ({ anchor: first, activity: first, period: "day" }),
  form: () => [
    textField("First event", "anchor"),
    textField("Returned for", "activity"),
    choice("Period", "period", { day: "Day", week: "Week", month: "Month" }),
  ],

  async chart(scope, signal) {
    if (!param("anchor") || !param("activity"))
      return [empty("Choose two events", "The first one puts a person into a cohort; the second counts as a return.")];
    const body = {
      ...scope,
      anchor: { event: param("anchor") },
      activity: { event: param("activity") },
      granularity: param("period"),
      periods: PERIODS,
    };
    /** @type {Row[]} */
    const rows = (await json("analytics/cohort", { body, signal })).cohorts;
    if (rows.length === 0)
      return [empty("No person had the first event", "Choose another event or a longer time range.")];
    const highest = Math.max(
      0.01,
      ...rows.flatMap((row) => row.entries.slice(1).map((/** @type {Row} */ entry) => entry.share)),
    );
    return [
      heading("Retention", muted("Periods begin at midnight UTC; dashed ones are not over")),
      h(
        "div",
        "retention pad",
        table(rows, [
          { title: "Cohort", cell: (row) => row.start.slice(0, 10) },
          { title: "People", cell: (row) => count(row.actors) },
          ...Array.from({ length: PERIODS }, (_, index) => ({
            title: `${param("period")} ${index}`,
            cell: (/** @type {Row} */ row) => cell(row, index, highest),
          })),
        ]),
      ),
    ];
  },

  group([start, position]) {
    const [anchor, activity] = [param("anchor"), param("activity")].map(quote);
    const retention = `cohort_retention(${quote(`${param("period")} ${PERIODS}`)}, timestamp, event_name = ${anchor}, event_name = ${activity})`;
    return {
      title: `Cohort of ${start.slice(0, 10)}, active in ${param("period")} ${position}`,
      where: `event_name IN (${anchor}, ${activity})`,
      having: `${retention}['cohort'] = ${quote(start)} AND ${retention}['active'][${Number(position) + 1}]`,
    };
  },
};

/** @param {Row} cohort @param {number} index @param {number} highest the share that gets the strongest colour */
function cell({ start, entries }, index, highest) {
  if (!entries[index] || entries[index - 1]?.incomplete) return "";
  const { share, actors, incomplete } = entries[index];
  return button(percent(share), () => setParams({ people: [start, `${index}`] }), {
    class: incomplete && "incomplete",
    title: `People: ${count(actors)}`,
    style: { "--heat": `${Math.min(1, share / highest) * 62}%` },
  });
}
