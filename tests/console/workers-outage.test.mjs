/** @file The client in workerd cannot harm an application, whatever the node does. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { after, describe, test } from "node:test";
import { eventually, freeAddress, listen, startServer } from "./support/server.mjs";
import { buildShop, bundle, EXAMPLE, startWorker } from "./support/workers.mjs";

const server = await startServer();
after(server.kill);
const { shop } = await buildShop();
const range = (length) => Array.from({ length }, (_, number) => number);
const sql = (tenant, sql) => server.json("/v1/sql", { sql }, { "x-scope-orgid": tenant });
const stored = async (tenant) => (await sql(tenant, "SELECT count(*) AS n FROM events"))[0].n;
const reported = (lines) => lines.reduce((sum, line) => sum + Number(/(\d+) not delivered/.exec(line)?.[1] ?? 0), 0);
const app = (source) => ({ script: bundle(`import { createTrackContext } from "watershed-client"; ${source}`) });

/** The node behind a proxy for one tenant. `before` may hold a request, or return a status for it. */
async function proxy(t, tenant, before = () => {}) {
  const seen = { requests: 0 };
  const listener = createServer(async (request, response) => {
    const [body, status] = [await buffer(request), await before(seen.requests++)];
    if (status) return response.writeHead(status).end();
    const headers = { "x-scope-orgid": tenant, "content-type": "application/json", connection: "close" };
    const answer = await fetch(server.http + request.url, { method: "POST", body, headers });
    response
      .writeHead(answer.status, { "retry-after": answer.headers.get("retry-after") ?? 0 })
      .end(await answer.text());
  });
  t.after(() => listener.closeAllConnections());
  return Object.assign(seen, { url: `http://${await listen(listener)}` });
}

const OUTAGES = {
  refuses: async () => ({ url: `http://${await freeAddress()}` }),
  hangs: (t) => proxy(t, "hangs", () => new Promise(() => {})),
  recovers: (t) => proxy(t, "recovers", (number) => number < 4 && 503),
  async exhausted(t) {
    await server.json("/v1/policy", { limits: { events_per_day: 1 } }, { "x-scope-orgid": "exhausted" });
    const send = () => server.request("/v1/events", { verb: "a" }, { "x-scope-orgid": "exhausted" });
    await eventually(async () => assert.equal((await send()).status, 429));
    return proxy(t, "exhausted");
  },
};

