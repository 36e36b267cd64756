/**
 * @file Writes the screenshots of the docs: `node tests/console/screenshots.mjs URL [FOLDER]`. Needs pngquant.
 * The node at URL has the events of `examples/shop`: `visitors`, then `load` and `coupons`, with `watershed cdc postgres`
 * and the first rules.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { click, drag, idle, press, rows, startBrowser, visit } from "./support/browser.mjs";
import { ROOT } from "./support/server.mjs";
import { DEMO_STEPS } from "./support/tour.mjs";

const DARK = ["trace", "flame", "logs", "sql"];
const [http, folder = join(ROOT, "docs/images")] = process.argv.slice(2);
assert(http, "name the URL of a node that examples/shop has filled");
const { page, close } = await startBrowser();
await page.setViewportSize({ width: 1360, height: 850 });

/** @param {string} type @returns {Promise<{ from: string, to: string }>} */
async function rangeOf(type) {
  const sql = `SELECT min(timestamp) AS from, max(timestamp) AS to FROM events WHERE event_type = '${type}'`;
  const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ sql }) };
  return (await (await fetch(`${http}/v1/sql`, request)).json())[0];
}
const range = await rangeOf("trace");

/** @param {string} view @param {Record<string, string | string[]>} params */
const open = (view, params = {}) => visit(page, { http }, view, { ...range, ...params });
/** @param {string} text */
const row = (text) => page.locator("tbody tr", { hasText: text });

/** @param {string} name */
async function save(name) {
  const path = join(folder, `${name}.png`);
  await page.emulateMedia({ colorScheme: DARK.includes(name) ? "dark" : "light" });
  await page.mouse.click(2, 2);
  await idle(page);
  await page.screenshot({ path, animations: "disabled" });
  execFileSync("pngquant", ["--force", "--strip", "--nofs", "--output", path, "128", path]);
}

// Only the exception of the coupons is new in the last two minutes.
const end = { from: new Date(Date.parse(range.to) - 120_000).toISOString() };
await open("services");
await save("services");
await open("alerts", {
  since: "1h",
  panel: JSON.stringify({
    title: "Orders fail",
    query: { measure: "error_rate", search: "service:orders" },
    thresholds: ["5%"],
  }),
});
await page.getByLabel("For", { exact: true }).selectOption("");
await save("alert");
await open("metrics", { id: "http_server_duration_milliseconds" });
await save("metrics");
await open("vitals", await rangeOf("vital"));
await save("vitals");
for (const view of ["overview", "errors"]) await open(view, end).then(() => save(view));
await click(row("KeyError").locator("a"));
await save("error");
await open("explore", { show: "activity", q: "-middleware" });
const failed = rows(page).filter({ hasText: "POST /checkout KeyError" });
while ((await failed.count()) === 0) await page.locator("ws-list").evaluate((list) => list.scrollBy(0, 84));
await click(failed);
await save("explore");
await open("logs", end);
await save("logs");
await press(page, "Patterns");
await save("patterns");
await open("services", { id: "web" });
await click(row("POST /api/checkout").getByText("Slowest trace"));
await click(page.locator(".slowest a"));
await page.locator("ws-list").evaluate((list) => list.scrollTo(0, list.scrollHeight));
await save("trace");
await press(page, "Close");
await press(page, "Critical path");
await press(page, "Flame graph");
await save("flame");
await open("compare", { q: "service:payments span_kind:server" });
await drag(page.locator("ws-chart"), [0.06, 0.03], [0.99, 0.3]);
await save("compare");
await open("rows", { table: "orders", id: "3" });
await page.locator(".row-change").first().waitFor();
await save("rows");
await open("analytics", { step: ["page_view", ...DEMO_STEPS] });
await save("funnel");
await press(page, "Why did they drop out before Order Completed?");
await save("dropoff");
await click(page.locator(".people .person"));
await save("person");
await open("session", { q: "actor_id:visitor4" });
await click(page.locator("a.button", { hasText: "▶" }));
await click(rows(page).filter({ hasText: "Product Added" }));
await save("session");
await open("sql", {
  as: "chart",
  draw: "bars",
  sql: `SELECT date_bin(INTERVAL '10 seconds', timestamp) AS time, http_status, count(*) AS requests
FROM events
WHERE service_name = 'web' AND span_kind = 'server'
GROUP BY 1, 2
ORDER BY 2`,
});
await save("sql");
await close();
