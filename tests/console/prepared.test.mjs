/** @file The summaries that the console requests have their states before the first visit. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { startBrowser, visit } from "./support/browser.mjs";
import { DEADLINE_MS, eventually, killServers, startCluster, startServer, temporaryFolder } from "./support/server.mjs";

/** @import { Server } from "./support/server.mjs" */
/** @typedef {{ path: string, body?: any }} Request */

const HOUR = 3_600_000;
const START = Math.floor(Date.now() / HOUR - 4) * HOUR;
const SLICE_ROWS = 256;
const FILES = { flush_interval: "1s", "lake.partition_max": "hour", "lake.slice_rows": SLICE_ROWS };
const AHEAD = { ...FILES, "lake.compaction": "false", "lake.prepared_events": 100, "lake.state_interval": "1h" };
const VIEWS = ["overview", "explore", "explore:activity", "logs", "services", "errors", "compare", "analytics"];
const iso = (/** @type {number} */ time) => new Date(time).toISOString();
after(killServers);

/** Spans, lines, page views and web vitals over two hours, of which twenty fail. @param {number} count of each */
const events = (count) =>
  Array.from({ length: count }, (_, n) => {
    const common = {
      timestamp: iso(START + (n * 2 * HOUR) / count),
      service_name: `service-${n % 3}`,
      resource_ns: n % 4 === 0 ? "test" : "live",
      trace_id: `${(n * 7919) % 100_003}`.padStart(32, "a"),
    };
    const error = n % (count / 20) === 0 && { error_type: "LockError", error_message: `row ${n} is locked` };
    return [
      { ...common, ...error, event_type: "trace", event_name: `GET /${n % 5}`, duration_ms: 1 + (n % 90) },
      { ...common, event_type: "trace", event_name: "SELECT", db_system: "postgresql", duration_ms: n % 7 },
      { ...common, ...error, event_type: "log", event_name: "line", log_level: "info", log_message: `read ${n}` },
      { ...common, event_type: "page", event_name: "Home" },
      { ...common, event_type: "vital", event_name: "LCP", vital_name: "LCP", vital_value: n },
    ];
  }).flat();

/** The values of a metric on these nodes. @param {Server[]} nodes @param {string} name */
const metric = (nodes, name) =>
  Promise.all(
    nodes.map(async (node) => {
      const text = await (await node.request("/metrics")).text();
      return Number(new RegExp(`^watershed_${name} (.+)`, "m").exec(text)?.[1] ?? 0);
    }),
  );

/** @param {Server[]} nodes */
const decoded = async (nodes) => (await metric(nodes, "query_rows_decoded_total")).reduce((sum, one) => sum + one);

/** Stores events in settled files, and waits for the work ahead. @param {Server[]} nodes @param {object[]} all */
async function prepare(nodes, all) {
  // An hour needs two files to be merged, and a merge makes at most six slices of each.
  const size = Math.min(all.length / 4, 3000);
  for (let first = 0; first < all.length; first += size) {
    await nodes[0].send(all.slice(first, first + size));
    await eventually(async () => {
      const { shards } = await nodes[0].json("/v1/status");
      for (const { archived_seq, tail_seq } of shards) assert.equal(archived_seq, tail_seq);
    });
  }
  await nodes[0].cli("lake", "maintain");
  const now = Date.now() / 1000;
  // Maintenance ends with a round of the node's work ahead.
  for (const node of nodes) await node.cli("lake", "maintain");
  const preparedAt = async () => Math.min(...(await metric(nodes, "views_prepared_timestamp_seconds")));
  await eventually(async () => assert((await preparedAt()) > now), 3 * DEADLINE_MS);
}

/** A node that was restarted after its work ahead, and does no more. @param {object[]} all */
async function restarted(all) {
  const data_dir = temporaryFolder();
  const first = await startServer({ ...AHEAD, data_dir });
  await prepare([first], all);
  await first.stop();
  return startServer({ ...FILES, data_dir, "lake.state_interval": "1h" });
}

/** A response, and the rows that were decoded for it. @param {Server[]} nodes @param {Request} request */
async function measure(nodes, { path, body }) {
  const before = await decoded(nodes);
  const response = await nodes[0].json(path, body);
  const result = Array.isArray(response) ? response.map((row) => JSON.stringify(row)).sort() : response;
  return { result, rows: (await decoded(nodes)) - before };
}

// The console visits a node of its own, because a visit computes states too.
const plain = await startServer();
await plain.send(events(600));
const { page, close } = await startBrowser();
/** @type {Request[]} */
const sent = [];
page.on("request", (request) => {
  const { pathname, search } = new URL(request.url());
  const body = request.postDataJSON() ?? undefined;
  const isReport =
    /^\/v1\/(facets|histogram|services|services\/calls|errors|web-vitals)$/.test(pathname) &&
    !search.includes("persons=true");
  if (isReport || /count\(\*\)/.test(body?.sql)) sent.push({ path: pathname + search, body });
});

/** The summaries that the views request. @param {Record<string, string>} range */
async function requestsOf(range) {
  const all = [];
  for (const [view, show = ""] of VIEWS.map((name) => name.split(":"))) {
    await visit(page, plain, view, { ...range, show });
    assert(sent.length > 0, view);
    all.push(...sent.splice(0));
  }
  return all;
}

