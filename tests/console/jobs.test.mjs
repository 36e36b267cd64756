/** @file Everyday jobs, each done with at most three clicks from the start page. Typing is not a click. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, settled, startBrowser, visit } from "./support/browser.mjs";
import { startServer } from "./support/server.mjs";
import { attributes, CLIENT, SERVER, span } from "./support/spans.mjs";

const admin_key = crypto.randomUUID();
const server = await startServer({ admin_key });
const { page, close } = await startBrowser();
after(() => server.kill().then(close));
await page.addInitScript((key) => sessionStorage.setItem("key", key), admin_key);

const ago = (/** @type {number} */ minutes) => new Date(Date.now() - minutes * 60_000).toISOString();

/** A checkout through two services. Every 30th waits for a credit check. @param {number} n */
function checkout(n) {
  const wait = n % 30 === 0 ? 2000 + n : 10;
  const client = { name: "POST", attributes: attributes({ "http.request.method": "POST", "url.path": "/charge" }) };
  return [
    span(n, "web", "1", SERVER, 0, 50 + wait, { name: "POST /api/checkout" }),
    span(n, "web", "2<1", CLIENT, 10, 40 + wait, client),
    span(n, "payments", "3<2", SERVER, 15, 35 + wait, { name: "POST /charge" }),
    span(n, "payments", "4<3", 1, 20, 20 + wait, { name: "credit check" }),
  ];
}
await server.json("/v1/traces", { resourceSpans: Array.from({ length: 120 }, (_, n) => checkout(n + 1)).flat() });

/** @param {string} event_type @param {string} event_name @param {number} minutes @param {object} more */
const event = (event_type, event_name, minutes, more) => ({ event_type, event_name, timestamp: ago(minutes), ...more });
/** @param {string} error_type @param {number} minutes */
const exception = (error_type, minutes) => event("log", "failed", minutes, { error_type, error_message: "failed" });
/** @param {number} minutes @param {string} before @param {string} after */
const change = (minutes, before, after) =>
  event("cdc", "orders.UPDATE", minutes, {
    ...{ db_system: "postgresql", db_table: "orders", db_operation: "UPDATE", db_row_id: "5" },
    ...{ db_before: { id: 5, status: before }, db_after: { id: 5, status: after } },
  });
const browser = { anonymous_id: "browser", session_id: "visit" };
await server.send([
  ...[600, 9, 8, 7, 6].map((minutes) => exception("Timeout", minutes)),
  ...[5, 4, 3].map((minutes) => exception("KeyError", minutes)),
  ...["opened the file", "the disk is full", "gave up"].map((log_message, n) =>
    event("log", "line", 20 - n, { service_name: "worker", log_level: "info", log_message }),
  ),
  event("page", "page_view", 15, { ...browser, http_path: "/teapots" }),
  event("track", "identify", 14, { ...browser, actor_id: "u7", traits: { email: "ann@example.com" } }),
  event("track", "Order Completed", 13, { ...browser, actor_id: "u7" }),
  ...Object.entries({ "/": 900, "/cart": 4500 }).map(([http_path, vital_value]) =>
    event("vital", "LCP", 12, { vital_name: "LCP", vital_value, http_path }),
  ),
  change(11, "new", "paid"),
  change(10, "paid", "shipped"),
]);

/** @param {string} name */
const link = (name) => page.getByRole("link", { name, exact: true });
/** @param {string} text */
const row = (text) => page.locator("tbody tr", { hasText: text });

/** Opens the start page and takes the steps: a click, or a search to type. @param {...(import("playwright-core").Locator | string)} steps */
async function job(...steps) {
  assert(steps.filter((step) => typeof step !== "string").length <= 3);
  await visit(page, server, "");
  for (const step of steps) {
    if (typeof step !== "string") await click(step);
    else await page.keyboard.type(`${step}\n`).then(() => settled(page));
  }
}

test("why is checkout slow?", async () => {
  await job(link("web"), row("POST /api/checkout").getByText("Slowest trace"));
  assert.match(await page.locator(".slowest").innerText(), /credit check in payments, 2\.12 s \(97\.7%/);
});

test("which exceptions are new, and how often do they occur?", async () => {
  await job(link("Errors"));
  assert.equal(await page.locator("tbody tr").count(), 2);
  const fresh = page.locator("tr", { has: page.getByText("New", { exact: true }) });
  assert.deepEqual(
    [await fresh.locator("b").innerText(), await fresh.locator("td").nth(2).innerText()],
    ["KeyError", "3"],
  );
});

test("what is the request rate?", async () => {
  await job();
  assert.equal(await page.locator(".services th").nth(3).innerText(), "Requests / min");
  assert.equal(await row("web").locator("td").nth(3).innerText(), "2");
});

test("what was logged around this line?", async () => {
  await job(link("Logs"), "/disk", link("Around"));
  assert.deepEqual(await page.locator("td.text").allTextContents(), ["gave up", "the disk is full", "opened the file"]);
});

test("what did this user do, also before signing in?", async () => {
  await job(link("People"), "/ann@", link("ann@example.com"));
  const timeline = await page.locator("ws-list").innerText();
  for (const step of ["/teapots", "Order Completed"]) assert(timeline.includes(step), timeline);
});

test("how are the Core Web Vitals of each page?", async () => {
  await job(link("Web vitals"));
  assert.match(await row("/cart").first().innerText(), /4\.5 s/);
  assert.doesNotMatch(await row("900 ms").first().innerText(), /cart/);
});

test("what changed in this row?", async () => {
  await job(link("Rows"), link("orders"), link("5"));
  const values = (/** @type {string} */ tag) => page.locator(`.row-change ${tag}`).allTextContents();
  assert.deepEqual(
    [await values("del"), await values("ins")],
    [
      ["paid", "new"],
      ["shipped", "paid"],
    ],
  );
});

test("how does a colleague get an API key?", async () => {
  await job(link("Keys"), page.getByRole("button", { name: "Create key" }), "Bob");
  const secret = page.locator(".new-key").getByText(/^\w+_\w+_\S{20,}$/);
  const headers = { authorization: `Bearer ${await secret.innerText()}` };
  assert.equal((await server.json("/v1/errors", undefined, headers)).groups.length, 2);
  assert.equal((await server.request("/v1/keys", undefined, headers)).status, 403);
});
