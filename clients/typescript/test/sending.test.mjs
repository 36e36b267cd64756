import assert from "node:assert/strict";
import { test } from "node:test";
import { createTrackContext, DeliveryError, StreamBridge } from "watershed-client";
import { Writer } from "../dist/json.js";
import { connect, count, range, until, url } from "./support.mjs";

const log = (n, more) => ({ event_type: "log", event_name: "line", n, ...more });
const numbers = async ($) => (await $.sql("SELECT attributes.n AS n FROM events ORDER BY _seq")).map((row) => +row.n);

test("each kind of call fills its columns", async () => {
  const [trace, span] = ["a".repeat(32), "b".repeat(16)];
  const { $ } = connect({ traceparent: `00-${trace}-${span}-01`, sessionId: "s" });
  await $.track.Signup({ userId: "u1", plan: "pro", big: 2n ** 60n });
  await $.track["Cache Warmed"]({ keys: 3 });
  await $.identify("u1", { name: "Ada" }, { anonymousId: "a1" });
  await $.sendUnified(log(1));
  await $.sendEvent({ verb: "order.placed", actor: "u1", actionId: "A" });
  await $.sendAction({ id: "A", verb: "pay", status: "failed", error: new RangeError("declined"), durationMs: 7 });
  await $.flush();
  const columns = "event_name, actor_id, anonymous_id, parent_id, properties, traits, error_type, duration_ms";
  const rows = await $.sql(`SELECT ${columns} FROM events WHERE trace_id = $1 AND session_id = 's' ORDER BY _seq`, [
    trace,
  ]);
  assert.deepEqual(rows, [
    { event_name: "Signup", actor_id: "u1", parent_id: span, properties: '{"plan":"pro","big":"1152921504606846976"}' },
    { event_name: "Cache Warmed", parent_id: span, properties: '{"keys":3}' },
    { event_name: "identify", actor_id: "u1", anonymous_id: "a1", parent_id: span, traits: '{"name":"Ada"}' },
    { event_name: "line", parent_id: span },
    { event_name: "order.placed", actor_id: "u1", parent_id: "A" },
    { event_name: "action.pay", parent_id: span, error_type: "RangeError", duration_ms: 7 },
  ]);
});

test("`track` is neither a promise nor an event when it is printed", async () => {
  const { $, bodies } = connect();
  assert.equal(await $.track, $.track);
  JSON.stringify($);
  await $.event("then")({ userId: "u" });
  assert.equal(bodies.length, 1);
  assert.equal(await $.event("then").count(), 1);
});

test("requests keep to batchSize and batchBytes, in order", async () => {
  const bySize = connect({ flushInterval: 60_000 });
  for (const n of range(2500)) await bySize.$.sendUnified(log(n));
  await until("full batches do not wait", async () => (await count(bySize.$)) === 2000);
  await bySize.$.flush();
  assert.deepEqual(
    bySize.bodies.map((body) => body.split("\n").length),
    [1000, 1000, 500],
  );
  assert.deepEqual(await numbers(bySize.$), range(2500));

  const { $, bodies } = connect({ batchBytes: 4000 });
  for (const n of range(50)) $.sendUnified(log(n, { text: "€".repeat(n === 20 ? 2000 : 300) }));
  await $.flush();
  const oversized = bodies.filter((body) => Buffer.byteLength(body) > 4000);
  assert.deepEqual(
    oversized.map((body) => JSON.parse(body).n),
    [20],
  );
  assert.deepEqual(await numbers($), range(50));
});

test("calls of `track` share requests within Segment's limit", async () => {
  const { $, bodies } = connect();
  await Promise.all(range(100).map((userId) => $.track.Essay({ userId, text: "x".repeat(20_000) })));
  assert.deepEqual([await count($), bodies.length], [100, 5]);
});

test("the promises of waitUntil end when all is stored", async () => {
  const promises = [];
  const { $, bodies } = connect({ waitUntil: (promise) => promises.push(promise), flushInterval: 200 });
  for (const n of range(3)) await $.sendUnified(log(n));
  assert.equal(bodies.length, 0);
  await Promise.all(promises);
  assert.equal(await count($), 3);
});

test("a request without a response is repeated and stored once", async () => {
  const failures = [
    (_, { signal }) => new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason))),
    () => new Response("<html>Bad gateway", { status: 502 }),
    () => Promise.reject(new TypeError("connection reset")),
  ];
  const unreliable = async (...call) => {
    const response = await fetch(call[0], { ...call[1], signal: null });
    return failures.length && !call[1].signal.aborted ? failures.shift()(...call) : response;
  };
  const { $, reader, bodies, losses } = connect({ fetch: unreliable, timeout: 2000 });
  $.sendEvent({ verb: "ping" });
  await $.flush();
  assert.deepEqual([await count(reader), failures.length, new Set(bodies).size, losses], [1, 0, 1, []]);
});

