/** @file The tabs of Explore. A URL without `show` has all events. */

import { ACTIVITY_SQL } from "../../lib/conditions.js";
import { inEnvironment } from "../../lib/environment.js";
import { allOf, searchSql } from "../../lib/search.js";
import { param } from "../../lib/url.js";

/** @type {Record<string, { label: string, where?: string, search?: string, note?: string }>} */
export const KINDS = {
  activity: {
    label: "Activity",
    where: ACTIVITY_SQL,
    search: "-event_type:metric -event_type:replay",
    note: "Without metric points and replay fragments",
  },
  logs: { label: "Logs", where: "is_log", search: "is_log:true" },
  spans: { label: "Spans", where: "event_type = 'trace'", search: "event_type:trace" },
  product: { label: "Product", where: "is_product_event", search: "is_product_event:true" },
  browser: { label: "Browser", where: "event_type IN ('snippet', 'vital')", search: "event_type:(snippet OR vital)" },
  database: { label: "Database", where: "event_type = 'cdc'", search: "event_type:cdc" },
  metrics: { label: "Metrics", where: "event_type = 'metric'", search: "event_type:metric" },
  "": { label: "All" },
};

export function currentKind() {
  if (Object.hasOwn(KINDS, param("show"))) return KINDS[param("show")];
  throw new Error(`show is "${param("show")}", not one of ${Object.keys(KINDS).filter(Boolean).join(", ")}.`);
}

/** The condition of the tab and the search. */
export const conditionSql = (search = param("q")) =>
  [currentKind().where, searchSql(inEnvironment(search))].filter(Boolean).join(" AND ");

/** The histogram of the tab and the search. */
export function histogramPanel() {
  const { label, search } = KINDS[param("show")] ?? {};
  return {
    title: param("q") || (search ? label : "Events"),
    query: { search: allOf(search, param("q")), by: ["outcome"] },
    display: "bars",
  };
}
