/** @file Usage: the events and bytes of tenants, types, services and days, and the policy that limits them. */

import { TimeChart } from "../../charts/time/chart.js";
import { columnsOf } from "../../charts/time/columns.js";
import { ApiError, json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { BLUE, bytes, compact, GREY } from "../../lib/format.js";
import { DAY, iso } from "../../lib/time.js";
import { link, navigate, param } from "../../lib/url.js";
import { tabs } from "../../ui/controls.js";
import { valueLabel } from "../../ui/names.js";
import { button, card, empty, heading, muted, stats, toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { largest } from "./largest.js";

/** @import { Row } from "../../lib/api.js" */

const PERIODS = { 7: "7 days", 30: "30 days", 365: "A year" };
/** @type {[string, string, (value: number) => string][]} */
const FIGURES = [
  ["Received", "received_events", compact],
  ["Received size", "received_bytes", bytes],
  ["Dropped", "dropped_events", compact],
  ["Stored", "stored_events", compact],
  ["In the lake", "stored_bytes", bytes],
];
const ROWS_SHOWN = 20;

/** @type {import("../../main.js").View} */
export default function usage(page, signal) {
  const content = region("stack usage");
  const views = Object.entries({ "": "Figures", policy: "Policy" }).map(([tab, title]) =>
    button(title, () => navigate(link("usage", { tab })), { "aria-pressed": tab === param("tab") }),
  );
  const isPolicy = param("tab") === "policy";
  const periods = !isPolicy && tabs("days", PERIODS, signal, {}, "30");
  page.append(toolbar("Usage", h("div", "tabs", views), h("span", "grow"), periods), content);
  return () =>
    content.load(
      ["days", "defaults", "as_tenant", "drop", "remove"].map((name) => param(name)),
      async (loading) => (isPolicy ? (await import("./policy.js")).policyPage(loading) : figures(loading)),
    );
}

/** @param {AbortSignal} signal */
async function figures(signal) {
  const to = (Math.floor(Date.now() / DAY) + 1) * DAY;
  const range = { from: to - DAY * (Number(param("days")) || 30), to };
  /** @param {string} query @returns {Promise<{ rows: Row[], warnings: string[] }>} */
  const read = (query) => json(`usage?from=${iso(range.from).slice(0, 10)}&${query}`, { signal });
  const [days, sources] = await Promise.all([read("by=day"), read("by=type,service")]);
  const [all, sizes] = [region("card"), region("stack")];
  sizes.load([], largest);
  // Only admins of all tenants get the size of files.
  const isOperator = days.rows.length === 0 || days.rows.some((row) => row.stored_bytes !== null);
  all.load([], async () => isOperator && tenants(read));
  if (days.rows.length === 0) return [card(empty("No events in this period", "See Add data to send some.")), all];
  const shown = FIGURES.filter(([, key]) => isOperator || key !== "stored_bytes");
  const sum = (/** @type {string} */ key) => days.rows.reduce((total, row) => total + row[key], 0);
  const totals = stats(Object.fromEntries(shown.map(([title, key, format]) => [title, format(sum(key))])));
  const names = [
    { title: "Type", cell: (/** @type {Row} */ row) => valueLabel("event_type", row.event_type) },
    { title: "Service", cell: (/** @type {Row} */ row) => row.service || muted("none") },
  ];
  return [
    ...days.warnings.map((warning) => h("p", "alert warn", warning)),
    card(totals, chart(days.rows, range)),
    all,
    card(heading("By type and service"), figureTable(sources.rows, names, shown)),
    sizes,
  ];
}

/** @param {(query: string) => Promise<{ rows: Row[] }>} read */
async function tenants(read) {
  const { rows } = await read("by=tenant&all_tenants=true").catch((error) => {
    if (error instanceof ApiError && error.status === 403) return { rows: [] };
    throw error;
  });
  const cell = (/** @type {Row} */ { tenant }) => h("a", { href: link("usage", { tenant }) }, tenant);
  return rows.length > 0 && [heading("All tenants"), figureTable(rows, [{ title: "Tenant", cell }], FIGURES)];
}

/** @param {Row[]} rows @param {import("../../ui/table.js").Column<Row>[]} names @param {typeof FIGURES} shown */
function figureTable(rows, names, shown) {
  const columns = shown.map(([title, key, format]) => ({
    title,
    numeric: true,
    wideOnly: !["received_bytes", "stored_events"].includes(key),
    sortBy: (/** @type {Row} */ row) => row[key],
    cell: (/** @type {Row} */ row) => format(row[key]),
  }));
  rows.sort((one, other) => other.stored_bytes - one.stored_bytes || other.received_bytes - one.received_bytes);
  return table(rows, [...names, ...columns], ROWS_SHOWN);
}

/** @param {Row[]} days @param {import("../../lib/time.js").Range} range */
function chart(days, range) {
  const points = (/** @type {string} */ key) => new Map(days.map((row) => [Date.parse(row.day), row[key]]));
  const series = [
    { name: "Stored", color: BLUE, points: points("stored_events") },
    { name: "Dropped", color: GREY, points: points("dropped_events") },
  ];
  const chart = new TimeChart({ height: 140 });
  chart.setData({ ...columnsOf(series, DAY), label: "Events by day in UTC", kind: "stacked", range });
  return [chart.element, h("div", "pad", chart.legend.element)];
}
