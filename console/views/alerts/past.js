/** @file What a rule would have done in the past week, and the values that its query had. */
import { TimeChart } from "../../charts/time/chart.js";
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, dateTime, duration, plural, RED } from "../../lib/format.js";
import { DAY } from "../../lib/time.js";
import { heading, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { PanelView } from "../dashboards/panel.js";
import { runPanels } from "../dashboards/run.js";
import { eventsLink, labelBadges, valueText } from "./parts.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Range } from "../../lib/time.js" */
/** @import { Alert } from "./groups.js" */
/** @typedef {{ name: string, alerts: Alert[], warnings: string[], error: string }} Test */

const HOUR = 3_600_000;
const PAGE_ROWS = 10;

/** @param {object} file @param {AbortSignal} signal */
export async function pastWeek(file, signal) {
  /** @type {{ from_ms: number, to_ms: number, rules: Test[] }} */
  const { from_ms: from, to_ms: to, rules } = await json("rules/test", { body: file, signal });
  if (rules.length === 0) return h("p", "alert muted", "The file has no alert rules.");
  return rules.map((rule) => outcome(rule, { from, to }));
}

/** @param {Test} test @param {Range} range */
function outcome({ name, alerts, warnings, error }, range) {
  const fired = alerts
    .flatMap((alert) =>
      alert.fired_at_ms ? { ...alert, from: alert.fired_at_ms, to: alert.ended_at_ms ?? range.to } : [],
    )
    .reverse();
  const verdict = fired.length > 0 ? `would have fired ${plural(fired.length, "time")}` : "would not have fired";
  return h(
    "section",
    "alert-table",
    heading(
      error ? `${name} could not be tested to the end` : `${name} ${verdict} in the past week`,
      alerts.length > fired.length && muted(`${count(alerts.length - fired.length)} only pending`),
    ),
    error && h("p", "alert bad", error),
    warnings.map((warning) => h("p", "pad muted", `Note: ${warning}`)),
    fired.length > 0 && [
      timeline(fired, range),
      table(
        fired,
        [
          { title: "Fired", cell: ({ from }) => dateTime(from) },
          {
            title: "Lasted",
            sortBy: ({ from, to }) => to - from,
            cell: ({ from, to, ended_at_ms }) => (ended_at_ms ? duration(to - from) : "until now"),
          },
          { title: "Labels", cell: ({ labels }) => h("div", "row", labelBadges(labels)) },
          { title: "Value", numeric: true, sortBy: ({ value }) => value, cell: ({ value }) => valueText(value) },
          { title: "Open", cell: ({ link }) => eventsLink(link) },
        ],
        PAGE_ROWS,
      ),
    ],
  );
}

/** @param {Range[]} fired @param {Range} range */
function timeline(fired, range) {
  const first = Math.floor(range.from / HOUR) * HOUR;
  const times = Array.from({ length: Math.ceil((range.to - first) / HOUR) }, (_, at) => first + at * HOUR);
  const values = times.map((time) => fired.filter(({ from, to }) => from < time + HOUR && to >= time).length);
  const series = [{ name: "Firing", color: RED, values }];
  const label = "Alerts that fired in each hour";
  return new TimeChart({ height: 90 }).setData({ label, times, series, range, step: HOUR, kind: "stacked" }).element;
}

/** Helps to choose a threshold. Rows of SQL and error groups have no chart. @param {Row} rule @param {AbortSignal} signal */
export async function valuesCard({ search, by, expr, sql, errors, panel: own }, signal) {
  if (sql || errors) return false;
  const panel = own ?? (expr ? { query: { promql: expr } } : { query: { search, by }, display: "bars" });
  const view = new PanelView();
  const range = { from: Date.now() - DAY, to: Date.now() };
  for await (const { data, error } of runPanels([panel], { range }, signal)) {
    // The test reports the same mistake.
    if (error || !data) return false;
    view.show(panel, data);
  }
  return [heading(`${own || expr ? "Values" : "Events"} in the last ${panel.range ?? "24 hours"}`), view.element];
}
