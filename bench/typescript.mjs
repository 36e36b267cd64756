// Events per CPU second of the TypeScript client in Node.js, with its default options, beside Segment's library.
// Usage: node bench/typescript.mjs --client FOLDER [--peers FOLDER] [--url NODE]
// The folders have `watershed-client` and `@segment/analytics-node` in their `node_modules`. Without a node, the
// events go over HTTP to a process that discards them, so that no server competes for the processor.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

const SINK = `const server = require("node:http")
  .createServer((request, response) => request.resume().on("end", () => response.end('{"rejected":0,"rejects":[]}')))
  .listen(0, "127.0.0.1", () => console.log(server.address().port));
process.stdin.resume().on("end", process.exit);`;

const { values } = parseArgs({
  options: { client: { type: "string", default: "." }, peers: { type: "string" }, url: { type: "string" } },
});
const { createTrackContext } = await import(createRequire(`${resolve(values.client)}/`).resolve("watershed-client"));
const sink = spawn(process.execPath, ["-e", SINK]);
const { peers, url = `http://127.0.0.1:${Number(await once(sink.stdout, "data"))}` } = values;
const [ROUND, RUNS] = [5000, 5];
/** @type {Record<string, number>} */
const medians = {};

/** @param {number} n */
const order = (n) => ({ userId: `u${n % 1000}`, orderId: `o-${n}`, total: n / 4, currency: "EUR", items: n % 7, gift: false });

/**
 * @param {string} name
 * @param {number} events
 * @param {(n: number) => unknown} send
 * @param {() => Promise<unknown>} flush
 */
async function measure(name, events, send, flush) {
  const rates = [];
  for (let run = 0; run < RUNS; run++) {
    const start = process.cpuUsage();
    for (let n = 1; n <= events; n++) {
      send(n);
      if (n % ROUND === 0) await flush();
    }
    const { user, system } = process.cpuUsage(start);
    rates.push(Math.round((events / (user + system)) * 1e6));
  }
  medians[name] = rates.toSorted((a, b) => a - b)[RUNS >> 1];
}

const $ = createTrackContext({ url });
await measure("track", 200_000, (n) => $.track.Purchase(order(n)), $.flush);
const event = (/** @type {number} */ n) => ({ verb: "order.placed", source: `orders/${n}`, data: order(n) });
await measure("sendEvent", 200_000, (n) => $.sendEvent(event(n)), $.flush);
const row = (/** @type {number} */ n) => ({ event_type: "track", event_name: "Purchase", properties: order(n) });
await measure("sendUnified", 200_000, (n) => $.sendUnified(row(n)), $.flush);

if (peers) {
  const { Analytics } = createRequire(`${resolve(peers)}/`)("@segment/analytics-node");
  const segment = new Analytics({ writeKey: "bench", host: url, flushAt: 1000 });
  const track = (/** @type {number} */ n) => segment.track({ userId: `u${n % 1000}`, event: "Purchase", properties: order(n) });
  await measure("@segment/analytics-node", 20_000, track, () => segment.flush());
}
sink.kill();
console.log(JSON.stringify({ node: process.versions.node, events_per_cpu_second: medians }));
