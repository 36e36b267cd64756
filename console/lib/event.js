/** @file The meaning of an event's columns for display. */
import { parseTime } from "./time.js";

/** @import { Row } from "./api.js" */

/** The columns that one line about an event needs. */
export const SUMMARY_COLUMNS = [
  "_shard,_seq,timestamp,event_type,event_name,service_name,duration_ms,outcome,status_code,log_level,log_message",
  "error_type,error_message,http_method,http_path,http_status,page_title,vital_value,metric_value,metric_unit",
  "db_system,db_statement,db_operation,db_row_id,db_before,db_after",
].join();
/** SQL for a text that orders events with equal times as they were sent, across shards. `/v1/search` has the same. */
export const SENT = "concat(CAST(ingested_at AS BIGINT), CASE WHEN substr(id, 34, 1) = '.' THEN substr(id, 34, 7) END)";
/** The keys of `ORDER BY` for a list of events. @param {"ASC" | "DESC"} direction */
export const orderSql = (direction) =>
  ["timestamp", SENT, "_shard", "_seq"].map((key) => `${key} ${direction}`).join(", ");
export const PAYLOADS = ["attributes", "properties", "labels", "context", "traits", "data"];

/** Colours a row that has only stored columns. A test holds it equal to the column `is_error`. @param {Row} event */
export const isError = ({ event_type: type, outcome, log_level: level, http_status: status, status_code: code }) =>
  type !== "metric" &&
  (outcome === "error" ||
    level === "error" ||
    level === "fatal" ||
    (type === "snippet" ? status >= 400 : status >= 500 && !code));

/** `KeyError: 'WINTER'`. Instrumentation also reports an HTTP status as the type, which says nothing new. @param {Row} event */
export const exceptionOf = ({ error_type, error_message }) =>
  [!/^\d+$/.test(error_type) && error_type, error_message].filter(Boolean).join(": ");

/** Identifies an event in a URL. The time lets the server skip most data. @param {Row} event */
export const refOf = (event) => `${event._shard}.${event._seq}.${Math.floor(parseTime(event.timestamp))}`;

/** Parses JSON, keeping the digits of integers that a double would round. @param {string} text */
export function parseExact(text) {
  /** @type {(key: string, value: unknown, context?: { source: string }) => unknown} */
  const revive = (_, value, context) =>
    Number.isInteger(value) && !Number.isSafeInteger(value) ? (context?.source ?? value) : value;
  return JSON.parse(text, revive);
}

/** @param {unknown} value */
export const asText = (value) => (typeof value === "string" ? value : (JSON.stringify(value) ?? ""));

/** Returns all values of a SQL row by field; payloads become paths such as `attributes.http.route`. @param {Row} event */
export function flatten(event) {
  /** @type {Map<string, unknown>} */
  const flat = new Map();
  /** @param {string} path @param {unknown} value */
  const add = (path, value) => {
    if (typeof value !== "object" || Array.isArray(value)) flat.set(path, value);
    else for (const [key, inner] of Object.entries(value ?? {})) add(`${path}.${key}`, inner);
  };
  for (const [name, value] of Object.entries(event)) add(name, PAYLOADS.includes(name) ? parsePayload(value) : value);
  return flat;
}

/** Text that is not JSON, for example because it was truncated, is returned as it is. @param {string} text */
export function parsePayload(text) {
  try {
    return /\d{16}/.test(text) ? parseExact(text) : JSON.parse(text);
  } catch {
    return text;
  }
}
