/** @file The console on a server that requires API keys. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { idle, press, rows, settled, startBrowser, visit } from "./support/browser.mjs";
import { logs } from "./support/data.mjs";
import { eventually, startServer } from "./support/server.mjs";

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

test("a tenant's admin creates and revokes its own keys, and sees no others", async () => {
  const create = async (/** @type {string} */ tenant) =>
    (await server.cli("keys", "create", "--tenant", tenant, "--scope", "admin", "--name", `${tenant} admin`)).trim();
  const [own, foreign] = [await create("tea"), await create("coffee")];
  await page.goto(`${server.http}/console/keys`);
  await signIn(own);
  await press(page, "Create key");
  await page.getByLabel("Name").fill("<b>Ada</b>");
  await page.getByLabel("Expires in").fill("90d");
  assert.equal(await page.getByLabel("Tenants").inputValue(), "tea");
  await page.getByLabel("Tenants").fill("coffee");
  await page.keyboard.press("Enter");
  await page.getByRole("alert").getByText("only for its own tenants").waitFor();
  await page.getByLabel("Tenants").fill("tea");
  await page.keyboard.press("Enter");
  const secret = await page.locator(".secret").innerText();
  await page.context().grantPermissions(["clipboard-read"]);
  await press(page, "Copy");
  assert.equal((await page.evaluate(() => navigator.clipboard.readText())).trim(), secret);
  await press(page, "Done");
  assert(!(await page.content()).includes(secret));
  assert.deepEqual(await page.locator("td b").allInnerTexts(), ["<b>Ada</b>", "tea admin"]);

  const id = secret.split("_")[1];
  const listed = (await server.json("/v1/keys")).keys.find((/** @type {{ id: string }} */ key) => key.id === id);
  assert.deepEqual([listed.scopes, listed.expires_at_ms - listed.created_at_ms], [["query"], 90 * 86_400_000]);
  const status = async (/** @type {string} */ key, /** @type {string} */ path, /** @type {object} */ body) =>
    (await server.request(path, body, { "x-api-key": key })).status;
  assert.equal(await status(foreign, `/v1/keys/${id}/revoke`, {}), 404);
  assert.equal(await status(own, "/v1/keys", { scopes: ["query"], tenants: ["*"] }), 403);
  assert.equal(await status(own, "/v1/keys", { scopes: ["query"], tenants: ["tea"], expires: "1d" }), 400);
  assert.equal(await status(secret, "/v1/sql", { sql: "SELECT 1" }), 200);
  await press(page, "Revoke <b>Ada</b>");
  await press(page, "Revoke");
  await page.getByText("revoked").waitFor();
  assert.equal(await status(secret, "/v1/sql", { sql: "SELECT 1" }), 401);
  const sql = `SELECT event_name FROM events WHERE data LIKE '%${id}%' AND event_name LIKE 'key.%' ORDER BY timestamp`;
  await eventually(async () =>
    assert.deepEqual(await server.json("/v1/sql", { sql }, { "x-scope-orgid": "_audit" }), [
      { event_name: "key.created" },
      { event_name: "key.revoked" },
    ]),
  );
});

test("a key reaches new tabs only if it is remembered, until it is cleared", async () => {
  const key = (await server.cli("keys", "create", "--tenant", "acme", "--scope", "query")).trim();
  const newTab = async () => {
    const tab = await page.context().newPage();
    await tab.goto(`${server.http}/console/keys`);
    return tab;
  };
  const first = await newTab();
  await first.getByLabel("Remember on this device").check();
  await first.getByLabel("API key").fill(key);
  await first.keyboard.press("Enter");
  await first.getByText("Only admins manage keys").waitFor();
  const second = await newTab();
  await second.getByText("Only admins manage keys").waitFor();
  await press(second, "Settings");
  await second.getByLabel("API key").fill("");
  await second.keyboard.press("Enter");
  await second.getByRole("dialog", { name: "Sign in" }).waitFor();
  await (await newTab()).getByRole("dialog", { name: "Sign in" }).waitFor();
});

test("the first key of an open node is an admin's, and keeps the console signed in", async (context) => {
  const open = await startServer();
  context.after(open.kill);
  await page.bringToFront();
  await visit(page, open, "keys");
  await press(page, "Create key");
  await page.getByLabel("Tenants").fill("acme");
  await page.keyboard.press("Enter");
  await page.getByRole("dialog", { name: "no lasting admin key" }).getByRole("button", { name: "Cancel" }).click();
  assert.deepEqual((await open.json("/v1/keys")).keys ?? [], []);
  await page.getByLabel("Tenants").fill("*");
  await page.keyboard.press("Enter");
  await page.getByText("requests without a key are now refused").waitFor();
  await page.getByText("your key").waitFor();
  assert.equal((await open.request("/v1/keys")).status, 401);
});
