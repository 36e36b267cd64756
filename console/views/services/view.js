/** @file Services: rate, errors and latency of requests by service or by operation, next to the same period a week earlier. */
import { TimeChart } from "../../charts/time/chart.js";
import { columnsOf } from "../../charts/time/columns.js";
import { json } from "../../lib/api.js";
import { term } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { BLUE, compact, count, duration, GREY, RED } from "../../lib/format.js";
import { bounds, currentRange, DAY, parseTime, rangeKey, setRange } from "../../lib/time.js";
import { ratio } from "../../lib/units.js";
import { link, param } from "../../lib/url.js";
import { keepActions } from "../../ui/keep.js";
import { nothing } from "../../ui/nothing.js";
import { card, heading, linkButton, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { calls } from "./calls.js";
import { groupTable, serviceEnvironment, serviceSearch } from "./groups.js";
import { hosts } from "./hosts.js";
import { serviceMap } from "./map.js";
import { statuses } from "./statuses.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Range } from "../../lib/time.js" */
/** @typedef {{ groups: Row[], groups_omitted: number, step_ms: number, series: Row[] }} Report */

const WEEK = 7 * DAY;

/** @param {Range} range */
function queryOf({ from, to }, shift = 0) {
  const filters = { service: param("id"), namespace: param("namespace"), environment: serviceEnvironment() };
  return new URLSearchParams({ ...filters, ...bounds({ from: from - shift, to: to - shift }) });
}

/** @type {import("../../main.js").View} */
export default function services(page, signal) {
  const [service, database] = [param("id"), param("db")];
  const content = region("services");
  const links = h("span", "row");
  const cursor = new Set();
  page.append(toolbar(database || service || "Services", links, h("span", "grow"), rangePicker(signal)), content);
  return () =>
    content.load([rangeKey(), param("in"), param("namespace"), param("map")], async (loading) => {
      const range = currentRange();
      if (database) {
        links.replaceChildren(linkButton("All services", link("services")));
        const query = new URLSearchParams([...queryOf(range), ["database", database]]);
        const found = await calls(query, loading);
        return h("section", "card calls", found || (await nothing("statements", term("db_system", database), loading)));
      }
      if (service) links.replaceChildren(...serviceLinks(service));
      /** @type {Report[]} */
      const [now, before] = await Promise.all(
        [0, WEEK].map((shift) => json(`services?${queryOf(range, shift)}`, { signal: loading })),
      );
      const processes = region("runtime");
      const scope = { service, namespace: param("namespace"), environment: serviceEnvironment(), range, cursor };
      processes.load([], async (signal) => service && (await import("./runtime.js")).runtime(scope, signal));
      const places = region("hosts");
      places.load([], async (signal) => service && hosts(serviceSearch(service), range, signal));
      const outgoing = region("card calls");
      outgoing.load([], async (signal) => service && calls(queryOf(range), signal));
      if (now.groups.length === 0)
        return [card(await nothing("requests", "is_request:true", loading)), outgoing, places, processes];
      const map = region("card");
      map.load([], async (mapping) => !service && serviceMap(now.groups, queryOf(range), mapping));
      const byStatus = region("card statuses");
      byStatus.load([], async (signal) => service && statuses(serviceSearch(service), signal));
      const title = `${now.groups_omitted > 0 ? `The busiest ${now.groups.length}` : "Requests"} by ${service ? "operation" : "service"}`;
      const notes = [
        now.groups_omitted > 0 && `${count(now.groups_omitted)} less busy ones are left out`,
        now.groups.some((row) => row.requests > row.spans) && "Estimated from sampled traces",
        before.groups.length > 0 && "Changes compare with the same period last week",
      ];
      return [
        h("div", "trends", trends(now, before, range, cursor)),
        card(heading(title, muted(notes.filter(Boolean).join(" · "))), groupTable(now.groups, service, before)),
        outgoing,
        byStatus,
        map,
        places,
        processes,
      ];
    });
}

/** @param {string} service */
function serviceLinks(service) {
  const q = serviceSearch(service);
  return [
    ...(param("in") ? [muted(`in ${param("in")}`)] : []),
    linkButton("All services", link("services")),
    linkButton("Its errors", link("errors", { q })),
    linkButton("Its logs", link("logs", { q })),
  ];
}

/** For the service, namespace and environment in the URL. @param {string} label @param {string} measure */
function requestPanel(label, measure) {
  const scope = { service_name: param("id"), service_namespace: param("namespace"), resource_ns: param("in") };
  const search = Object.entries(scope)
    .flatMap(([field, value]) => (value ? term(field, value) : []))
    .join(" ");
  return { title: [param("id"), label].filter(Boolean).join(": "), query: { measure, search }, display: "lines" };
}

/** @param {Report} now @param {Report} before @param {Range} range @param {Set<TimeChart>} cursor */
function trends(now, before, range, cursor) {
  const step = now.step_ms;
  return [
    { label: "Requests per minute", key: "per_minute", measure: "request_rate", color: BLUE, format: compact },
    { label: "Error rate", key: "error_rate", measure: "error_rate", color: RED, format: ratio },
    { label: "Latency, p95", key: "p95_ms", measure: "latency_p95", color: BLUE, format: duration },
  ].map(({ label, key, measure, color, format }) => {
    /** @param {Report} report @param {number} shift */
    const points = (report, shift) =>
      new Map(
        report.series
          .map(
            (row) =>
              /** @type {[number, number]} */ ([Math.floor((parseTime(row.at) + shift) / step) * step, row[key]]),
          )
          // A step that is mostly outside the range would look like a spike or an outage.
          .filter(([at, value]) => value !== null && at + step * 0.75 > range.from && at + step * 0.25 < range.to),
      );
    const series = [
      ...(before.groups.length > 0
        ? [{ name: "last week", color: GREY, dashed: true, points: points(before, WEEK) }]
        : []),
      { name: "now", color, points: points(now, 0) },
    ];
    const chart = new TimeChart({ height: 115, cursor, onZoom: setRange });
    chart.setData({ ...columnsOf(series, step), label, range, format });
    const actions = keepActions(() => requestPanel(label, measure), { asIcons: true });
    return card(heading(label, actions), chart.element, series.length > 1 && h("div", "pad", chart.legend.element));
  });
}
