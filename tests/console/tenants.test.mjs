/** @file The list of tenants with data, and the way from an empty tenant to them. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { click, press, startBrowser, visit } from "./support/browser.mjs";
import { logs } from "./support/data.mjs";
import { eventually, killServers, startServer, temporaryFolder } from "./support/server.mjs";

const ADMIN = crypto.randomUUID();
const server = await startServer({ admin_key: ADMIN, flush_interval: "1s" });
const { page, close } = await startBrowser();
after(() => close().finally(killServers));
for (const tenant of ["acme", "beta", "secret"])
  await server.json("/v1/native", logs(tenant, 2), { "x-scope-orgid": tenant });

/** @param {string} scope @param {...string} tenants */
const keyOf = async (scope, ...tenants) => (await server.json("/v1/keys", { scopes: [scope], tenants })).secret;
const bearer = (/** @type {string} */ key) => ({ authorization: `Bearer ${key}` });
const listed = async (/** @type {string} */ key) => (await server.json("/v1/tenants", undefined, bearer(key))).tenants;
const texts = (/** @type {string} */ selector) => page.locator(selector).allInnerTexts();

/** @param {string} key */
async function use(key) {
  await visit(page, server, "guide");
  await page.evaluate((key) => sessionStorage.setItem("key", key), key);
}

test("a key gets only the tenants with data that it may query", async () => {
  assert.deepEqual(await listed(await keyOf("query", "acme")), ["acme"]);
  assert.deepEqual(await listed(await keyOf("admin", "empty")), []);
  assert.deepEqual(await listed(await keyOf("query", "beta", "empty", "acme")), ["acme", "beta"]);
  await eventually(async () => assert.deepEqual(await listed(ADMIN), ["_audit", "acme", "beta", "secret"]));
  assert.deepEqual(await listed(await keyOf("query", "*")), ["acme", "beta", "secret"]);
  assert.equal((await server.request("/v1/tenants", undefined, bearer(await keyOf("ingest", "*")))).status, 403);
});

test("an empty tenant names them, and leads to their events", async () => {
  await use(ADMIN);
  await visit(page, server, "");
  assert.deepEqual(await texts("#tenant b, h1, .other-tenants a"), [
    "default",
    "This tenant has no events",
    "acme",
    "beta",
    "secret",
  ]);
  await use(await keyOf("query", "default", "acme"));
  await visit(page, server, "logs");
  assert.deepEqual(await texts(".other-tenants a"), ["acme"]);
  await press(page, "acme");
  assert.deepEqual(await texts("#tenant b, td.text"), ["acme", "acme-1", "acme-0"]);
  await use(await keyOf("query", "empty"));
  await visit(page, server, "");
  assert.deepEqual(await texts("#tenant b, h1, .other-tenants"), ["empty", "Send your first event"]);
});

test("a key for several tenants opens the first, and can leave one that it may not read", async () => {
  await use(await keyOf("query", "beta", "acme"));
  await visit(page, server, "logs");
  assert.deepEqual(await texts("#tenant b"), ["acme"]);
  await page.goto(`${server.http}/console/logs?tenant=secret`);
  await page.locator("#tenant").click();
  await page.getByRole("button", { name: "beta" }).click();
  await page.getByText("beta-0").waitFor();
  await click(page.locator("#tenant"));
  await page.getByLabel("Name").fill("acme");
  await page.keyboard.press("Enter");
  await page.getByText("acme-0").waitFor();
});

test("a tenant whose events are deleted leaves the list", async () => {
  await server.cli("lake", "delete", "--tenant", "secret", "--search", "event_type:log", "--since", "1h", "--yes");
  await eventually(async () => assert.deepEqual(await listed(ADMIN), ["_audit", "acme", "beta"]));
});

test("the list needs no data file that a ledger covers", async () => {
  const folders = { data_dir: temporaryFolder(), lake_dir: temporaryFolder() };
  const files = (/** @type {RegExp} */ pattern) =>
    readdirSync(folders.lake_dir, { recursive: true }).flatMap((name) =>
      pattern.test(name) ? join(folders.lake_dir, name) : [],
    );
  const first = await startServer({ ...folders, flush_interval: "1s", "lake.usage_interval": "1s" });
  await first.json("/v1/native", logs("a", 1), { "x-scope-orgid": "acme" });
  const recorded = () => files(/_usage.*json$/).map((file) => JSON.parse(readFileSync(file, "utf8")).stored);
  await eventually(() => assert.match(JSON.stringify(recorded()), /acme/));
  await first.stop();
  rmSync(join(folders.data_dir, "lake-cache"), { recursive: true, force: true });
  const node = await startServer(folders);
  assert.equal(files(/\.parquet$/).map((file) => rmSync(file)).length, 1);
  assert.deepEqual(await node.json("/v1/tenants"), { tenants: ["acme"] });
});
