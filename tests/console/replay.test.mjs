/** @file Records pages with rrweb, and compares the console's player with rrweb-player. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { after, test } from "node:test";
import { packaged, startBrowser, visit } from "./support/browser.mjs";
import { describeFrame, PAGES } from "./support/recordings.mjs";
import { eventually, listen, startServer } from "./support/server.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const other = await page.context().newPage();
const site = await listen(
  createServer(({ url = "" }, response) => {
    if (url === "/style.css") return response.setHeader("content-type", "text/css").end("h1 { font-size: 41px }");
    response
      .setHeader("content-type", "text/html")
      .end(
        `<!doctype html><title>Page</title><style>form:hover { color: teal }</style><body>${PAGES[decodeURIComponent(url.slice(1))]?.html ?? ""}`,
      );
  }),
);

/** Returns the events, and a time after each step at which no event was recorded. @param {string} name */
async function record(name) {
  await other.goto(`http://${site}/${name}`);
  await other.addScriptTag({ content: packaged("rrweb/dist/rrweb.umd.min.cjs") });
  await other.evaluate(
    "window.events = []; void rrweb.record({ emit: (event) => events.push(event), sampling: { scroll: 1 } })",
  );
  const quiet = () =>
    other.waitForFunction("Date.now() > events.at(-1).timestamp + 40 && events.at(-1).timestamp + 20");
  /** @type {number[]} */
  const times = [];
  await quiet();
  for (let step = 0; step < 10; step++) {
    await other.evaluate(PAGES[name].step, step);
    times.push(Number(await (await quiet()).jsonValue()));
  }
  await other.evaluate("rrweb.record.addCustomEvent('end', {})");
  return { events: JSON.parse(await other.evaluate("JSON.stringify(events)")), times };
}

for (const name of Object.keys(PAGES)) {
  test(`both players build the same DOM at ten points in time: ${name}`, async () => {
    const { events, times } = await record(name);
    await server.json("/v1/replay", { sessionId: name, events });
    await visit(page, server, "session", { id: name });
    await other.goto(`http://${site}/player`);
    await other.addScriptTag({ content: packaged("rrweb-player/dist/rrweb-player.umd.min.cjs") });
    const reference = await other.evaluateHandle((events) => {
      const library = Reflect.get(window, "rrwebPlayer");
      return new (library.Player ?? library.default ?? library)({
        target: document.body,
        props: { events, autoPlay: false, useVirtualDom: false },
      });
    }, events);
    await other.frameLocator("iframe").locator("title").waitFor({ state: "attached" });
    const states = new Set();
    for (const step of [0, 1, 2, 6, 9, 3, 4, 5, 8, 7]) {
      await page.locator("ws-player").evaluate((/** @type {any} */ player, time) => player.seek(time), times[step]);
      await reference.evaluate((player, offset) => player.goto(offset, false), times[step] - events[0].timestamp);
      const ours = await page.locator("iframe").evaluate(describeFrame);
      await eventually(async () => assert.deepEqual(ours, await other.locator("iframe").evaluate(describeFrame)));
      states.add(ours.join());
    }
    assert.equal(states.size, 10);
    assert.equal(await page.locator(".notes").textContent(), "");
  });
}
