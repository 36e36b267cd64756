/** @file Sampling by a policy and by senders: decisions, thresholds and weights. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { keepsRule, randomId, SAMPLED, spansOf } from "./support/sampling.mjs";
import { ROOT, startServer } from "./support/server.mjs";
import { attributes, traceId } from "./support/spans.mjs";

const admin_key = crypto.randomUUID();
const server = await startServer({ admin_key });
after(() => server.kill());

const as = (tenant) => ({ "x-scope-orgid": tenant });
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at + 1));
const post = (tenant, path, body) => server.json(`/v1/${path}`, body, as(tenant));
const sample = (tenant, share, ...more) =>
  post(tenant, "policy", { rules: [{ name: "some", sample: share }, ...more] });
const rowsOf = (tenant) => post(tenant, "sql", { sql: SAMPLED });
const idsOf = (rows, name) => rows.filter(({ service }) => service === name).map(({ trace_id }) => trace_id);
const weights = (rows) => [...new Set(rows.map(({ weight }) => weight))];
const logsOf = (ids) => ids.map((trace_id) => ({ event_type: "log", event_name: "a", service_name: "log", trace_id }));
const assertNear = (count, all, share) =>
  assert(Math.abs(count - all * share) < 3 * Math.sqrt(all * share * (1 - share)), `${count} of ${all}`);

test("one trace in ten is kept whole, whatever the ids, and retries agree", async () => {
  // The second are those that a ratio sampler without thresholds keeps of a thousand.
  const kinds = { counted: traceId, chosen: (n) => randomId(n).replace(/^(.{16}).../, "$1000") };
  for (const [tenant, id] of Object.entries(kinds)) {
    await sample(tenant, 0.1);
    const ids = times(1500, id);
    const requests = spansOf(ids, "web", "1");
    for (const body of [requests, spansOf(ids, "cart", "2<1", { traceState: "ot=th:0" }), requests])
      await post(tenant, "traces", body);
    await post(tenant, "native", logsOf(ids));
    const rows = await rowsOf(tenant);
    const kept = idsOf(rows, "web");
    assertNear(kept.length, ids.length, 0.1);
    assert.deepEqual([idsOf(rows, "cart"), idsOf(rows, "log"), weights(rows)], [kept, kept, [10]]);
    assert(rows.every(keepsRule));
    const { groups } = await post(tenant, "services");
    assert.equal(Math.round(groups.find(({ name }) => name === "web").requests), 10 * kept.length);
    const others = ["track", "cdc"].map((event_type) => ({ event_type, event_name: "not sampled" }));
    await post(tenant, "native", others);
    const [usage] = (await post(tenant, "usage?by=tenant")).rows;
    assert.deepEqual(
      [usage.received_events - usage.dropped_events, usage.stored_events],
      times(2, () => rows.length + 2),
    );
  }
});

test("after an SDK's threshold, exactly the spans with enough randomness are kept", async () => {
  await sample("sdk", 0.25);
  const halfOf = (ids) => ids.filter((id) => id.slice(-14) >= "8");
  const ids = halfOf(times(2000, randomId));
  await post("sdk", "traces", spansOf(ids, "id", "1", { traceState: "a=b,ot=th:8" }));
  const explicit = (id, at) => spansOf([traceId(at + 1)], "rv", "1", { traceState: `ot=rv:${id.slice(-14)};th:8` });
  await post("sdk", "traces", { resourceSpans: ids.flatMap((id, at) => explicit(id, at).resourceSpans) });
  const rows = await rowsOf("sdk");
  const expected = ids.filter((id) => id.slice(-14) >= "e");
  const statesOf = (name) => rows.filter(({ service }) => service === name).map(({ state }) => state);
  assert.deepEqual(idsOf(rows, "id"), expected.toSorted());
  assert.deepEqual(new Set(statesOf("id")), new Set(["ot=th:e,a=b"]));
  assert.deepEqual(
    statesOf("rv"),
    expected.map((id) => `ot=th:e;rv:${id.slice(-14)}`),
  );
  assert.deepEqual(weights(rows), [8]);
});

test("spans that Sentry's SDK has sampled keep the rule, and stay with their log lines", async () => {
  const ids = times(800, randomId);
  const start_timestamp = Date.now() / 1000 - 60;
  const items = ids.map((trace_id) => ({ trace_id, span_id: "1".repeat(16), name: "a", start_timestamp }));
  const parts = [{ trace: { sample_rate: "0.5" } }, { type: "span" }, { items }];
  await sample("sentry-sampled", 0.25);
  for (const [tenant, weight] of Object.entries({ sentry: 2, "sentry-sampled": 8 })) {
    const headers = { authorization: `Bearer ${admin_key}`, ...as(tenant) };
    const body = parts.map((part) => JSON.stringify(part)).join("\n");
    assert((await fetch(`${server.http}/api/1/envelope/`, { method: "POST", headers, body })).ok);
    const spans = await rowsOf(tenant);
    assert.deepEqual([weights(spans), spans.every(keepsRule)], [[weight], true]);
    await post(tenant, "native", logsOf(ids));
    assert.deepEqual(
      idsOf(await rowsOf(tenant), "log"),
      spans.map(({ trace_id }) => trace_id),
    );
  }
});

test("a threshold above the span's randomness is removed, however it is written", async () => {
  const states = [
    "ot=th:ffff;rv:00000000000001",
    "ot=th:ffff",
    "ot=th:FFFF;rv:f",
    "a=b, ot=th:ffff;th:ffff,ot=th:ffff",
    `ot=th:ffff;rv:${"f".repeat(15)}`,
  ];
  for (const [at, traceState] of states.entries()) {
    const [tenant, ids] = [`caller${at}`, times(100, randomId)];
    await post(tenant, "traces", spansOf(ids.slice(0, 50), "web", "1", { status: { code: 2 } }));
    await post(tenant, "traces", spansOf(ids.slice(50, 99), "web", "1"));
    const { partialSuccess } = await post(tenant, "traces", spansOf(ids.slice(99), "web", "1", { traceState }));
    const [{ requests, errors }] = (await post(tenant, "services")).groups;
    assert.deepEqual([requests, errors], [100, 50], traceState);
    assert.match(partialSuccess.errorMessage, /thresholds above the span's randomness/);
  }
});

test("a rule that removes the trace state leaves a caller no influence on the weight", async () => {
  await sample("public", 0.5, { name: "states", remove: "data.trace_state" });
  const traceState = `ot=th:ffff;rv:${"f".repeat(14)}`;
  await post("public", "traces", spansOf(times(20, randomId), "web", "1", { traceState }));
  const rows = await rowsOf("public");
  assert.deepEqual([weights(rows), rows.every(keepsRule)], [[2], true]);
});

test("the manual's rule for health checks leaves their children, and the manual says so", async () => {
  const manual = readFileSync(join(ROOT, "docs/operate/policies.md"), "utf8");
  const [, where, share] = /name: health checks, where: "(.*)", sample: ([\d.]+)/.exec(manual);
  await post("health", "policy", { rules: [{ name: "health checks", where, sample: Number(share) }] });
  const ids = times(500, randomId);
  await post("health", "traces", spansOf(ids, "web", "1", { attributes: attributes({ "http.route": "/healthz" }) }));
  await post("health", "traces", spansOf(ids, "database", "2<1"));
  const rows = await rowsOf("health");
  assertNear(idsOf(rows, "web").length, ids.length, Number(share));
  assert.equal(idsOf(rows, "database").length, ids.length);
  assert.match(manual, /`health checks` above therefore leaves orphaned spans/);
});
