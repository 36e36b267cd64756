/** @file Long work shows its progress and what it has so far, and can be stopped and continued. */
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { listLength, press, rows, settled, startBrowser, visit } from "./support/browser.mjs";
import { eventually, killServers, startServer } from "./support/server.mjs";

const HOUR = 3_600_000;
const [server, { page, close }] = await Promise.all([startServer(), startBrowser()]);
after(() => close().finally(killServers));
afterEach(() => page.unrouteAll({ behavior: "ignoreErrors" }));

const now = Date.now();
/** @param {number} ageMs @param {object} more */
const line = (ageMs, more) => ({
  event_type: "log",
  event_name: "log",
  timestamp: new Date(now - ageMs).toISOString(),
  ...more,
});
const RANGE = { from: new Date(now - 24 * HOUR).toISOString(), to: new Date(now).toISOString() };
const MESSAGES = ["paid order7123", "sent order71", "lost xorder71", "made ORDER71"];
await server.send([
  ...MESSAGES.map((log_message, at) => line(1000 + at * 5 * HOUR, { log_message })),
  // Three share each time, and some are at the ends of steps.
  ...Array.from({ length: 450 }, (_, at) =>
    line(Math.floor(at / 3) * 300_000 + 299_999, { log_message: `filler ${at}`, actor_id: `user${at}` }),
  ),
]);

const bar = page.locator("#work");
/** @param {string} name */
const choose = (name) => bar.getByRole("button", { name }).click();
/** @param {RegExp} text */
const barShows = (text) => eventually(async () => assert.match(await bar.innerText(), text));
/** @param {{ http: string }} node @param {string} view @param {Record<string, string>} query */
const open = (node, view, query) => page.goto(`${node.http}/console/${view}?${new URLSearchParams(query)}`);

/** Delays the chosen requests, by their SQL or else their URL. @param {(text: string) => boolean} isHeld */
async function hold(isHeld) {
  let resolve;
  const promise = new Promise((done) => {
    resolve = done;
  });
  await page.route(/\/v1\/(sql|persons)/, async (route) => {
    if (isHeld(route.request().postDataJSON()?.sql ?? route.request().url())) await promise;
    await route.continue();
  });
  return () => resolve(undefined);
}

for (const view of ["explore", "logs"])
  test(`${view}: whole words come first, and a stopped search continues at its cursor`, async () => {
    /** @type {string[]} */
    const steps = [];
    const release = await hold((sql) => /search\('order71'\).*LIMIT/s.test(sql) && steps.push(sql) > 1);
    const shown = () => page.locator("ws-list .text, .lines .text").allInnerTexts();
    await open(server, view, { q: "order71", ...RANGE });
    await eventually(async () => assert.deepEqual([await shown(), steps.length], [MESSAGES.toSpliced(2, 1), 2]));
    await barShows(/Reading.*Searched back to .* whole words/s);
    await choose("Stop");
    await barShows(/Stopped/);
    release();
    await choose("Continue");
    await settled(page);
    assert.deepEqual([await shown(), steps[2], await bar.count()], [MESSAGES, steps[1], 0]);
  });

test("steps and pages neither skip nor repeat an event", async () => {
  await visit(page, server, "logs", { q: "fille", ...RANGE });
  for (const length of [400, 450]) {
    await press(page, "Load older lines");
    await eventually(async () => assert.equal(await page.locator(".lines .text").count(), length));
  }
  assert.equal(new Set(await page.locator(".lines .text").allInnerTexts()).size, 450);
  await visit(page, server, "explore", { q: "filler", ...RANGE });
  assert.equal(await listLength(page), 200);
  await eventually(async () => {
    await page.locator("ws-list").press("End");
    assert.match(await rows(page).last().innerText(), /filler 447/);
  });
  assert.equal(await listLength(page), 450);
});

test("people: the list does not wait for the total, and an address needs no scan", async () => {
  const release = await hold((url) => url.includes("/v1/persons") && !url.includes("total=false"));
  await open(server, "people", RANGE);
  await page.getByText("At least 100 people").waitFor();
  assert.equal(await page.locator("tbody tr").count(), 100);
  release();
  await page.getByText("450 people").waitFor();
  assert.equal((await server.json("/v1/persons?since=2d")).total, 450);

  const identify = (/** @type {string} */ userId) => ({
    type: "identify",
    userId,
    traits: { email: `${userId}@example.com` },
  });
  await server.json("/v1/batch", { batch: ["ann", "joann"].map(identify) });
  await visit(page, server, "people", { who: "Ann@example.com" });
  assert.equal(await page.locator("tbody tr").count(), 1);
  await press(page, "Find partial matches");
  assert.equal(await page.locator("tbody tr").count(), 2);
});

