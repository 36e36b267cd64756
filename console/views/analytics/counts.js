/** @file Events, unique people or a number in events over time, optionally split by a field. */

import { h } from "../../lib/dom.js";
import { dateTime, duration, plural } from "../../lib/format.js";
import { periodSql } from "../../lib/periods.js";
import { rangeSql } from "../../lib/time.js";
import { formatOf } from "../../lib/units.js";
import { param, setParams } from "../../lib/url.js";
import { keepActions } from "../../ui/keep.js";
import { card, stats } from "../../ui/parts.js";
import { change, choice, eventField, everyChoice, fieldField, splitField } from "./form.js";
import { unknownEvent } from "./hints.js";
import { every, overTime } from "./over-time.js";
import { ANY, analyse, DEFAULT_RANGE, eventLabel, eventSql, fieldSql, isGroupSql } from "./scope.js";

/** @type {Record<string, string>} */
const MEASURES = { count: "Events", unique: "Unique", sum: "Sum", avg: "Average", percentile: "Median" };

const measure = () => param("measure", "count");
const needsField = () => !["count", "unique"].includes(measure());

/** @type {import("./view.js").Report} */
export const counts = {
  inputs: ["name", "measure", "field", "by", "every"],
  form: () => [
    eventField("Event", "name"),
    choice("Measure", "measure", MEASURES),
    needsField() && fieldField("Of", "field", "properties.revenue"),
    everyChoice(),
    splitField(),
  ],

  async chart(scope, signal) {
    if (needsField() && !param("field")) return [h("p", "alert muted", "Name the field that holds the number.")];
    const name = param("name", ANY);
    const fields = {
      event: name,
      aggregate: measure(),
      ...(needsField() && { field: param("field") }),
      ...(measure() === "percentile" && { q: 0.5 }),
      ...(measure() === "unique" && { actor: scope.actor.id }),
    };
    const request = scope.request(fields);
    const [whole, { points }] = await Promise.all([
      analyse("track", request, signal),
      analyse("track", { ...request, by: param("by"), every: every() }, signal),
    ]);
    const subject = measure() === "unique" ? ` ${scope.actor.many}` : needsField() ? ` of ${param("field")}` : "";
    const label = (MEASURES[measure()] ?? measure()) + subject;
    const total = whole.points[0]?.value?.toLocaleString("en", { maximumFractionDigits: 2 }) ?? "–";
    const isAdditive = ["count", "sum"].includes(measure());
    const format = needsField() ? formatOf([param("field")]) : undefined;
    const panel = () => ({
      title: `${eventLabel(name)}: ${label}`,
      query: scope.query("count", { ...fields, by: param("by"), every: param("every") }),
      display: isAdditive || !param("by") ? "bars" : "lines",
      unit: format && (format === duration ? "ms" : "By"),
    });
    return [
      unknownEvent(whole, name, (name) => change({ name })),
      whole.skipped > 0 &&
        h("p", "alert warn hint", `Skipped ${plural(whole.skipped, "event")} whose ${param("field")} is not a number.`),
      card(
        h("div", "row figures", stats({ [label]: total }), keepActions(panel, { last: DEFAULT_RANGE })),
        overTime(points, scope, {
          label,
          isAdditive,
          format,
          onPick: (time, group) => setParams({ people: [`${time}`, group] }),
        }),
      ),
    ];
  },

  async group([time, group = "-"], { range }) {
    const name = param("name", ANY);
    const where = [rangeSql(range), periodSql(Number(time), every()), eventSql(name)];
    if (param("by")) where.push(isGroupSql(fieldSql(param("by")), group));
    return {
      title: `${eventLabel(name)} in the ${every()} from ${dateTime(Number(time))} ${group.slice(1)}`.trim(),
      where: where.join(" AND "),
    };
  },
};
