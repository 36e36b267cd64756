/** @file The service map, computed from spans whose parent is in another service, and from database calls. */
import { flow } from "../../charts/flow.js";
import { sql } from "../../lib/api.js";
import { colorOf, duration, GREY, percent, plural } from "../../lib/format.js";
import { term } from "../../lib/search.js";
import { rangeSql } from "../../lib/time.js";
import { link } from "../../lib/url.js";
import { heading, muted } from "../../ui/parts.js";

/** Above this, whole traces are sampled by the end of their id, which bounds the memory of the join. */
const SPANS_MAX = 100_000;
const EDGES_MAX = 500;
const FAILING_RATE = 0.01;

/** @param {import("../../lib/api.js").Row[]} services @param {import("../../lib/time.js").Range} range @param {AbortSignal} signal */
export async function serviceMap(services, range, signal) {
  const share = SPANS_MAX / services.reduce((sum, { spans }) => sum + spans, 0);
  const sampled =
    share < 1
      ? `right(trace_id, 4) <= '${Math.floor(share * 0xffff)
          .toString(16)
          .padStart(4, "0")}'`
      : "true";
  const calls = await sql(
    `WITH spans AS (
      SELECT trace_id, span_id, parent_id, service_name, db_system, outcome FROM events
      WHERE event_type = 'trace' AND ${rangeSql(range)} AND ${sampled})
    SELECT caller, callee, kind, count(*) AS calls, count(*) FILTER (WHERE outcome = 'error') AS errors FROM (
      SELECT parent.service_name AS caller, child.service_name AS callee, 'service' AS kind, child.outcome
      FROM spans parent JOIN spans child ON child.trace_id = parent.trace_id AND child.parent_id = parent.span_id
      WHERE parent.service_name <> child.service_name
      UNION ALL SELECT service_name, db_system, 'database', outcome FROM spans WHERE db_system IS NOT NULL)
    GROUP BY 1, 2, 3 ORDER BY calls DESC, 1, 2 LIMIT ${EDGES_MAX}`,
    signal,
  );
  const nodes = services.map(({ name, p95, errorRate }) => ({
    id: `service:${name}`,
    name,
    color: colorOf(name),
    href: link("services", { id: name }),
    failing: errorRate >= FAILING_RATE,
    detail: errorRate > 0 ? `${percent(errorRate)} errors` : `p95 ${duration(p95)}`,
  }));
  for (const name of new Set(calls.filter(({ kind }) => kind === "database").map(({ callee }) => callee))) {
    nodes.push({
      id: `database:${name}`,
      name,
      color: GREY,
      href: link("explore", { q: term("db_system", name) }),
      failing: false,
      detail: "database",
    });
  }
  const ids = new Set(nodes.map(({ id }) => id));
  const edges = calls
    .map((row) => ({
      from: `service:${row.caller}`,
      to: `${row.kind}:${row.callee}`,
      weight: row.calls,
      failing: row.errors / row.calls >= FAILING_RATE,
      label: `${row.caller} → ${row.callee}: ${plural(row.calls, "call")}, ${plural(row.errors, "error")}`,
    }))
    .filter(({ from, to }) => ids.has(from) && ids.has(to));
  return [
    heading(
      "Service map",
      share < 1 && muted(`From ${percent(share)} of the traces`),
      calls.length === EDGES_MAX && muted(`The busiest ${EDGES_MAX} connections`),
    ),
    flow("Service map", nodes, edges),
  ];
}