const JAEGER = ["services", "services/service-1/operations", "operations?service=service-2"];
const ofDay = [...(await requestsOf({ last: "1d" })), ...JAEGER.map((path) => ({ path: `/jaeger/api/${path}` }))];
const ofOthers = [...(await requestsOf({ last: "6h" })), ...(await requestsOf({ last: "14d" }))];
const ofCut = await requestsOf({ from: iso(START + 0.37 * HOUR), to: iso(START + 24.37 * HOUR) });
await visit(page, plain, "services", { last: "1d", id: "service-1", environment: "test" });
await visit(page, plain, "vitals", { last: "1d" });
ofDay.push(...sent.splice(0));
const ofEnvironment = await requestsOf({ last: "1d", environment: "test" });
await visit(page, plain, "vitals", { last: "1d", environment: "test" });
await visit(page, plain, "services", { last: "1d", db: "postgresql", environment: "test" });
for (const name of ["services", "web-vitals"]) await visit(page, plain, "dashboards", { name, last: "1d" });
ofEnvironment.push(...sent.splice(0));
assert.match(JSON.stringify(ofEnvironment), /errors\?.*database=postgresql.*"fields":\["http_route"\]/);
assert.match(JSON.stringify(ofDay), /service=service-1.*http_route/);
await close();

/** @param {Server[]} nodes @param {Request[]} requests */
async function assertPrepared(nodes, requests) {
  for (const request of requests) {
    const [expected, { result, rows }] = await Promise.all([measure([plain], request), measure(nodes, request)]);
    assert.equal(rows, 0, `crates/reports/src/summaries.rs lacks ${JSON.stringify(request)}`);
    assert.deepEqual(result, expected.result);
  }
}

const small = await restarted(events(600));

test("the first visit after a restart decodes no settled file, for each usual range", async () => {
  await assertPrepared([small], [...ofDay, ...ofOthers]);
});

test("so does one with an environment", async () => {
  await assertPrepared([small], ofEnvironment);
});

test("so do the charts and tables of the dashboards Services and Web vitals", async () => {
  const to = iso(START + 5 * HOUR);
  for (const name of ["services", "web-vitals"]) {
    const all = (await small.json(`/v1/dashboards/${name}`)).panels.filter(({ display }) => display !== "events");
    for (const [hours, search, service] of [
      [6, "", ""],
      [24, " env:test", "service-1"],
      [14 * 24, " env:live", ""],
    ]) {
      const panels = all.map((one) => ({ ...one, query: { ...one.query, search: one.query.search + search } }));
      const body = { panels, variables: { service, page: "" }, from: iso(Date.parse(to) - hours * HOUR - 1), to };
      const read = async (node, more = "") => {
        const own = panels.map((one) => ({ ...one, query: { ...one.query, search: one.query.search + more } }));
        const lines = (await (await node.request("/v1/panels", { ...body, panels: own })).text()).trim().split("\n");
        const results = lines.map((line) => JSON.parse(line)).sort((a, b) => a.index - b.index);
        return results.map(
          ({ data, error }) =>
            error ?? data.series.map(({ labels, points }) => JSON.stringify([labels, points.toSorted()])).sort(),
        );
      };
      const before = await decoded([small]);
      const found = await read(small);
      assert.equal((await decoded([small])) - before, 0, `${name}, ${hours} hours`);
      assert.deepEqual(found, await read(plain, " id:*"));
      assert(found.every(Array.isArray) && found[0].length > 0, JSON.stringify(found));
    }
  }
});

test("shared steps add up to those of a request", async () => {
  // It cuts another slice than the next test, which needs a first visit.
  const range = { from: START + 1.37 * HOUR, to: START + 300 * HOUR };
  // A search, and a longer range, are counted in their own steps.
  const path = `/v1/services?from=${iso(range.from)}&to=${iso(range.to)}`;
  assert.deepEqual(await small.json(path), await small.json(`${path}&q=duration_ms:*`));
  const counts = (/** @type {number} */ to) =>
    small.json(`/v1/histogram?by=level&bucket_ms=${HOUR}&from=${iso(range.from)}&to=${iso(to)}`);
  assert.deepEqual(await counts(range.to), await counts(range.to + 300 * HOUR));
});

test("a range that cuts files decodes at most twice the rows with ten times the events", async () => {
  const large = await restarted(events(6000));
  let total = 0;
  for (const request of ofCut) {
    const [few, many] = await Promise.all([measure([small], request), measure([large], request)]);
    assert(many.rows <= 2 * few.rows, `${few.rows} and ${many.rows} rows for ${JSON.stringify(request)}`);
    total += few.rows;
  }
  assert(total > 0);
  await large.kill();
});

test("three nodes prepare each file once, and any of them answers from these states", async () => {
  const [nodes, alone] = await Promise.all([startCluster(AHEAD), startServer(AHEAD)]);
  await Promise.all([nodes, [alone]].map((some) => prepare(some, events(600))));
  assert.equal(await decoded(nodes), await decoded([alone]));
  for (const order of [nodes, nodes.toReversed()]) await assertPrepared(order, ofDay);
});

test("a small tenant causes no work ahead", async () => {
  const node = await startServer({ ...FILES, "lake.state_interval": "1s" });
  await prepare([node], events(600));
  assert.equal(await decoded([node]), 0);
});

test("the functions behind errors refuse what is not theirs", async () => {
  const packed = "_error_reports('', '', NULL, NULL, NULL, 0, NULL, ['short'])";
  for (const values of ["X'ffffffffffffffff00', '{}'", `${packed}, '{}'`, `${packed}, '['`]) {
    const response = await plain.request("/v1/sql", { sql: `SELECT _occurrences(${values})` });
    assert.equal(response.status, 400, await response.text());
  }
});
