// Sends 10 000 events and follows them, over connections that lose responses. It prints `restart` once, and then reads the
// node's new address. At the end it prints the figures as JSON.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { createTrackContext } from "watershed-client";
import { count, range, take, url } from "./support.mjs";

const EVENTS = 10_000;
let [node, responses, dropped, reconnects] = [new URL(url), 0, 0, 0];

const proxy = createServer((client) => {
  const upstream = connect(node.port, node.hostname);
  let [isStream, passed] = [false, 0];
  client.on("data", (data) => {
    if (/^(GET|POST) /.test(data)) isStream = data.includes("/v1/stream");
    upstream.write(data);
  });
  upstream.on("data", (data) => {
    passed += data.length;
    // The node has stored the events before it responds. A stream is cut within a message.
    if (isStream ? passed < 400_000 : ++responses % 4) return client.write(data);
    if (!isStream) dropped++;
    upstream.removeAllListeners("data");
    client.end(data.subarray(0, isStream ? data.length >> 1 : 0));
  });
  for (const side of [client, upstream])
    side.on("error", () => {}).on("close", () => [client.destroy(), upstream.destroy()]);
}).listen(0, "127.0.0.1");
await once(proxy, "listening");

const $ = createTrackContext({ url: `http://127.0.0.1:${proxy.address().port}`, batchSize: 200, maxRetries: 40 });
const subscription = $.subscribe({ onReconnect: () => reconnects++ });
await subscription.ready;
const received = take(subscription, EVENTS + 1);

let restarted;
for (const n of range(EVENTS)) {
  $.sendEvent({ verb: "tick", data: { n } });
  if (n === EVENTS / 2) {
    // The node is killed while a quarter of the events is being sent.
    console.log("restart");
    restarted = once(process.stdin, "data").then(([line]) => (node = new URL(`${line}`.trim())));
  }
  if (n === EVENTS / 4) await $.flush();
  if (n === (EVENTS * 3) / 4) await restarted;
}
await $.flush();
await $.track.End();

assert.deepEqual(
  (await received).map((event) => event.data?.n),
  [...range(EVENTS), undefined],
);
console.log(
  JSON.stringify({
    stored: await count(createTrackContext({ url: node.href }), "event_name = 'tick'"),
    dropped,
    reconnects,
  }),
);
process.exit();
