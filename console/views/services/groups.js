/** @file The table of services, or of the operations of one. */

import { term } from "../../lib/conditions.js";
import { h, svg } from "../../lib/dom.js";
import { BLUE, compact, duration, percent, RED } from "../../lib/format.js";
import { link, param } from "../../lib/url.js";
import { swatch } from "../../ui/parts.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */

const SPARK = { width: 120, height: 20 };

/** A row leads to its own environment with `in`, which other views do not inherit. */
export const serviceEnvironment = () => param("environment", param("in"));

/** The search for the events of a service. @param {string} service @param {Row} place */
export function serviceSearch(service, { namespace = param("namespace"), environment = param("in") } = {}) {
  return [
    term("service_name", service),
    namespace && term("service_namespace", namespace),
    environment && term("resource_ns", environment),
  ]
    .filter(Boolean)
    .join(" ");
}

/** @param {Row[]} groups @param {string} service empty for the table of services @param {{ groups: Row[], groups_omitted: number }} lastWeek */
export function groupTable(groups, service, lastWeek = { groups: [], groups_omitted: 0 }) {
  const keyOf = (/** @type {Row} */ row) => JSON.stringify([row.name, row.namespace, row.environment]);
  const earlier = new Map(lastWeek.groups.map((row) => [keyOf(row), row]));
  // A row that a cut list lacks may not be new.
  const isKnown = (/** @type {Row} */ row) => lastWeek.groups_omitted === 0 || earlier.has(keyOf(row));
  const placeOf = (/** @type {Row} */ row) => [row.namespace, row.environment].filter(Boolean).join(" · ");
  const hasPlaces = new Set(groups.map(placeOf)).size > 1;
  const search = (/** @type {Row} */ row) =>
    service ? `${serviceSearch(service)} ${term("event_name", row.name)}` : serviceSearch(row.name, row);
  /** @param {string} title @param {string} key @param {(value: number) => string} format */
  const column = (title, key, format) => ({
    title,
    numeric: true,
    wideOnly: !["error_rate", "p95_ms"].includes(key),
    sortBy: (/** @type {Row} */ row) => row[key],
    cell: (/** @type {Row} */ row) => [
      h("span", key === "error_rate" && row[key] >= 0.01 ? "bad" : "", format(row[key])),
      earlier.size > 0 &&
        (isKnown(row) ? change(row[key], earlier.get(keyOf(row))?.[key], key !== "per_minute") : h("small")),
    ],
  });
  const name = (/** @type {Row} */ row) => {
    const { name: id, namespace, environment } = row;
    if (service) return h("a", { href: link("trace", { q: search(row), match: "span" }) }, id);
    return [
      h("a", { href: link("services", { id, namespace, in: environment }) }, swatch(id)),
      hasPlaces && h("span", "place muted", placeOf(row)),
    ];
  };
  const links = (/** @type {Row} */ row) => {
    const q = search(row);
    const targets = service
      ? {
          "Slowest trace": link("trace", { q, match: "span", sort: "slowest", first: 1 }),
          Outliers: link("compare", { q: `is_request:true ${q}` }),
          Failed: row.errors > 0 && link("trace", { q: `${q} is_error:true`, match: "span" }),
        }
      : {
          Traces: link("trace", { q: `is_request:true ${q}`, match: "span" }),
          Errors: link("errors", { q }),
          Logs: link("logs", { q }),
        };
    return h(
      "span",
      "links",
      Object.entries(targets).map(([label, href]) => href && h("a", { href }, label)),
    );
  };
  return table(groups, [
    { title: service ? "Operation" : "Service", cell: name, sortBy: (row) => row.name },
    { title: "Trend", wideOnly: true, cell: (row) => spark(row.trend) },
    { title: "Requests", numeric: true, sortBy: (row) => row.requests, cell: (row) => compact(row.requests) },
    column("Requests / min", "per_minute", compact),
    column("Errors", "error_rate", percent),
    ...[50, 95, 99].map((p) => column(`p${p}`, `p${p}_ms`, duration)),
    { title: "Open", wideOnly: true, cell: links },
  ]);
}

/** Requests as bars, with their errors in red. @param {[number, number][]} trend */
function spark(trend) {
  const most = Math.max(...trend.map(([requests]) => requests));
  const pitch = SPARK.width / trend.length;
  const bars = [BLUE, RED].map((stroke, part) => {
    const lines = trend.map((counts, index) =>
      counts[part] > 0
        ? `M${(index + 0.5) * pitch} ${SPARK.height}v-${Math.max(2, (SPARK.height * counts[part]) / most)}`
        : "",
    );
    return svg("path", { d: lines.join(""), stroke, "stroke-width": pitch * 0.7, opacity: part === 0 ? 0.5 : 1 });
  });
  return svg("svg", { ...SPARK, class: "spark", role: "img", "aria-label": "Requests and errors over time" }, bars);
}

/** @param {number} value @param {number | undefined} earlier @param {boolean} lowerIsBetter */
function change(value, earlier, lowerIsBetter) {
  const ratio = value / (earlier ?? 0);
  if (Number.isNaN(ratio) || Math.abs(ratio - 1) < 0.005) return h("small");
  const tone = lowerIsBetter && ratio > 1.5 ? "bad" : lowerIsBetter && ratio < 0.67 ? "good" : "muted";
  if (ratio >= 2) return h("small", tone, ratio === Infinity ? "new" : `${compact(Number(ratio.toFixed(1)))}×`);
  return h("small", tone, `${ratio < 1 ? "−" : "+"}${Math.round(Math.abs(ratio - 1) * 100)}%`);
}
