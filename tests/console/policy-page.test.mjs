/** @file The page of a tenant's policy in the console. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, startBrowser, visit } from "./support/browser.mjs";
import { adminsOf, event } from "./support/policies.mjs";
import { eventually, startServer } from "./support/server.mjs";

const admin_key = crypto.randomUUID();
const server = await startServer({ admin_key, lake_retention: "30d", flush_interval: "1s" });
after(() => server.kill());

test("the page shows a retention that waits, and asks before an exemption is lost", async (t) => {
  const { operator, admin, key } = await adminsOf(server, "exempt", admin_key);
  const NOT_ON_THE_PAGE = { keep_columns: ["invites.token"] };
  const EXEMPT = { rules: [{ name: "keep", where: "service:pay", sample: 1 }], ...NOT_ON_THE_PAGE };
  await admin.apply(EXEMPT);
  await operator.json("policy?defaults=true", { rules: [{ name: "pay", where: "service:pay", drop: true }] });
  const events = Array.from({ length: 10 }, (_, at) => event(`0 ${at}`, 0));
  await admin.send(events.map((one, at) => ({ ...one, service_name: "pay", log_level: at ? "info" : "error" })));
  await operator.apply("retention: {log: 7d}", "--yes");
  const { page, close } = await startBrowser();
  t.after(close);
  await page.addInitScript((key) => sessionStorage.setItem("key", key), key);
  await visit(page, server, "usage", { tab: "policy" });
  assert.match(await page.locator("main").innerText(), /of log stays 30d until.*operator's document also applies/s);
  await page.getByRole("button", { name: "Delete the rule keep" }).click();
  await page.getByRole("button", { name: "Apply", exact: true }).click();
  assert.match(await page.locator("dialog").innerText(), /"keep": exempt.*drops 10 .*10 log of pay, 1 of them errors/s);
  assert.deepEqual((await admin.json("policy")).policy, EXEMPT);
  await click(page.getByRole("button", { name: "Apply it" }));
  await eventually(async () => assert.deepEqual((await admin.json("policy")).policy, NOT_ON_THE_PAGE));
});
