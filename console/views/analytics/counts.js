/** @file Counts of an event over time, optionally split by a field. */
import { bars, legend } from "../../charts/series.js";
import { json, quote } from "../../lib/api.js";
import { dateTime, PALETTE, plural } from "../../lib/format.js";
import { term } from "../../lib/search.js";
import { DAY, iso } from "../../lib/time.js";
import { linkWith, param } from "../../lib/url.js";
import { heading, muted } from "../../ui/parts.js";
import { choice, textField } from "./form.js";

/** @import { Row } from "../../lib/api.js" */

/** @type {Record<string, number>} */
const STEPS = { minute: 60_000, hour: 3_600_000, day: DAY, week: 7 * DAY };

/** @param {Row[]} points */
const sum = (points) => points.reduce((total, { value }) => total + value, 0);

/** @type {import("./view.js").Report} */
export const counts = {
  inputs: ["name", "by", "every"],
  defaults: ([first = ""]) => ({ name: first, every: "day" }),
  form: () => [
    textField("Event", "name"),
    textField("Split by", "by", { placeholder: "properties.plan" }),
    choice("Every", "every", { minute: "Minute", hour: "Hour", day: "Day", week: "Week" }),
  ],

  async chart(scope, signal) {
    const by = param("by");
    /** @type {{ points: Row[] }} */
    const { points } = await json("analytics/track", {
      body: { ...scope, event: param("name"), by, every: param("every") },
      signal,
    });
    const groups = [...Map.groupBy(points, ({ group }) => group)].sort(([, a], [, b]) => sum(b) - sum(a));
    const series = groups.slice(0, PALETTE.length).map(([group, rows], index) => ({
      name: group ?? (by ? "(not set)" : "events"),
      color: PALETTE[index],
      points: new Map(rows.map(({ bucket, value }) => [Date.parse(bucket), value])),
      search: by && (group === null ? `-${by}:*` : term(by, group)),
    }));
    return [
      heading(
        plural(sum(points), "event"),
        groups.length > series.length && muted(`Top ${series.length} of ${groups.length}:`),
        legend(series),
      ),
      bars({
        label: "Events over time",
        series,
        range: { from: Date.parse(scope.from), to: Date.parse(scope.to) },
        step: STEPS[param("every")],
        height: 300,
        href: (time, index) => linkWith({ people: [`${time}`, series[index].search] }),
      }),
    ];
  },

  group([time, search = ""]) {
    const start = Number(time);
    const named = param("name") ? `event_name = ${quote(param("name"))}` : "true";
    return {
      title: `${param("name", "Events")} in the ${param("every")} from ${dateTime(start)} ${search}`,
      where: `${named} AND timestamp >= '${iso(start)}' AND timestamp < '${iso(start + STEPS[param("every")])}'`,
      search,
    };
  },
};
