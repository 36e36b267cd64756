/** @file Asks for the figures of one service in every way that the product has. */
import assert from "node:assert/strict";

/** @import { Row } from "../../../console/lib/api.js" */
/** @import { Server } from "./server.mjs" */

/** The results of some panels. @param {Server} server @param {object[]} panels @param {object} more @returns {Promise<Row[]>} */
export async function runPanels(server, panels, more = { since: "1h" }) {
  const lines = (await (await server.request("/v1/panels", { panels, ...more })).text()).trim().split("\n");
  const results = lines.map((line) => JSON.parse(line)).sort((a, b) => a.index - b.index);
  return results.map(({ data, error }) => data ?? assert.fail(error));
}

/** The lines of a tool's result that are JSON. @param {Server} server @param {string} name @param {object} input @returns {Promise<Row[]>} */
export async function callTool(server, name, input) {
  const call = { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name, arguments: input } };
  const { result } = await server.json("/mcp", call, { accept: "application/json, text/event-stream" });
  const lines = result.content[0].text.split("\n");
  assert(!result.isError, lines[0]);
  return lines.flatMap((/** @type {string} */ line) => (line[0] === "{" ? JSON.parse(line) : []));
}

/** The alerts that a rule would have had. @param {Server} server @param {object} rule @returns {Promise<Row>} */
export async function preview(server, rule, range = "since=1h", interval = "1m") {
  const { rules } = await server.json(`/v1/rules/test?${range}`, {
    groups: [{ name: "g", interval, rules: [{ alert: "A", ...rule }] }],
  });
  assert.equal(rules[0].error, "");
  return rules[0];
}

/** Requests, error rate and p95 of the past hour, by their source. PromQL's percentiles come from buckets. @param {Server} server @param {string} service */
export async function everyWay(server, service) {
  const [search, measures] = [`service:${service}`, ["requests", "error_rate", "latency_p95"]];
  const of = (/** @type {Row[]} */ groups) =>
    groups.flatMap((row) => (row.name === service ? [row.requests, row.error_rate, row.p95_ms] : []));
  const numbers = async (/** @type {object[]} */ panels, variables = {}) =>
    (
      await runPanels(
        server,
        panels.map((panel) => ({ ...panel, display: "number" })),
        { since: "1h", variables },
      )
    ).map(({ series }) => series[0].points[0][1]);
  const [perMinute, ...others] = await numbers((await server.json("/v1/dashboards/services")).panels.slice(0, 3), {
    service,
  });
  // Rules run at whole seconds, and see an event from its arrival.
  await new Promise((resolve) => setTimeout(resolve, 2000));
  const tested = measures.map((measure) =>
    preview(server, { measure, search, window: "1h", above: 0 }, "since=1s", "1s"),
  );
  const increase = (/** @type {string} */ more) =>
    `sum(increase(traces_service_requests_total{service="${service}"${more}}[1h]))`;
  const promql = [increase(""), `${increase(',status_code="STATUS_CODE_ERROR"')} / ${increase("")}`];
  const [row] = await server.sql(`SELECT sum(sample_weight) AS requests, sum(sample_weight * is_error::INT) AS errors
    FROM events WHERE is_request AND service_name = '${service}'`);
  const all = {
    view: of((await server.json("/v1/services")).groups),
    panel: await numbers(measures.map((measure) => ({ query: { measure, search } }))),
    dashboard: [perMinute * 60, ...others],
    rule: (await Promise.all(tested)).map(({ alerts }) => alerts[0].value),
    mcp: of(await callTool(server, "services", {})),
    promql: await numbers(promql.map((text) => ({ query: { promql: text } }))),
    sql: [row.requests, row.errors / row.requests],
  };
  return Object.entries(all).map(([source, values]) => ({
    source,
    values: values.map((value) => Number(value.toFixed(3))),
  }));
}
