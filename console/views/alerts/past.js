/** @file What a rule would have done in the past, and the values that its query had. */
import { TimeChart } from "../../charts/time/chart.js";
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, dateTime, duration, plural, RED } from "../../lib/format.js";
import { DAY, stepOf } from "../../lib/time.js";
import { unitFormat } from "../../lib/units.js";
import { param } from "../../lib/url.js";
import { tabs } from "../../ui/controls.js";
import { heading, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { PanelView } from "../dashboards/panel.js";
import { runPanels } from "../dashboards/run.js";
import { eventsLink, labelBadges, valueText } from "./parts.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Range } from "../../lib/time.js" */
/** @import { Alert } from "./groups.js" */
/** @typedef {{ name: string, alerts: Alert[], warnings: string[], error: string }} Test */

/** @type {Record<string, string>} */
const PERIODS = { "7d": "week", "1d": "day", "1h": "hour" };
const PAGE_ROWS = 10;

/** A shorter period is evaluated more often. @param {AbortSignal} signal */
export const periodTabs = (signal) => [muted("Test on the past"), tabs("since", PERIODS, signal, {}, "7d")];

/** @param {object} file @param {AbortSignal} signal */
export async function testRules(file, signal, unit = "") {
  const since = Object.keys(PERIODS).find((one) => one === param("since")) ?? "7d";
  /** @type {{ from_ms: number, to_ms: number, rules: Test[] }} */
  const { from_ms: from, to_ms: to, rules } = await json(`rules/test?since=${since}`, { body: file, signal });
  if (rules.length === 0) return h("p", "alert muted", "The file has no alert rules.");
  return rules.map((rule) => outcome(rule, { from, to }, PERIODS[since], unit));
}

/** @param {Test} test @param {Range} range @param {string} period @param {string} unit */
function outcome({ name, alerts, warnings, error }, range, period, unit) {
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
      error ? `${name} could not be tested to the end` : `${name} ${verdict} in the past ${period}`,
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
          {
            title: "Value",
            numeric: true,
            sortBy: ({ value }) => value,
            cell: ({ value }) => (unit && typeof value === "number" ? unitFormat(unit)(value) : valueText(value)),
          },
          { title: "Open", cell: ({ link }) => eventsLink(link) },
        ],
        PAGE_ROWS,
      ),
    ],
  );
}

/** @param {Range[]} fired @param {Range} range */
function timeline(fired, range) {
  const step = stepOf(range, 200);
  const first = Math.floor(range.from / step) * step;
  const times = Array.from({ length: Math.ceil((range.to - first) / step) }, (_, at) => first + at * step);
  const values = times.map((time) => fired.filter(({ from, to }) => from < time + step && to >= time).length);
  const series = [{ name: "Firing", color: RED, values }];
  const label = "Alerts that would have fired";
  return new TimeChart({ height: 90 }).setData({ label, times, series, range, step, kind: "stacked" }).element;
}

/** Helps to choose a threshold. Rows of SQL and error groups have no chart. @param {Row} rule @param {string} unit @param {AbortSignal} signal */
export async function valuesCard({ search, by, expr, sql, errors, measure, above, below, panel: own }, unit, signal) {
  if (sql || errors) return false;
  const plain = expr
    ? { query: { promql: expr } }
    : { query: { search, by, measure }, display: measure ? "lines" : "bars" };
  // A count is over the window, and a bar over another time.
  const thresholds = unit || expr ? [above, below].filter((one) => one !== undefined) : [];
  const panel = { ...(own ?? plain), unit, thresholds };
  const view = new PanelView();
  const range = { from: Date.now() - DAY, to: Date.now() };
  for await (const { data, error } of runPanels([panel], { range }, signal)) {
    // The test reports the same mistake.
    if (error || !data) return false;
    view.show(panel, data);
  }
  return [
    heading(`${own || expr || measure ? "Values" : "Events"} in the last ${panel.range ?? "24 hours"}`),
    view.element,
  ];
}
