/** @file The console on a server that requires API keys. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { idle, rows, settled, startBrowser } from "./support/browser.mjs";
import { logs } from "./support/data.mjs";
import { startServer } from "./support/server.mjs";

const server = await startServer({ admin_key: crypto.randomUUID() });
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

/** @param {string} key */
async function signIn(key) {
  await page.getByLabel("API key").fill(key);
  await page.keyboard.press("Enter");
}

test("a key that may only read shows its tenant, live too, and cannot administer the cluster", async () => {
  const key = (await server.cli("keys", "create", "--tenant", "acme", "--scope", "query")).trim();
  const send = (/** @type {string} */ name) => server.json("/v1/native", logs(name, 1), { "x-scope-orgid": "acme" });
  await send("stored");
  await server.send(logs("foreign", 1));
  /** @type {string[]} */
  const urls = [];
  page.on("request", (request) => urls.push(request.url()));
  await page.goto(`${server.http}/console/explore?live=1`);
  await signIn("wrong");
  await page.locator("dialog [role=alert]").waitFor();
  await signIn(key);
  await settled(page);
  await send("streamed");
  await rows(page).getByText("streamed-0").waitFor();
  assert.deepEqual(await rows(page).locator(".grow").allTextContents(), ["streamed-0", "stored-0"]);

  await page.goto(`${server.http}/console/cluster`);
  await idle(page);
  assert.match(await page.locator("main").innerText(), /Archive backlog.*Dead letters.*admin/s);
  assert.equal(
    (await server.request("/v1/dead-letters/replay", { names: [] }, { authorization: `Bearer ${key}` })).status,
    403,
  );
  assert(!urls.some((url) => url.includes(key)));

  await page.goto(`${server.http}/console/explore?live=1`);
  await settled(page);
  await server.cli("keys", "revoke", key.split("_")[1]);
  await page.locator("dialog [role=alert]").waitFor();
});
