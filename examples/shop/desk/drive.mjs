// node drive.mjs: 48 customers use the API, then 6 agents use the page. The README has the figures.
import { execSync } from "node:child_process";
import { setTimeout as pause } from "node:timers/promises";
import { chromium } from "playwright-core";

const { DESK_URL = "", TELEMETRY_URL = "" } = process.env;

/** @param {string} url @param {object} [body] */
async function call(url, body) {
  const response = await fetch(url, body && { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${url} answered ${response.status}`);
  return response.json();
}

/** Customers leave if their job fails, or if it is one of the slow ones. @param {number} n */
async function customer(n) {
  const user = `customer${n}`;
  /** @param {string} event */
  const track = (event) => call(`${TELEMETRY_URL}/v1/track`, { userId: user, event, messageId: crypto.randomUUID(), timestamp: new Date() });
  await track("Help Opened");
  if (n > 40) return;
  await pause(10);
  await track("Ticket Created");
  const text = `How long do I steep the tea of order ${n}?${n % 8 === 1 ? " It is urgent." : ""}`;
  const { job } = await call(`${DESK_URL}/api/tickets`, { user, ticket: n, text });
  let state = "PENDING";
  for (const deadline = Date.now() + 120_000; state === "PENDING"; await pause(100)) {
    if (Date.now() > deadline) throw new Error(`the job of ticket ${n} did not end`);
    ({ state } = await call(`${DESK_URL}/jobs/${job}`));
  }
  if (state === "SUCCESS" && n % 4 !== 0) await track("Answer Accepted");
}

/** @param {import("playwright-core").Browser} browser @param {number} n */
async function agent(browser, n) {
  const context = await browser.newContext({
    userAgent: "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
  });
  const own = [DESK_URL, TELEMETRY_URL].map((url) => new URL(url).origin);
  await context.route((url) => !own.includes(url.origin), (route) => route.abort());
  await context.addCookies([{ name: "release", value: n <= 3 ? "1.0.0" : "1.1.0", url: DESK_URL }]);
  const page = await context.newPage();
  /** @param {string} text */
  const click = (text) => page.getByText(text, { exact: true }).click().then(() => pause(200));
  await page.goto(DESK_URL);
  await page.evaluate((id) => watershed.identify(id), `agent${n}`);
  await page.getByLabel("Search").pressSequentially("tea", { delay: 50 });
  await click(`Tea order ${100 + n}`);
  await click("Report");
  if (n % 3 === 1) await click("Owner");
  if (n % 3 !== 0) await click("Reply");
  else await click("History").then(() => page.getByRole("heading", { name: /went wrong|Error/ }).waitFor());
  // A browser that is closed takes the requests with it that are under way.
  await page.evaluate(() => watershed.flush());
  await page.goto("about:blank");
  await pause(300);
  await context.close();
}

// Two at a time, as many as the worker has threads, so that no job waits for another.
const waiting = Array.from({ length: 48 }, (_, index) => index + 1).values();
await Promise.all(
  [1, 2].map(async () => {
    for (const n of waiting) await customer(n);
  }),
);
const args = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? execSync("command -v chromium").toString().trim(), args });
for (let n = 1; n <= 6; n++) await agent(browser, n);
await browser.close();