describe("in workerd", { concurrency: true }, () => {
  for (const [tenant, begin] of Object.entries(OUTAGES))
    test(`node ${tenant}: each visitor is served, and each event is stored once or reported`, async (t) => {
      const { url } = await begin(t);
      const [before, { post, lines }] = [await stored(tenant), await startWorker(t, url, shop)];
      let longest = 0;
      for (const number of range(10)) {
        const start = performance.now();
        assert.deepEqual(await post("/signup", { "x-user": `u${number}` }), { status: 200, text: "welcome" });
        longest = Math.max(longest, performance.now() - start);
      }
      t.diagnostic(`the slowest response took ${Math.round(longest)} ms`);
      if (tenant === "hangs") assert.equal(reported(lines), 0, "no response has waited for a deadline");
      // Each has a span and an event.
      const expected = tenant === "recovers" ? [20, 0] : [0, 20];
      await eventually(async () => assert.deepEqual([(await stored(tenant)) - before, reported(lines)], expected));
    });

  test("with a Tail Worker and a node that refuses, each visitor is served, and both report their losses", async (t) => {
    const { post, lines } = await startWorker(t, (await OUTAGES.refuses()).url, { ...shop, tail: "tails" });
    for (const _ of range(3)) assert.equal((await post("/signup")).status, 200);
    await eventually(() => assert.equal(reported(lines), 6));
  });

  test("all that is queued has one deadline and few subrequests, and an awaited call still rejects", async (t) => {
    const node = await proxy(t, "failing", () => 503);
    const worker = app(`export default { async fetch(request, env, ctx) {
      const $ = createTrackContext({ url: env.WATERSHED_URL, ctx });
      $.sendEvent({ verb: "a" });
      $.sendAction({ verb: "b", status: "completed" });
      return new Response(await $.track.C({ userId: "u" }).catch((error) => error.name + error.status));
    } }`);
    const { post, lines } = await startWorker(t, node.url, worker);
    assert.equal((await post("/")).text, "DeliveryError503");
    await eventually(() => assert.equal(reported(lines), 3));
    assert(node.requests <= 7, `${node.requests} requests`);
  });

  test("100 awaited calls leave the application most of its subrequests", async (t) => {
    const node = await proxy(t, "many");
    const worker = app(`export default { async fetch(request, env, ctx) {
      for (let n = 0; n < 100; n++) await createTrackContext({ url: env.WATERSHED_URL, ctx, background: true }).track.A();
      return new Response();
    } }`);
    await (await startWorker(t, node.url, worker)).post("/");
    await eventually(async () => assert.equal(await stored("many"), 100));
    assert(node.requests <= 20, `${node.requests} requests`);
  });

  for (const [tenant, compatibilityDate, call] of [
    ["awaited", "2025-01-01", "await $.track.A()"],
    ["buffered", "2026-11-01", '$.sendEvent({ verb: "a" })'],
  ])
    test(`a global client without waitUntil: ${tenant} events`, async (t) => {
      const worker = app(`const $ = createTrackContext({ url: "${server.http}", tenant: "${tenant}" });
        export default { async fetch() { ${call}; return new Response() } }`);
      const { post } = await startWorker(t, server.http, { ...worker, compatibilityDate });
      for (const _ of range(10))
        for (const { status } of await Promise.all(range(5).map(() => post("/")))) assert.equal(status, 200);
      await eventually(async () => assert.equal(await stored(tenant), 50));
    });

  test("an object's events keep their order, although its first request fails", async (t) => {
    const node = await proxy(t, "order", (number) => number === 0 && 503);
    const worker = app(`import { DurableObject } from "cloudflare:workers";
      export class Cart extends DurableObject {
        add(n) { createTrackContext({ url: this.env.WATERSHED_URL, ctx: this.ctx }).sendEvent({ verb: "n", data: n }) }
      }
      export default { async fetch(request, env) {
        for (let n = 0; n < 40; n++) await env.CART.getByName("a").add(n), await scheduler.wait(10);
        return new Response();
      } }`);
    await (await startWorker(t, node.url, { ...worker, durableObjects: shop.durableObjects })).post("/");
    const numbers = async () => (await sql("order", "SELECT data FROM events ORDER BY _seq")).map((row) => +row.data);
    await eventually(async () => assert.deepEqual(await numbers(), range(40)));
  });

  test("clients that share a queue each hear of their own losses", async (t) => {
    const worker = app(`export default { async fetch(request, env, ctx) {
      const clients = ["completed", "pending"].map((status) => {
        const $ = createTrackContext({ url: env.WATERSHED_URL, ctx });
        return $.sendAction({ verb: "a", status }), $;
      });
      return new Response(String(await Promise.all(clients.map(($) => $.flush().then(() => 0, (error) => error.count)))));
    } }`);
    assert.equal((await (await startWorker(t, server.http, worker)).post("/")).text, "0,1");
  });
});

test("a call in the background waits one second, and not again until the node has responded", async (t) => {
  const { createTrackContext } = await import(`${EXAMPLE}node_modules/watershed-client/dist/index.js`);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const held = [];
  const options = { url: server.http, background: true, fetch: () => new Promise((respond) => held.push(respond)) };
  const turn = () => new Promise(setImmediate);
  const waits = (call) => Promise.race([call.then(() => false), turn().then(() => true)]);
  const first = createTrackContext(options).track.A();
  t.mock.timers.tick(999);
  assert(await waits(first));
  t.mock.timers.tick(1);
  assert.deepEqual([await waits(first), await waits(createTrackContext(options).track.A())], [false, false]);
  held[0]({ ok: true, json: () => ({ rejects: [] }) });
  await turn();
  assert(await waits(createTrackContext(options).track.A()));
});