test("retries wait as configured, and as the node asks", async () => {
  const delays = async (options, headers) => {
    const times = [];
    const refuse = async () => times.push(performance.now()) && new Response("busy", { status: 429, headers });
    const { $, losses } = connect({ fetch: refuse, retryDelay: 40, maxRetries: 3, ...options });
    await assert.rejects($.track.Signup({ userId: "u" }), { name: "DeliveryError", status: 429, count: 1 });
    assert.equal(JSON.parse(losses[0].records[0]).event, "Signup");
    return times.slice(1).map((time, index) => time - times[index]);
  };
  const assertAtLeast = (found, least) =>
    assert.deepEqual(
      found.map((ms, at) => ms > least[at] - 2),
      least.map(Boolean),
    );
  assertAtLeast(await delays({}), [20, 40, 80]);
  assertAtLeast(await delays({ exponentialBackoff: false }), [40, 40, 40]);
  assertAtLeast(await delays({ maxRetries: 1 }, { "retry-after": "1" }), [1000]);
});

test("each rejected event is reported, also beyond the ten that a response lists", async () => {
  const { $, losses } = connect();
  const text = (n) => "x".repeat(n % 2 ? 33_000 : 1);
  const results = await Promise.allSettled(range(28).map((n) => $.track.Essay({ userId: "u", n, text: text(n) })));
  assert.deepEqual(
    results.map((result) => result.status),
    range(28).map((n) => (n % 2 ? "rejected" : "fulfilled")),
  );
  assert.match(losses[13].message, /limit 32768/);
  assert.deepEqual([losses.length, await count($)], [14, 14]);
  await assert.rejects($.flush(), (error) => error instanceof DeliveryError && error.count === 14);
  await $.flush();
});

test("an event that is no JSON is reported alone", async () => {
  const { $, losses } = connect();
  const circle = {};
  circle.circle = circle;
  $.track.Broken({ userId: "u", circle });
  await $.track.Whole({ userId: "u" });
  assert.match(losses[0].message, /circular/);
  assert.equal(await count($), 1);
});

test("a full buffer reports further events, and slows down a caller that waits", async () => {
  const hasty = connect({ bufferBytes: 10_000 });
  for (const n of range(500)) hasty.$.sendUnified(log(n));
  await assert.rejects(hasty.$.flush(), /limit 10000/);
  assert.equal((await count(hasty.$)) + hasty.losses.length, 500);

  const { $ } = connect({ bufferBytes: 10_000, flushInterval: 60_000 });
  for (const n of range(500)) await $.sendUnified(log(n));
  await $.flush();
  assert.deepEqual(await numbers($), range(500));
});

test("a request that a proxy finds too large is split", async () => {
  const limited = async (address, init) =>
    init.body.length > 2000 ? new Response("", { status: 413 }) : fetch(address, init);
  const { $, reader } = connect({ fetch: limited });
  for (const n of range(100)) $.sendUnified(log(n));
  await $.flush();
  assert.deepEqual(await numbers(reader), range(100));
});

test("wrong options and addresses are named", async () => {
  assert.throws(() => createTrackContext({ url: undefined }), /url: is undefined/);
  assert.throws(() => new StreamBridge({ url, batchSize: 0 }), /batchSize: is 0, must be a number of at least 1/);
  const { $, bodies } = connect({ url: `${url}/typo` });
  await assert.rejects($.track.Signup({ userId: "u" }), { status: 404 });
  assert.equal(bodies.length, 1);
});

test("random values are written as JSON.stringify writes them", () => {
  let seed = 57;
  const pick = (choices) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return choices[seed % choices.length];
  };
  const text = () =>
    range(pick([0, 1, 3, 700]))
      .map(() => pick(["a", "a", " ", "7", '"', "\\", "\n", "\x7f", "ü", "😀", "\ud800"]))
      .join("");
  const leaves = [
    0,
    -0,
    1.5,
    1e21,
    Number.NaN,
    true,
    null,
    undefined,
    () => {},
    Symbol(),
    new Date(0),
    new Map(),
    { toJSON: () => 1 },
  ];
  const object = (depth) =>
    Object.fromEntries(range(pick([0, 1, 2, 4])).map(() => [pick([text(), "a", "b"]), value(depth)]));
  const value = (depth) =>
    pick([text, () => pick(leaves), ...(depth ? [() => object(depth - 1), () => [value(depth - 1)]] : [])])();
  for (const _ of range(2000)) {
    const [writer, record] = [new Writer(), object(6)];
    writer.line(record);
    assert.equal(Buffer.from(writer.view()).toString(), `${JSON.stringify(record)}\n`);
  }
});
