/** @file The service map. */
import { flow } from "../../charts/flow.js";
import { json } from "../../lib/api.js";
import { term } from "../../lib/conditions.js";
import { colorOf, duration, GREY, percent, plural } from "../../lib/format.js";
import { link, param } from "../../lib/url.js";
import { heading, muted } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

const FAILING_RATE = 0.01;

/** @param {Row[]} services @param {URLSearchParams} query @param {AbortSignal} signal */
export async function serviceMap(services, query, signal) {
  /** @type {{ edges: Row[], edges_omitted: number, share: number }} */
  const { edges, edges_omitted, share } = await json(`services/map?${query}`, { signal });
  const byName = Map.groupBy(services, ({ name }) => name);
  const databases = new Set(edges.filter(({ via }) => via === "database").map(({ to }) => to));
  const connected = edges.flatMap(({ from, to, via }) => (via === "database" ? [from] : [from, to]));
  const nodes = [
    ...[...new Set([...byName.keys(), ...connected])].map((name) => serviceNode(name, byName.get(name) ?? [])),
    ...[...databases].map((name) => ({
      id: `database:${name}`,
      name,
      color: GREY,
      href: link("trace", { q: term("db_system", name), sort: "slowest" }),
      failing: false,
      detail: "database",
    })),
  ];
  const arrows = edges.map(({ from, to, via, calls, errors }) => ({
    from: `service:${from}`,
    to: `${via === "database" ? via : "service"}:${to}`,
    weight: calls,
    failing: errors / calls >= FAILING_RATE,
    label: `${from} → ${to}: ${plural(calls, via === "message" ? via : "call")}, ${plural(errors, "error")}`,
  }));
  return [
    heading(
      "Service map",
      share < 1 && muted(`From ${percent(share)} of the traces`),
      edges_omitted > 0 && muted(`The busiest ${edges.length} connections`),
    ),
    flow("Service map", nodes, arrows),
  ];
}

/** @param {string} name @param {Row[]} rows one for each namespace and environment */
function serviceNode(name, rows) {
  const sum = (/** @type {string} */ key) => rows.reduce((total, row) => total + row[key], 0);
  const errorRate = sum("errors") / sum("requests");
  const usual = rows.length === 1 && rows[0].p95_ms !== null;
  const detail = usual ? `p95 ${duration(rows[0].p95_ms)}` : plural(sum("requests"), "request");
  return {
    id: `service:${name}`,
    name,
    color: colorOf(name),
    href: link("services", { id: name, environment: param("environment") }),
    failing: errorRate >= FAILING_RATE,
    detail: errorRate > 0 ? `${percent(errorRate)} errors` : detail,
  };
}
