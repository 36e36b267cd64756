/** @file The volume and the facets of Logs, empty lists, the keys of tables, and the names in place of stored ones. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, param, press, settled, startBrowser, visit } from "./support/browser.mjs";
import { values } from "./support/charts.mjs";
import { ago } from "./support/dashboards.mjs";
import { logs } from "./support/data.mjs";
import { eventually, startServer } from "./support/server.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const texts = (/** @type {string} */ selector) => page.locator(selector).allTextContents();

/** @param {...string} keys */
async function type(...keys) {
  for (const key of keys) {
    await page.keyboard.press(key);
    // The first of these keys loads their module.
    if (key === "j" || key === "k") await page.locator("tbody tr:focus-within").waitFor();
    await settled(page);
  }
}

/** The sum of each series of the chart. */
async function volume() {
  const [[, ...levels], ...bars] = await values(page.locator("ws-chart"));
  const sum = (/** @type {number} */ at) => bars.reduce((total, bar) => total + (Number(bar[at + 1]) || 0), 0);
  return Object.fromEntries(levels.map((level, at) => [level, sum(at)]));
}

test("an empty list leads to Add data, a longer range or fewer filters, whichever helps", async () => {
  const visitor = { event_type: "snippet", event_name: "fetch.request", resource_ns: "staging" };
  await server.send([{ ...visitor, timestamp: ago(1) }]);
  for (const [view, show] of Object.entries({ logs: "", explore: "spans" })) {
    await visit(page, server, view, { show, q: "a" });
    await click(page.locator(".empty").getByRole("link", { name: "Add data" }));
    assert.match(page.url(), /\/start/);
  }
  await server.send(logs("old", 1, { timestamp: ago(600) }));
  for (const tab of ["", "patterns"]) {
    await visit(page, server, "logs", { tab });
    assert.deepEqual(await texts(".empty > *"), ["No log lines in this time range", "Choose a longer one."]);
    await visit(page, server, "logs", { tab, q: "a" });
    assert.match((await texts(".empty"))[0], /^No log lines matchRemove a filter/);
  }
});

test("logs have a count, a volume by level and facets, which follow the search and the live tail", async () => {
  const failure = { log_level: "error", error_message: "no payment", service_name: "pay" };
  await server.send([
    ...logs("a", 250, { log_level: "info", service_name: "cart", timestamp: ago(30) }),
    ...logs("b", 3, { log_level: "warn", service_name: "pay", timestamp: ago(20) }),
    ...logs("c", 1, { service_name: "pay", timestamp: ago(10) }),
    ...logs("d", 1, { ...failure, error_type: "Declined", log_message: "second", timestamp: ago(5) }),
    ...logs("e", 1, { ...failure, error_type: "Expired", log_message: "first", timestamp: ago(4) }),
  ]);
  await visit(page, server, "logs");
  assert.deepEqual(await texts(".summary h2"), ["256 lines"]);
  assert.deepEqual(await volume(), { error: 2, warn: 3, info: 250, other: 1 });
  await click(page.locator(".facets button", { hasText: /^pay6$/ }));
  assert.equal(param(page, "q"), "service_name:pay");
  assert.deepEqual(await volume(), { error: 2, warn: 3, other: 1 });
  assert.equal(await page.locator("td.text").count(), 6);
  await press(page, "Around");
  assert.equal(await page.locator(".summary:visible, .facets:visible").count(), 0);
  await press(page, "Live");
  await server.send(logs("f", 1, { service_name: "pay", timestamp: ago(6) }));
  await eventually(async () => assert.deepEqual(await texts(".summary:visible h2"), ["7 lines"]));
});

test("j, k and Enter open a log line and a row of a table", async () => {
  await visit(page, server, "logs");
  await type("j", "j", "j", "k", "Enter");
  assert.deepEqual(await texts(".details h2"), ["second"]);
  await page.reload().then(() => settled(page));
  await type("k", "Enter");
  assert.deepEqual(await texts(".details h2"), ["first"]);
  await visit(page, server, "errors");
  const second = await page.locator("tbody tr").nth(1).locator("a").first().getAttribute("href");
  await type("j", "j", "Enter");
  assert.equal(page.url(), new URL(`${second}`, page.url()).href);
});

test("the first Tab offers to skip the navigation", async () => {
  await visit(page, server, "logs");
  const url = page.url();
  await type("Tab");
  assert(Number((await page.getByRole("link", { name: "Skip to the content" }).boundingBox())?.y) >= 0);
  await type("Enter", "Tab");
  assert.deepEqual([await texts("main :focus"), page.url()], [["Lines"], url]);
});

test("the environment and the browser have their usual names, and searches have the stored ones", async () => {
  await visit(page, server, "explore", { facet: "resource_ns" });
  await click(page.locator(".facets button", { hasText: /^browser/ }));
  assert.equal((await texts(".facets h2"))[0], "environment");
  assert.deepEqual(await texts("ws-list .type"), ["browser"]);
  await click(page.locator("ws-list .text"));
  assert.equal(await page.locator(".field", { hasText: /^event_typebrowser/ }).count(), 1);
  await click(page.locator(".field", { hasText: /^environmentstaging/ }).getByText("+"));
  assert.equal(param(page, "q"), "event_type:snippet resource_ns:staging");
});
