/** @file The view of web vitals, against the statement in the docs. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { click, listLength, press, startBrowser, visit } from "./support/browser.mjs";
import { ROOT, startServer } from "./support/server.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const PHONE = "Mozilla/5.0 (Linux; Android 10; K) Chrome/140.0.0.0 Mobile Safari/537.36";
const DESKTOP = "Mozilla/5.0 (Windows NT 10.0; Win64; x64) Chrome/140.0.0.0 Safari/537.36";
const timestamp = Date.now() - 60_000;
/** @param {string} sessionId @param {string} path @param {string} userAgent @param {object[]} metrics */
const report = (sessionId, path, userAgent, metrics) =>
  server.json("/v1/vitals", {
    sessionId,
    anonymousId: sessionId,
    pageUrl: `https://a.example${path}`,
    userAgent,
    timestamp,
    metrics,
  });

for (const value of [1000, 1500, 2000, 2500, 9000])
  await report(`home-${value}`, "/", DESKTOP, [{ name: "LCP", id: `l${value}`, value }]);
// INP grows within one request. CLS moves to another page, and its earlier report arrives last.
await report("buyer", "/cart", PHONE, [
  ...[40, 600, 80].map((value) => ({ name: "INP", id: "i", value })),
  { name: "CLS", id: "c", value: 0.25 },
  { name: "LCP", value: 4001 },
]);
await report("buyer", "/", PHONE, [{ name: "CLS", id: "c", value: 0.3, timestamp: timestamp - 1000 }]);
await server.json("/v1/vitals", [
  { name: "TTFB", value: 7 },
  { name: "TTFB", value: 7 },
  { name: "Custom", value: 1 },
]);

/** Each row as its name and `value (rating, samples)`. @param {string} title */
const lines = (title) =>
  page
    .locator(".card", { hasText: title })
    .locator("tbody tr")
    .evaluateAll((all) =>
      all.map((row) =>
        [
          row.firstChild?.textContent,
          ...[...row.querySelectorAll(".rated")].map((cell) => `${cell.textContent} (${cell.getAttribute("title")})`),
        ].join(" | "),
      ),
    );
const HOME = "2.5 s (Good, 5 samples)";
const CART = "4 s (Poor, 1 sample) | 600 ms (Poor, 1 sample) | 0.25 (Needs improvement, 1 sample)";
const UNKNOWN = "Unknown | 7 ms (Good, 2 samples)";

test("the view and the statement in the docs count final values only", async () => {
  await visit(page, server, "vitals");
  assert.deepEqual(await lines("By page"), [`/ | ${HOME}`, `/cart | ${CART}`, UNKNOWN]);
  assert.deepEqual(await lines("By device"), [`desktop | ${HOME}`, `mobile | ${CART}`, UNKNOWN]);
  assert.match(
    await page.locator(".metrics button").first().innerText(),
    /3\.63 s\s+Needs improvement\s+66\.7% of 6 are good/,
  );
  const manual = readFileSync(`${ROOT}/docs/reference/browser.md`, "utf8");
  const statement = /watershed sql "(WITH reports[^"]+)"/.exec(manual)?.[1];
  const documented = await server.sql(`${statement}`);
  assert.deepEqual(
    documented.filter((row) => row.http_path).map((row) => Object.values(row).join(" ")),
    ["/ LCP 2500 5", "/cart CLS 0.25 1", "/cart INP 600 1", "/cart LCP 4001 1"],
  );
});

test("a search does not bring back a replaced value; rows sort, filter and lead to sessions and events", async () => {
  await visit(page, server, "vitals", { q: "vital_value:80" });
  await page.getByText("No web vitals match").waitFor();
  await server.json("/v1/identify", { anonymousId: "buyer", userId: "ann", traits: { plan: "pro" } });
  await visit(page, server, "vitals", { q: "person.plan:pro" });
  assert.deepEqual(await lines("By page"), [`/cart | ${CART}`]);
  await visit(page, server, "vitals", { q: "vital_name:LCP OR vital_name:INP" });
  await click(page.locator(".metrics button", { hasText: "INP" }));
  await page.getByLabel("INP over time").waitFor();
  await press(page, "LCP");
  assert.match((await lines("By page"))[0], /^\/cart/);
  await click(page.locator("td a", { hasText: "Sessions" }));
  assert.equal(await page.locator("tbody tr").count(), 1);
  await page.goBack();
  await press(page, "desktop");
  assert.deepEqual(await lines("By page"), [`/ | ${HOME}`]);
  await press(page, "Events");
  assert.equal(await listLength(page), 5);
  await visit(page, server, "vitals");
  await click(page.locator("tr", { hasText: "Unknown" }).getByText("Events"));
  assert.equal(await listLength(page), 3);
});
