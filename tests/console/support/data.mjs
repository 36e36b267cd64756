/** @file Generated events. */

/** Log events named `PREFIX-0`, `PREFIX-1` … @param {string} prefix @param {number} length @param {object} columns */
export const logs = (prefix, length, columns = {}) =>
  Array.from({ length }, (_, index) => ({
    id: `${prefix}-${index}`,
    event_type: "log",
    event_name: `${prefix}-${index}`,
    ...columns,
  }));

export const LARGE_TRACE = "5ca1ab1e".repeat(4);

/** A chain of 1,000 nested spans, each with an equal share of the other spans as children. @param {number} length */
export function largeTrace(length) {
  const depth = 1000;
  const start = Date.now() - 60_000;
  const spanId = (/** @type {number} */ index) => (index + 1).toString(16).padStart(16, "0");
  return Array.from({ length }, (_, index) => ({
    event_type: "trace",
    event_name: `step ${index}`,
    service_name: `service-${index % 7}`,
    trace_id: LARGE_TRACE,
    span_id: spanId(index),
    parent_id: index === 0 ? undefined : spanId(index < depth ? index - 1 : index % depth),
    timestamp: new Date(start + (index < depth ? index : depth + (10_000 * index) / length)).toISOString(),
    duration_ms: index < depth ? 13_000 - 2 * index : 20,
    outcome: index === length - 1 ? "error" : "success",
  }));
}

/** A seeded generator of integers below a bound. @param {number} seed */
export function seeded(seed) {
  let state = seed;
  return (/** @type {number} */ bound) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % bound;
  };
}