test("slow figures show those of the newest events first, and keep them when they are stopped", async (t) => {
  const node = await startServer();
  t.after(node.kill);
  const failure = { log_message: "lost", error_type: "LockError", error_message: "locked", duration_ms: 5 };
  await node.send([1, 2, 3, 20].map((hours) => line(hours * HOUR, failure)));
  // Until it is continued, a count of the whole range reports many events and does not end.
  await page.addInitScript(
    ([origin, from]) => {
      const real = fetch;
      if (location.origin !== origin) return;
      window.fetch = async (url, init) => {
        const text = `${decodeURIComponent(`${url}`)} ${init?.body}`;
        const isCount = /v1\/(facets|histogram|errors)|count\(\*\)/.test(text) && !text.includes("persons=true");
        if (!isCount || !text.includes(from) || new Headers(init?.headers).get("prefer") !== "progress")
          return real(url, init);
        const lines = new ReadableStream({
          start(out) {
            out.enqueue(new TextEncoder().encode('{"read":1,"planned":1000000}\n'));
            init?.signal?.addEventListener("abort", () => out.error());
          },
        });
        return new Response(lines, { headers: { "content-type": "application/x-watershed-progress" } });
      };
    },
    [node.http, RANGE.from],
  );
  for (const [view, some, all] of [
    ["explore", "At least 3 events", "4 events"],
    ["logs", "At least 3 lines", "4 lines"],
    ["errors", "3 occurrences", "4 occurrences"],
    ["compare", "So far only since", "Select the slowest"],
  ]) {
    await open(node, view, RANGE);
    await page.getByText(some).waitFor();
    await choose("Stop");
    await barShows(/Stopped/);
    assert.equal(await page.getByText("So far only since").count(), 1, view);
    await choose("Continue");
    await page.getByText(all).first().waitFor();
    assert.equal(await page.getByText("So far only since").count(), 0, view);
  }
});

/** A node with three events, each read of which takes this long. @param {number} ms @param {Record<string, string | number>} settings */
async function slowNode(ms, settings) {
  const node = await startServer(settings, { FAILPOINTS: `hot_tier::page=return(${ms})` });
  await node.send([1, 2, 3].map((age) => line(age, { log_message: "slow" })));
  return node;
}
const sql = "SELECT max(log_message) AS found FROM events";

test("Stop ends the work on the server", async (t) => {
  const node = await slowNode(HOUR, { query_concurrency: 1, query_deadline: "1h" });
  t.after(node.kill);
  await open(node, "sql", { sql });
  await barShows(/Reading.*0 of 3 events/s);
  await choose("Stop");
  await barShows(/Stopped/);
  // The node has one place for a query.
  await eventually(() => node.sql("SELECT 1"));
  await press(page, "Connect");
  assert.equal(await bar.count(), 0);
});

test("a deadline stops any view, and Continue gives it the longer one", async (t) => {
  const node = await slowNode(1500, { query_deadline: "1s", query_spill_deadline: "5m" });
  t.after(node.kill);
  await node.json("/v1/dashboards/slow", { title: "Slow", panels: [{ query: { sql }, display: "table" }] });
  /** @type {[string, Record<string, string>][]} */
  const views = [
    ["sql", { sql }],
    ["logs", RANGE],
    ["dashboards", { name: "slow" }],
  ];
  for (const [view, query] of views) {
    await open(node, view, query);
    await barShows(/Stopped.*1000 ms/s);
    await eventually(async () => {
      if (await bar.getByRole("button", { name: "Continue" }).isVisible()) await choose("Continue");
      assert(await page.locator("td", { hasText: "slow" }).first().isVisible(), view);
    });
  }
  assert.equal((await node.request("/v1/sql", { sql })).status, 504);
  /** @param {string} tenant */
  const slow = async (tenant) =>
    (await node.request("/v1/sql", { sql }, { prefer: "progress, long", "x-scope-orgid": tenant })).text();
  assert.match(await slow("default"), /^({.*"planned":\d.*}\n)+{"status":200}\n\[\n{"found":"slow"}\n]\n$/);
  assert.doesNotMatch(await slow("other"), /slow/);
});

test("a failed panel and a slow response name their cause", async (t) => {
  const node = await slowNode(1500, { query_deadline: "1s" });
  t.after(node.kill);
  const panels = [sql, "SELECT"].map((sql) => ({ query: { sql }, display: "table" }));
  const lines = (await (await node.request("/v1/panels", { panels })).text()).trim().split("\n");
  assert.deepEqual(lines.map((line) => JSON.parse(line).reason).sort(), ["deadline", "invalid"]);
  assert.equal((await node.request("/v1/sql", { sql })).headers.get("x-watershed-reason"), "deadline");
  assert.match(await (await node.request("/v1/sql", { sql }, { prefer: "progress" })).text(), /"reason":"deadline"/);
});
