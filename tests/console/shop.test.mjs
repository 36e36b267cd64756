/** @file With `examples/shop`: from a search to a dashboard, and to an alert that reaches three real destinations. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { press, rows, settled, startBrowser, visit } from "./support/browser.mjs";
import { values } from "./support/charts.mjs";
import { settingsFile, startAlertmanager, startWebhookAndMail } from "./support/receivers.mjs";
import { eventually, startServer } from "./support/server.mjs";
import { startShop } from "./support/shop.mjs";

const [manager, receiver] = await Promise.all([startAlertmanager(), startWebhookAndMail()]);
const server = await startServer({
  config: settingsFile(`[alerts]
alertmanagers = ["${manager.url}"]
smtp_url = "${receiver.smtp}"
smtp_from = "watershed@example.com"
destinations.hook.webhook = "${receiver.webhook}"
destinations.mail.email = ["oncall@example.com"]`),
});
const shop = await startShop(server);
const { page, close } = await startBrowser();
after(() => Promise.all([shop.stop(), manager.stop(), receiver.stop(), server.kill()]).then(close));

const SEARCH = "service_name:orders event_type:trace error_type:KeyError";
const field = (/** @type {string} */ label) => page.getByLabel(label, { exact: true });

test("a search becomes a dashboard that is still there after a reload", async () => {
  // Of every six calls, the third has an unknown coupon.
  await shop.drive("coupons", "9");
  await visit(page, server, "explore");
  await field("Search").fill(SEARCH);
  await eventually(async () => {
    await field("Search").press("Enter");
    await settled(page);
    assert.equal(await page.locator(".summary h2").innerText(), "2 events");
  });
  await press(page, "Add to dashboard");
  await field("Title of the panel").fill("Unknown coupons");
  await field("Title of the new dashboard").fill("Checkout");
  await page.keyboard.press("Enter");
  await page.waitForURL(/dashboards\?/);
  await visit(page, server, "dashboards");
  await press(page, "Checkout");
  await page.getByRole("heading", { name: "Unknown coupons" }).waitFor();
  const [, ...bars] = await values(page.locator("ws-chart"));
  assert.equal(
    bars.reduce((sum, [, count]) => sum + Number(count), 0),
    2,
  );
});

test("its alert reaches Alertmanager, a webhook and a mailbox, leads to the events, and resolves", async () => {
  await visit(page, server, "explore", { q: SEARCH });
  await press(page, "Alert on this");
  const entries = { Name: "UnknownCoupons", "Interval of the group": "1s", Window: "20s" };
  for (const [label, value] of Object.entries(entries)) await field(label).fill(value);
  for (const name of ["hook", "mail"]) await field(name).check();
  await press(page, "Save");

  /** The newest status at the webhook, and the newest subject. */
  const newest = () =>
    [receiver.received("hook").at(-1)?.body.status, receiver.received("mail").at(-1)?.headers.subject].join();
  await eventually(async () => {
    await shop.drive("coupons", "3");
    assert.deepEqual(await page.locator(".active h2").allInnerTexts(), ["1 firing, 0 pending"]);
    assert.deepEqual(
      (await manager.alerts()).map(({ labels }) => labels.alertname),
      ["UnknownCoupons"],
    );
    assert.match(newest(), /^firing,.*firing.*UnknownCoupons/i);
  });
  assert.deepEqual(receiver.received("mail")[0].recipients, ["oncall@example.com"]);
  await page.goto(receiver.received("hook")[0].body.alerts[0].generatorURL);
  await rows(page).filter({ hasText: "KeyError" }).first().waitFor();

  await press(page, "Alerts");
  // Only other events show that the shop has recovered, and not stopped.
  await eventually(async () => {
    await shop.drive("load", "3");
    assert(await page.getByText("No active alerts").isVisible());
  });
  await eventually(async () => {
    assert.deepEqual(await manager.alerts(), []);
    assert.match(newest(), /^resolved,.*resolved.*UnknownCoupons/i);
    await visit(page, server, "alerts", { tab: "history" });
    const states = (await page.locator("td > .badge").allInnerTexts()).filter((state) => state !== "no data");
    assert.deepEqual(states.slice(0, 2), ["resolved", "firing"]);
  });
});
