/** @file Services: rate, errors and latency of spans by service or by operation, next to the same period a week earlier. */
import { legend, lines } from "../../charts/series.js";
import { quote, sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { BLUE, compact, duration, GREY, percent, RED } from "../../lib/format.js";
import { term } from "../../lib/search.js";
import { bucketSql, currentRange, DAY, rangeKey, rangeParams, rangeSql, stepOf } from "../../lib/time.js";
import { link, param, setParams } from "../../lib/url.js";
import { rangePicker } from "../../ui/controls.js";
import { card, empty, heading, linkButton, muted, swatch, toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { serviceMap } from "./map.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Range } from "../../lib/time.js" */
/** @typedef {{ groups: Row[], buckets: Row[] }} Measures */

const WEEK = 7 * DAY;
const GROUPS_MAX = 200;
const PERCENTILES = [50, 95, 99];

/** @type {import("../../main.js").View} */
export default function services(page, signal) {
  const service = param("id");
  const content = region("services");
  page.append(
    toolbar(
      service || "Services",
      service && linkButton("All services", link("services")),
      h("span", "grow"),
      rangePicker(signal),
    ),
    content,
  );
  return () =>
    content.load(rangeKey(), async (loading) => {
      const range = currentRange();
      const step = stepOf(range, 40);
      const [now, before] = await Promise.all(
        [0, WEEK].map((shift) => measure({ service, range, step, shift }, loading)),
      );
      if (now.groups.length === 0)
        return card(empty("No spans in this time range", "Services appear as soon as they send OpenTelemetry traces."));
      const map = region("card");
      map.load([], async (mapping) => !service && serviceMap(now.groups, range, mapping));
      const title = `${now.groups.length === GROUPS_MAX ? `The busiest ${GROUPS_MAX} by` : "By"} ${service ? "operation" : "service"}`;
      const note =
        before.groups.length > 0
          ? "Changes compare with the same period last week"
          : "No data from last week to compare with";
      return [
        h("div", "trends", trends(now, before, range, step)),
        map,
        card(heading(title, muted(note)), groupTable(now, before, service)),
      ];
    });
}

/**
 * Measures the range `shift` earlier, by group and by bucket, in one scan.
 * @param {{ service: string, range: Range, step: number, shift: number }} options @param {AbortSignal} signal @returns {Promise<Measures>}
 */
async function measure({ service, range, step, shift }, signal) {
  const rows = await sql(
    `SELECT name, bucket, count(*) AS spans, count(*) FILTER (WHERE outcome = 'error') AS errors,
      ${PERCENTILES.map((p) => `approx_percentile_cont(duration_ms, ${p / 100}) AS p${p}`)}
    FROM (
      SELECT ${service ? "event_name" : "service_name"} AS name, ${bucketSql(step, shift)} AS bucket, outcome, duration_ms
      FROM events WHERE event_type = 'trace' AND service_name ${service ? `= ${quote(service)}` : "IS NOT NULL"}
        AND ${rangeSql({ from: range.from - shift, to: range.to - shift })})
    GROUP BY GROUPING SETS ((name), (bucket)) ORDER BY bucket NULLS LAST, spans DESC, name LIMIT ${2 * GROUPS_MAX}`,
    signal,
  );
  const groups = rows.filter((row) => "name" in row).slice(0, GROUPS_MAX);
  const withRates = (/** @type {Row} */ row, /** @type {number} */ ms) => ({
    ...row,
    rate: (row.spans * 60_000) / ms,
    errorRate: row.errors / row.spans,
  });
  const buckets = [];
  // Partial buckets at the edges would look like spikes or outages.
  for (
    let bucket = Math.ceil(range.from / step) * step;
    rows.length > 0 && bucket < range.to - step / 4;
    bucket += step
  ) {
    buckets.push(
      withRates(rows.find((row) => row.bucket === bucket) ?? { bucket, spans: 0 }, Math.min(step, range.to - bucket)),
    );
  }
  return { groups: groups.map((row) => withRates(row, range.to - range.from)), buckets };
}

/** @param {Measures} now @param {Measures} before @param {Range} range @param {number} step */
function trends(now, before, range, step) {
  return [
    { label: "Spans per minute", key: "rate", color: BLUE, format: compact },
    { label: "Error rate", key: "errorRate", color: RED, format: percent },
    { label: "Latency, p95", key: "p95", color: BLUE, format: duration },
  ].map(({ label, key, color, format }) => {
    const points = (/** @type {Measures} */ { buckets }) =>
      new Map(buckets.filter((row) => Number.isFinite(row[key])).map((row) => [row.bucket, row[key]]));
    const series = [
      { name: "last week", color: GREY, dashed: true, points: points(before) },
      { name: "now", color, points: points(now) },
    ];
    return card(
      heading(label, legend(series)),
      lines({ label, series, range, step, format, height: 115, onZoom: (zoom) => setParams(rangeParams(zoom)) }),
    );
  });
}

/** @param {Measures} now @param {Measures} before @param {string} service */
function groupTable(now, before, service) {
  const earlier = new Map(before.groups.map((row) => [row.name, row]));
  const search = (/** @type {Row} */ { name }) => ({
    q: `event_type:trace ${term("service_name", service || name)} ${service && term("event_name", name)}`.trim(),
  });
  /** @param {string} title @param {string} key @param {(value: number) => string} format */
  const column = (title, key, format) => ({
    title,
    numeric: true,
    cell: (/** @type {Row} */ row) => [
      format(row[key]),
      earlier.size > 0 && change(row[key], earlier.get(row.name)?.[key], key !== "rate"),
    ],
  });
  return table(now.groups, [
    {
      title: "Name",
      cell: (row) =>
        h(
          "a",
          { href: service ? link("trace", search(row)) : link("services", { id: row.name }) },
          service ? row.name : swatch(row.name),
        ),
    },
    column("Spans / min", "rate", compact),
    column("Errors", "errorRate", percent),
    ...PERCENTILES.map((p) => column(`p${p}`, `p${p}`, duration)),
    {
      title: "Open in",
      cell: (row) =>
        h(
          "span",
          "links",
          h("a", { href: link("explore", search(row)) }, "Explore"),
          h("a", { href: link("compare", search(row)) }, "Compare"),
        ),
    },
  ]);
}

/** @param {number} value @param {number | undefined} earlier @param {boolean} lowerIsBetter */
function change(value, earlier, lowerIsBetter) {
  const ratio = value / (earlier ?? 0);
  if (Number.isNaN(ratio) || Math.abs(ratio - 1) < 0.005) return h("small");
  const tone = lowerIsBetter && ratio > 1.5 ? "bad" : lowerIsBetter && ratio < 0.67 ? "good" : "muted";
  if (ratio >= 2) return h("small", tone, ratio === Infinity ? "new" : `${compact(Number(ratio.toFixed(1)))}×`);
  return h("small", tone, `${ratio < 1 ? "−" : "+"}${Math.round(Math.abs(ratio - 1) * 100)}%`);
}
