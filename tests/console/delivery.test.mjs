/** @file The script reaches the page, and no request of it keeps the others from the node. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { get } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import "./support/engines.mjs";
import { clock, RRWEB, startPages, startRelay } from "./support/pages.mjs";
import { eventually, ROOT, TARGET } from "./support/server.mjs";

const { server, site, snippet, open } = await startPages();
const relay = await startRelay(server);
const relayed = (more = "") => clock() + snippet(`data-endpoint="${relay.url}" data-off="resources vitals" ${more}`);
const LOSSES = "event_name = 'script.dropped'";
const served = (codings) =>
  new Promise((done) => get(`${server.http}/snippet.js`, { headers: { "accept-encoding": codings } }, done)).then(
    buffer,
  );

test("the script has at most 10 kB on the wire, means what its modules mean, and loads with integrity", async (t) => {
  const [packed, whole] = [await served("br, gzip;q=0.8"), await served("gzip;q=0")];
  assert(packed.length <= 10_000, `${packed.length} bytes`);
  assert.equal(`${gunzipSync(packed)}`, `${whole}`);
  const { transformSync } = createRequire(join(TARGET, "foreign/browser/"))("esbuild");
  const printed = (code) => transformSync(code, { minifyWhitespace: true }).code;
  const read = (path) => readFileSync(join(ROOT, "crates/sources", path), "utf8");
  const modules = /modules!\[[^\]]+/
    .exec(read("src/snippet/script.rs"))[0]
    .match(/(?<=")\w+(?=")/g)
    .map((name) => `${name}.js`);
  assert.deepEqual(modules.toSorted(), readdirSync(join(ROOT, "crates/sources/snippet")).sort());
  const sources = modules.map((name) => read(`snippet/${name}`).replace(/^import .*$|^export /gm, ""));
  assert.equal(printed(`${whole}`), printed(`{${sources.join("")}}`));
  const integrity = `sha384-${createHash("sha384").update(whole).digest("base64")}`;
  const { expect } = await open(t, snippet(`crossorigin integrity="${integrity}"`));
  await expect("event_name", "event_type = 'page'", ["page_view"]);
});

test("a page of Japanese text and the pages after it arrive whole, and nothing is reported as lost", async (t) => {
  const button = `<button onclick="watershed.track('Read', { text: '読'.repeat(9000) })">読む</button>`;
  const text = `<p>${"日本語の文章です。".repeat(15)}</p>`.repeat(130);
  const html = (url) => RRWEB + snippet("data-replay") + button + (url === "/long" ? text : "");
  const { page, expect } = await open(t, html, "/long", { mayThrow: false });
  for (const next of ["/two", "/three"]) {
    for (const _ of [1, 2, 3]) await page.click("button");
    await page.goto(site + next);
  }
  await expect("http_path", "event_type = 'page'", ["/long", "/two", "/three"]);
  await expect("count(*)", "event_name = 'Read'", [6]);
  await expect("http_path", "replay_type = 'FullSnapshot'", ["/long", "/two", "/three"]);
  await expect("log_message", LOSSES, []);
});

test("a visitor whom 0.1.4 left stuck recovers, also beside a damaged entry", async (t) => {
  const message = { type: "track", event: "Stuck", anonymousId: "stuck", properties: { text: "読".repeat(8000) } };
  const body = JSON.stringify({ batch: [1, 2, 3, 4].map((messageId) => ({ ...message, messageId })) });
  assert(body.length < 60_000 && Buffer.byteLength(body) > 65_536);
  const stuck = `<script>
    localStorage["watershed.0000000000000000"] = "[[";
    localStorage["watershed.0123456789abcdef"] = ${JSON.stringify(JSON.stringify([[`${server.http}/v1/batch`, body, {}]]))};
  </script>`;
  const { page, expect } = await open(t, stuck + snippet(), "/", { mayThrow: false });
  await expect("event_name", "event_type = 'page'", ["page_view"]);
  assert.deepEqual(await server.sql("SELECT count(*) AS n FROM events WHERE event_name = 'Stuck'"), [{ n: 4 }]);
  await page.waitForFunction("Object.keys(localStorage).join() === 'ajs_anonymous_id'");
});

for (const fate of [503, "reset", "hang"]) {
  test(`a request that always meets ${fate} delays no other, and is reported when it expires`, async (t) => {
    relay.fate = (_, body) => (body.includes("Blocked") ? fate : "pass");
    relay.seen.length = 0;
    const { page, session, expect } = await open(t, relayed());
    await expect("event_name", "event_type = 'page'", ["page_view"]);
    await page.evaluate("watershed.track('Blocked'); watershed.track('Blocked'); void watershed.flush()");
    await eventually(() => assert(relay.seen.some((one) => one.fate === fate)));
    const tracked = () =>
      server.sql(`SELECT event_name FROM events WHERE session_id = '${session}' AND event_type = 'track'`);
    await page.evaluate("watershed.track('Next'); void watershed.flush()");
    await eventually(async () => assert.deepEqual(await tracked(), [{ event_name: "Next" }]), 15_000);
    // The script ends the attempt that hangs by itself.
    if (fate === "hang") await page.evaluate("watershed.flush()");
    await page.evaluate("watershed.track('Last')");
    await page.goto(`${site}/next`);
    relay.fate = (_, body) => (body.includes("Blocked") ? 503 : "pass");
    await expect("event_name", "event_type = 'track'", ["Next", "Last"]);
    await expect("log_message", LOSSES, []);
    await page.evaluate("clockAhead = 25 * 3600e3");
    await expect("log_message", LOSSES, ["The script gave up 2 events: they expired"]);
  });
}

test("events that the node or a proxy refuses are counted, and a refused report makes no further one", async (t) => {
  relay.fate = (_, body) => (body.includes("Large") ? 413 : "pass");
  const { page, expect, warnings } = await open(t, relayed());
  await page.evaluate("watershed.track('Rejected', { text: 'x'.repeat(33000) }); watershed.track('Good')");
  await expect("log_message", LOSSES, ["The script gave up 1 event: the node refused them"]);
  await page.evaluate("for (const _ of [1, 2, 3]) watershed.track('Large')");
  await expect("json_get(data, 'count')", LOSSES, ["1", "3"]);
  await expect("event_name", "event_type = 'track'", ["Good"]);
  assert.match(await warnings(), /refused 3 events: 413/);
  relay.fate = () => 401;
  relay.seen.length = 0;
  await page.evaluate("watershed.track('Unknown key')");
  for (const _ of [1, 2, 3, 4]) await page.evaluate("watershed.flush()");
  assert.deepEqual(
    relay.seen.map(({ path }) => path),
    ["/v1/batch", "/v1/snippet"],
  );
});

test("the last page delivers its events as it ends, also without storage", async (t) => {
  for (const off of ["", "storage"]) {
    const html = (url) => (url === "/" ? snippet(`data-off="${off}"`) : "Elsewhere");
    const { page, expect } = await open(t, html);
    await page.evaluate("for (const _ of [1, 2]) watershed.track('Last', { text: '語'.repeat(6000) })");
    await page.goto(`${site}/elsewhere`);
    await expect("event_name", "event_type IN ('page', 'track')", ["page_view", "Last", "Last"]);
    await expect("log_message", LOSSES, []);
  }
});

test("a request that outlived its page counts as lost only once its repeat has failed", async (t) => {
  for (const [fate, losses] of [
    ["pass", []],
    [503, ["The script gave up 1 event: they expired"]],
  ]) {
    relay.fate = () => "pass";
    const { page, expect } = await open(t, (url) => (url === "/elsewhere" ? "Elsewhere" : relayed()));
    await expect("event_name", "event_type = 'page'", ["page_view"]);
    await page.evaluate("watershed.track('Unheard')");
    await page.goto(`${site}/elsewhere`);
    await expect("event_name", "event_type = 'track'", ["Unheard"]);
    relay.fate = (_, body) => (body.includes("Unheard") ? fate : "pass");
    await page.goto(`${site}/back`);
    await page.evaluate("watershed.flush()");
    await page.evaluate("clockAhead = 25 * 3600e3; watershed.flush()");
    await expect("log_message", LOSSES, losses);
    await expect("event_name", "event_type = 'track'", ["Unheard"]);
  }
});
