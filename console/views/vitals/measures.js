/** @file The five web vitals: their thresholds, and the 75th percentile of their final values. */
import { quote, sql } from "../../lib/api.js";
import { duration } from "../../lib/format.js";
import { allOf, searchSql } from "../../lib/search.js";
import { rangeSql } from "../../lib/time.js";

/** @typedef {{ key?: any, name: string, p75: number, samples: number, good: number, poor: number }} Measure */

/** A value is good up to `good`, and poor above `poor`. @type {Record<string, { title: string, good: number, poor: number }>} */
export const METRICS = {
  LCP: { title: "Largest contentful paint", good: 2500, poor: 4000 },
  INP: { title: "Interaction to next paint", good: 200, poor: 500 },
  CLS: { title: "Cumulative layout shift", good: 0.1, poor: 0.25 },
  FCP: { title: "First contentful paint", good: 1800, poor: 3000 },
  TTFB: { title: "Time to first byte", good: 800, poor: 1800 },
};

/** Labels by the class that colours them. */
export const RATINGS = { good: "Good", warn: "Needs improvement", bad: "Poor" };

/** @param {Measure} measure */
export const rate = ({ name, p75 }) => (p75 > METRICS[name].poor ? "bad" : p75 > METRICS[name].good ? "warn" : "good");

/** @param {string} name @param {number} value */
export const format = (name, value) => (name === "CLS" ? `${Number(value.toFixed(3))}` : duration(value));

/** @param {"good" | "poor"} limit */
const limitSql = (limit) =>
  `CASE name ${Object.entries(METRICS)
    .map(([name, metric]) => `WHEN '${name}' THEN ${metric[limit]}`)
    .join(" ")} END`;

/**
 * Measures each metric for the values of `key` with the most samples. Final values are those of docs/browser.md. The
 * search applies to them, and not to the reports that they replaced.
 * @param {string} key SQL @param {{ range: import("../../lib/time.js").Range, query: string, limit: number }} selection
 * @param {AbortSignal} signal
 */
export async function measure(key, { range, query, limit }, signal) {
  const rows = await sql(
    `WITH reports AS (
      SELECT ${key} AS key, vital_name AS name, vital_value AS value, ${searchSql(query)} AS is_match,
        row_number() OVER (PARTITION BY vital_name, coalesce(span_id, id) ORDER BY timestamp DESC, vital_value DESC) AS age
      FROM events WHERE event_type = 'vital' AND vital_name IN (${Object.keys(METRICS).map(quote)})
        AND vital_value IS NOT NULL AND ${rangeSql(range)}),
    measures AS (
      SELECT key, name, percentile_cont(value, 0.75) AS p75, count(*) AS samples,
        count(*) FILTER (WHERE value <= ${limitSql("good")}) AS good, count(*) FILTER (WHERE value > ${limitSql("poor")}) AS poor
      FROM reports WHERE age = 1 AND is_match GROUP BY 1, 2)
    SELECT *, sum(samples) OVER (PARTITION BY key) AS total FROM measures
    ORDER BY total DESC, key LIMIT ${(limit + 1) * Object.keys(METRICS).length}`,
    signal,
  );
  const groups = [...Map.groupBy(/** @type {Measure[]} */ (rows), (row) => row.key)];
  return { groups: groups.slice(0, limit), isCut: groups.length > limit };
}

/** The same percentile over time, for one metric. @param {string} name @param {string} query */
export function panelOf(name, query) {
  const sql = `SELECT date_bin($step, timestamp) AS time, percentile_cont(vital_value, 0.75) AS p75
FROM (SELECT timestamp, vital_value, ${searchSql(query)} AS is_match,
    row_number() OVER (PARTITION BY coalesce(span_id, id) ORDER BY timestamp DESC, vital_value DESC) AS age
  FROM events WHERE event_type = 'vital' AND vital_name = ${quote(name)} AND vital_value IS NOT NULL)
WHERE age = 1 AND is_match GROUP BY 1`;
  return {
    title: `${METRICS[name].title}, p75`,
    query: { sql, search: allOf(`vital_name:${name}`, query) },
    display: "lines",
    unit: name === "CLS" ? "" : "ms",
  };
}
