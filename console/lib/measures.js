/** @file The names and units of the measures that the server computes for panels and rules. */

/** @type {Record<string, { title: string, unit: string }>} */
export const MEASURES = {
  error_rate: { title: "Error rate", unit: "ratio" },
  latency_p95: { title: "Latency, p95", unit: "ms" },
  latency_p50: { title: "Latency, median", unit: "ms" },
  latency_p99: { title: "Latency, p99", unit: "ms" },
  duration_p95: { title: "Duration of any spans, p95", unit: "ms" },
  duration_p50: { title: "Duration of any spans, median", unit: "ms" },
  duration_p99: { title: "Duration of any spans, p99", unit: "ms" },
  request_rate: { title: "Request rate", unit: "/min" },
  requests: { title: "Requests", unit: "" },
  failed_requests: { title: "Failed requests", unit: "" },
  exceptions: { title: "Exceptions", unit: "" },
  lcp: { title: "LCP, p75", unit: "ms" },
  inp: { title: "INP, p75", unit: "ms" },
  cls: { title: "CLS, p75", unit: "" },
  fcp: { title: "FCP, p75", unit: "ms" },
  ttfb: { title: "TTFB, p75", unit: "ms" },
};

export const MEASURE_TITLES = Object.fromEntries(Object.entries(MEASURES).map(([name, { title }]) => [name, title]));
