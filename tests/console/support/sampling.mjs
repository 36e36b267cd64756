/** @file Traces for the tests of sampling, and OpenTelemetry's rule for thresholds. */
import { createHash } from "node:crypto";
import { SERVER, span } from "./spans.mjs";

/** A trace id whose bits are all random. @param {number} number */
export const randomId = (number) => createHash("sha256").update(`${number}`).digest("hex").slice(0, 32);

/** The request with one span for each trace. @param {string[]} ids @param {string} service @param {string} own `id` or `id<parent` @param {object} more */
export const spansOf = (ids, service, own, more = {}) => ({
  resourceSpans: ids.map((traceId) => span(0, service, own, SERVER, 0, 40, { traceId, ...more })),
});

/** Whether a stored span's randomness is at least its threshold. @param {Record<string, string>} row */
export function keepsRule({ trace_id, state }) {
  const threshold = /[=;]th:([0-9a-f]{1,14})\b/.exec(state)?.[1].padEnd(14, "0");
  return threshold !== undefined && (/[=;]rv:([0-9a-f]{14})\b/.exec(state)?.[1] ?? trace_id.slice(-14)) >= threshold;
}

export const SAMPLED = `SELECT trace_id, service_name AS service, json_get(data, 'trace_state') AS state,
  round(sample_weight, 6) AS weight FROM events ORDER BY 1, 2`;
