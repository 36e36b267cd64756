/** @file The start page: what is wrong now, and then errors, services, log patterns and events of the time range, each leading to its view. */

import { TimeChart } from "../../charts/time/chart.js";
import { byOutcome } from "../../charts/time/columns.js";
import { facets, json, sql } from "../../lib/api.js";
import { ACTIVITY_SQL } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { inEnvironmentSql } from "../../lib/environment.js";
import { count, dateTime, plural, RED } from "../../lib/format.js";
import { bounds, currentRange, DAY, parseTime, rangeKey, rangeParams, setRange, stepOf } from "../../lib/time.js";
import { link, navigate, param } from "../../lib/url.js";
import { keepActions } from "../../ui/keep.js";
import { notInEnvironment } from "../../ui/nothing.js";
import { empty, heading, levelLabel, stats, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { trend } from "../../ui/trend.js";
import { leftOut } from "../../ui/unseen.js";
import { firstRules } from "../alerts/first.js";
import { loadGroups } from "../alerts/groups.js";
import { alertBadge, eventsLink, labelBadges, situation } from "../alerts/parts.js";
import { groupsWith, UNRESOLVED } from "../errors/parts.js";
import { title } from "../errors/title.js";
import { template } from "../logs/template.js";
import { groupTable } from "../services/groups.js";
import { health } from "./health.js";

/** @import { Row } from "../../lib/api.js" */

const ROWS_MAX = 5;
/** By event type or condition: its name, and the view that shows it. @type {[string, string, string, string?][]} */
const FIGURES = [
  ["trace", "Spans", "trace"],
  ["is_log", "Log lines", "logs"],
  ["is_product_event", "Product events", "analytics", "counts"],
  ["page", "Page views", "session"],
  ["vital", "Reports of vitals", "vitals"],
  ["cdc", "Row changes", "rows"],
  ["metric", "Metric points", "metrics"],
];
/** The facets of Logs and Analytics by their condition. The server has prepared them. */
const OF_VIEWS = {
  is_log: ["log_level", "service_name", "resource_ns", "host_name"],
  is_product_event: ["event_name"],
};

/** @type {import("../../main.js").View} */
export default function overview(page, signal) {
  const cards = Object.entries({ firing, health, errors, logs, services, volume }).map(([name, render]) => ({
    element: region(`card ${name}`),
    render,
  }));
  page.append(
    toolbar("Overview", more("All dashboards", link("dashboards")), h("span", "grow"), rangePicker(signal)),
    h(
      "div",
      "overview",
      cards.map(({ element }) => element),
    ),
  );
  return () => {
    for (const { element, render } of cards) element.load([rangeKey()], render);
  };
}

/** @param {string} path @param {AbortSignal} signal */
const load = (path, signal, more = {}) =>
  json(`${path}?${new URLSearchParams({ ...bounds(currentRange()), ...more })}`, { signal });

/** @param {string} label @param {string} href */
const more = (label, href) => h("a", { href }, label);

/** @param {Row[]} rows @param {boolean} isCut */
const allOf = (rows, isCut) => `${isCut ? "The top" : "All"} ${count(rows.length)}`;

/** The alerts of now, whatever the time range is. @param {AbortSignal} signal */
async function firing(signal) {
  const rules = (await loadGroups(signal)).groups.flatMap((group) => group.rules);
  if (rules.length === 0) return firstRules("No rule watches this product");
  const all = rules.flatMap((rule) => rule.alerts).filter((alert) => alert.fired_at_ms);
  const failing = rules.filter((rule) => rule.error).length;
  return (
    all.length + failing > 0 && [
      heading(
        `${plural(all.length, "alert")} firing`,
        failing > 0 && h("span", "bad", `${plural(failing, "rule")} cannot be evaluated`),
        more("All alerts", link("alerts")),
      ),
      all.length > 0 &&
        table(all.toSorted((a, b) => b.active_at_ms - a.active_at_ms).slice(0, ROWS_MAX), [
          { title: "State", cell: alertBadge },
          { title: "Alert", cell: ({ labels }) => h("div", "row", labels.alertname, labelBadges(labels)) },
          { title: "Situation", cell: (alert) => situation(alert, true) },
          { title: "Open", wideOnly: true, cell: (alert) => eventsLink(alert.link) },
        ]),
    ]
  );
}

/** @param {AbortSignal} signal */
async function volume(signal) {
  const range = currentRange();
  const step = stepOf(range, 120);
  const request = { fields: ["event_type"], limit: 20, bucket_ms: step, ...bounds(range) };
  const [activity, ...totals] = await Promise.all([
    facets({ ...request, filters: [inEnvironmentSql(ACTIVITY_SQL)] }, signal),
    ...Object.entries(OF_VIEWS).map(([condition, fields]) =>
      facets({ fields, filters: [inEnvironmentSql(condition)], ...bounds(range) }, signal),
    ),
  ]);
  // Metric points arrive in bursts that would dwarf all other events, so they count only if there is nothing else.
  const found =
    activity.total > 0 ? activity : await facets({ ...request, filters: [inEnvironmentSql("true")] }, signal);
  if (found.total === 0) return nothing(signal);
  const counts = new Map(found.facets[0].values.map(({ value, count }) => [value, count]));
  for (const [at, condition] of Object.keys(OF_VIEWS).entries()) counts.set(condition, totals[at].total);
  // Analytics has a longer range by default.
  const last = param("from") ? "" : param("last", "1h");
  const total = h("a", { href: link("explore", { show: found === activity ? "activity" : "" }) }, count(found.total));
  const chart = new TimeChart({ height: 90, onZoom: setRange }).setData({ ...byOutcome(found.histogram, step), range });
  const figures = FIGURES.filter(([type]) => counts.get(type)).map(([type, label, view, tab]) => [
    label,
    h("a", { href: link(view, { tab, last }) }, count(counts.get(type) ?? 0)),
  ]);
  const query = { search: found === activity ? "-event_type:metric -event_type:replay" : "", by: ["outcome"] };
  const actions = keepActions(() => ({ title: "Events", query, display: "bars" }), { asIcons: true });
  return [
    h(
      "div",
      "row",
      stats({ Events: total, ...Object.fromEntries(figures) }),
      h("span", "grow"),
      chart.legend.element,
      actions,
    ),
    chart.element,
  ];
}

/** Leads to the newest events, or to the instructions if there are none. @param {AbortSignal} signal */
async function nothing(signal) {
  const [newest] = await sql("SELECT timestamp FROM events ORDER BY timestamp DESC LIMIT 1", signal);
  if (!newest) return void navigate(link("start"), { replace: true });
  if (param("environment")) return notInEnvironment("events");
  const time = parseTime(newest.timestamp);
  const note = empty("No events in this time range", `The newest event is from ${dateTime(time)}.`);
  note.append(more("Show the day before it", link("overview", rangeParams({ from: time - DAY, to: time + 1 }))));
  return note;
}

/** @param {AbortSignal} signal */
async function services(signal) {
  /** @type {{ groups: Row[] }} */
  const { groups } = await load("services", signal);
  const isFailing = (/** @type {Row} */ { error_rate }) => Number(error_rate >= 0.01);
  const shown = groups.toSorted((a, b) => isFailing(b) - isFailing(a)).slice(0, ROWS_MAX);
  return (
    groups.length > 0 && [
      heading("Services", more("All services and their map", link("services"))),
      groupTable(shown, ""),
    ]
  );
}

/** @param {AbortSignal} signal */
async function errors(signal) {
  const { groups: open, isCut } = await groupsWith(UNRESOLVED, (status) => load("errors", signal, status));
  const isNews = (/** @type {Row} */ { is_new, status }) => Number(is_new || status === "regressed");
  return (
    open.length > 0 && [
      heading("Errors, new ones first", isCut && leftOut("Rarer errors"), more(allOf(open, isCut), link("errors"))),
      table(open.toSorted((a, b) => isNews(b) - isNews(a)).slice(0, ROWS_MAX), [
        { title: "Error", cell: title },
        { title: "Trend", wideOnly: true, cell: (group) => trend(group.trend, RED) },
        { title: "Count", numeric: true, cell: (group) => count(group.count) },
      ]),
    ]
  );
}

/** @param {AbortSignal} signal */
async function logs(signal) {
  /** @type {{ patterns: Row[], is_truncated: boolean }} */
  const { patterns, is_truncated } = await load("logs/patterns", signal, { sample: "true" });
  const weight = (/** @type {Row} */ { level, is_new }) =>
    2 * ["warn", "error", "fatal"].indexOf(level) + Number(is_new);
  return (
    patterns.length > 0 && [
      heading(
        "Log patterns, severe ones first",
        is_truncated && leftOut("Rarer patterns"),
        more(allOf(patterns, is_truncated), link("logs", { tab: "patterns" })),
      ),
      table(patterns.toSorted((a, b) => weight(b) - weight(a)).slice(0, ROWS_MAX + 3), [
        { title: "Level", cell: (pattern) => levelLabel(pattern.level) },
        { title: "Pattern", cell: template },
        { title: "Lines", numeric: true, cell: (pattern) => count(pattern.count) },
      ]),
    ]
  );
}
