/** @file The charts of requests as panels, by the definitions in docs/services.md. */
import { term } from "../../lib/conditions.js";
import { allOf, searchSql } from "../../lib/search.js";
import { param } from "../../lib/url.js";

const FAILED = "outcome = 'error' OR coalesce(status_code, 0) = 0 AND http_status >= 500";
const THRESHOLD = `CASE WHEN data LIKE '%th:%' THEN regexp_match(json_get(data, 'trace_state'), '(?:^|, *)ot=(?:[^,]*;)?th:([0-9a-f]*)')[1] END`;
/** The share of spans that sampling dropped, from the hexadecimal digits of the threshold. */
const DROPPED = [1, 2, 3, 4, 5, 6]
  .map((at) => `strpos('123456789abcdef', substr(rpad(th, 6, '0'), ${at}, 1)) / CAST(${16 ** at} AS DOUBLE)`)
  .join("\n    + ");
/** The SQL and the unit of each figure. @type {Record<string, [string, string]>} */
const FIGURES = {
  per_minute: ["sum(weight) * 60 / date_part('epoch', $step)", ""],
  error_rate: ["sum(CASE WHEN failed THEN weight ELSE 0 END) / sum(weight)", "ratio"],
  p95_ms: ["approx_percentile_cont(duration_ms, 0.95)", "ms"],
};

/** For the service, namespace and environment in the URL. @param {string} label @param {string} figure */
export function requestPanel(label, figure) {
  const scope = { service_name: param("id"), service_namespace: param("namespace"), resource_ns: param("environment") };
  const search = allOf(
    "event_type:trace",
    ...Object.entries(scope).map(([field, value]) => value && term(field, value)),
  );
  const [value, unit] = FIGURES[figure];
  const sql = `SELECT date_bin($step, timestamp) AS time, ${value} AS ${figure}
FROM (SELECT *, 1 / (1 - CASE WHEN th IS NULL THEN 0 ELSE ${DROPPED} END) AS weight
  FROM (SELECT timestamp, duration_ms, ${FAILED} AS failed,
      ${THRESHOLD} AS th
    FROM events WHERE ${searchSql(search)} AND service_name IS NOT NULL
      AND (parent_id IS NULL OR span_kind IN ('server', 'consumer'))))
GROUP BY 1`;
  return { title: [param("id"), label].filter(Boolean).join(": "), query: { sql, search }, display: "lines", unit };
}
