/** @file The service map. */
import { flow } from "../../charts/flow.js";
import { json } from "../../lib/api.js";
import { term } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { colorOf, duration, GREY, percent, plural } from "../../lib/format.js";
import { link, param } from "../../lib/url.js";
import { heading, muted } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

const FAILING_RATE = 0.01;

/** @param {Row[]} services @param {URLSearchParams} query @param {AbortSignal} signal */
export async function serviceMap(services, query, signal) {
  /** @type {{ edges: Row[], edges_omitted: number, share: number }} */
  const { edges, edges_omitted, share } = await json(
    `services/map?${query}${param("map") === "exact" ? "&exact=true" : ""}`,
    { signal },
  );
  const byName = Map.groupBy(services, ({ name }) => name);
  const isOutside = (/** @type {Row} */ { via }) => via === "database" || via === "host";
  const idOf = (/** @type {Row} */ edge) => `${isOutside(edge) ? edge.via : "service"}:${edge.to}`;
  const connected = edges.flatMap((edge) => (isOutside(edge) ? [edge.from] : [edge.from, edge.to]));
  const nodes = [
    ...[...new Set([...byName.keys(), ...connected])].map((name) => serviceNode(name, byName.get(name) ?? [])),
    ...[...Map.groupBy(edges.filter(isOutside), idOf)].map(([id, [{ to: name, via }]]) => ({
      id,
      name,
      color: GREY,
      href:
        via === "host"
          ? link("trace", { q: term("called_host", name), match: "span", sort: "slowest" })
          : link("services", { db: name }),
      failing: false,
      detail: via === "host" ? "outside host" : via,
    })),
  ];
  const arrows = edges.map(({ from, to, via, calls, errors }) => ({
    from: `service:${from}`,
    to: idOf({ via, to }),
    weight: calls,
    failing: errors / calls >= FAILING_RATE,
    label: `${from} → ${to}: ${plural(calls, via === "message" ? via : "call")}, ${plural(errors, "error")}`,
  }));
  return [
    heading(
      "Service map",
      share < 1 && muted(`Estimated from ${percent(share)} of the traces`),
      share < 1 && h("a", { href: link("services", { map: "exact" }) }, "Count all"),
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
    href: link("services", { id: name }),
    failing: errorRate >= FAILING_RATE,
    detail: errorRate > 0 ? `${percent(errorRate)} errors` : detail,
  };
}
