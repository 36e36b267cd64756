/** @file Access logs, stack traces and cursors after an upgrade from release 0.1.4, whose binary RELEASED_BINARY names. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { clientOf } from "./support/policies.mjs";
import { ROOT, startServer, temporaryFolder } from "./support/server.mjs";

/** @import { Server } from "./support/server.mjs" */

const binary = process.env.RELEASED_BINARY;
assert(binary, "RELEASED_BINARY is not set");
const admin_key = crypto.randomUUID();
const settings = { admin_key, data_dir: temporaryFolder(), shards: 3 };
const recorded = (/** @type {string} */ name) => readFileSync(join(ROOT, "crates/sources/tests/access_logs", name));

/** @param {Server} server @param {string} tenant @param {string} path @param {string | Buffer<ArrayBuffer>} body */
async function post(server, tenant, path, body, type = "application/x-protobuf") {
  const headers = { "content-type": type, "x-scope-orgid": tenant, "x-api-key": admin_key, connection: "close" };
  const response = await fetch(`${server.http}/v1/${path}`, { method: "POST", headers, body });
  assert(response.ok, await response.text());
}

/** Sends what Traefik sent for three requests, and lines of the application: with its status in an attribute, and with stack traces. @param {Server} server @param {string} tenant */
async function sendTraefik(server, tenant) {
  await post(server, tenant, "traces", recorded("traefik-spans.pb"));
  await post(server, tenant, "logs", recorded("traefik-logs.pb"));
  const attributes = [{ key: "http.response.status_code", value: { intValue: 200 } }];
  const escaped = JSON.stringify({ log: `${recorded("nginx.log")}`.split("\n")[1] }).replaceAll("/pay", "\\/p\\u0061y");
  const logRecords = [{ body: { stringValue: "served" }, attributes }, { body: { stringValue: escaped } }];
  const traceback = 'Traceback (most recent call last):\n  File "shop.py", line 7, in buy\n    cart[0]\nKeyError: 0';
  const sent = [{ key: "exception.type", value: { stringValue: "KeyError" } }];
  logRecords.push(
    { body: { stringValue: traceback } },
    { body: { stringValue: `sent\n${traceback}` }, attributes: sent },
  );
  await clientOf(server, tenant, admin_key).json("logs", { resourceLogs: [{ scopeLogs: [{ logRecords }] }] });
}

/** @param {Server} server @param {string} tenant */
async function stored(server, tenant) {
  const rows = await clientOf(server, tenant, admin_key).sql(
    "SELECT coalesce(log_message, span_id) AS row FROM events",
  );
  return rows.map(({ row }) => row).sort();
}

const SEARCHES = [
  ...["http_path:/pay", "http_status:200", "http_status:5xx OR http_method:GET", "route:/pay", "duration:<1h"],
  ...["status_code:*", "http_user_agent:curl*", "is_crawler:true", "is_error:true", "/pay", "word:pay"],
  ...["error_type:KeyError", "error_stack:* OR error_fingerprint:*"],
];
const RULES = [
  ...SEARCHES.map((where) => ({ where, drop: true })),
  ...["http_status:200", "-http_status:5xx", "is_crawler:false", "-error_type:*"].map((where) => ({
    where,
    sample: 0.000001,
  })),
];

/** @param {Server} server @param {string} tenant @param {string} search */
const remove = (server, tenant, search) =>
  server.cli("lake", "delete", "--tenant", tenant, "--search", search, "--since", "10y", "--yes");

const released = await startServer({ ...settings, binary });
/** What the release leaves of the events, by each rule and by each deletion. @type {Record<string, string[][]>} */
const left = { rules: [], deletions: [] };
for (const [at, rule] of RULES.entries()) {
  for (const tenant of [`old${at}`, `new${at}`])
    await clientOf(released, tenant, admin_key).json("policy", { rules: [{ name: "rule", ...rule }] });
  await sendTraefik(released, `old${at}`);
  left.rules.push(await stored(released, `old${at}`));
}
for (const [at, search] of SEARCHES.slice(0, 2).entries()) {
  await sendTraefik(released, `deleted${at}`);
  await remove(released, `deleted${at}`, search);
  left.deletions.push(await stored(released, `deleted${at}`));
}
await sendTraefik(released, "plain");
await released.cli("cluster", "spread", "paged", "3");
const lines = Array.from({ length: 40 }, (_, at) => ({ body: { stringValue: `${at}` } }));
await clientOf(released, "paged", admin_key).json("logs", { resourceLogs: [{ scopeLogs: [{ logRecords: lines }] }] });
/** @param {Server} server @param {string} more @returns {Promise<{ log_message: string, _cursor: string }[]>} */
const search = (server, more) => clientOf(server, "paged", admin_key).json(`search?columns=log_message&${more}`);
const inReleasedOrder = await search(released, "");
await released.stop();
const server = await startServer(settings);
after(server.kill);

test("a search by status finds the lines of access logs, and their requests count once", async () => {
  const client = clientOf(server, "found", admin_key);
  await sendTraefik(server, "found");
  const figures = `SELECT count(*) FILTER (WHERE is_request) AS requests, count(*) FILTER (WHERE is_product_event) AS views,
    count(error_fingerprint) FILTER (WHERE http_status IS NOT NULL) AS exceptions, count(*) FILTER (WHERE is_error) AS errors FROM events`;
  assert.deepEqual(await client.sql(figures), await clientOf(server, "plain", admin_key).sql(figures));
  assert.equal((await client.sql(figures))[0].requests, 3);
  await post(server, "found", "logs?service=traefik", recorded("traefik-json.log"), "application/x-ndjson");
  const q = encodeURIComponent("is_log:true service:traefik http_status:5xx");
  const found = await client.json(`search?q=${q}&columns=http_method,http_route,is_error`);
  const line = { http_method: "POST", http_route: "/pay", is_error: false, _cursor: "" };
  assert.deepEqual(
    [found.length, ...found.map((/** @type {object} */ row) => ({ ...row, _cursor: "" }))],
    [2, line, line],
  );
});

test("a stored rule takes the rows that it took", async () => {
  for (const [at, rule] of RULES.entries()) {
    await sendTraefik(server, `new${at}`);
    assert.deepEqual(await stored(server, `new${at}`), left.rules[at], JSON.stringify(rule));
  }
});

test("a deletion by a search takes the rows that it took, and one by a text takes the line", async () => {
  for (const [at, expected] of left.deletions.entries()) {
    await sendTraefik(server, `again${at}`);
    await remove(server, `again${at}`, SEARCHES[at]);
    assert.deepEqual(await stored(server, `again${at}`), expected, SEARCHES[at]);
  }
  const secrets = () =>
    clientOf(server, "again0", admin_key).sql(
      "SELECT DISTINCT event_type FROM events WHERE http_query LIKE '%hunter2'",
    );
  assert((await secrets()).some(({ event_type }) => event_type === "log"));
  await server.cli("lake", "delete", "--tenant", "again0", "--text", "hunter2", "--yes");
  assert.deepEqual(await secrets(), []);
});

test("a cursor of the release continues its list", async () => {
  const rows = inReleasedOrder.slice(0, 9);
  for (let page = 0; page < 4; page++) rows.push(...(await search(server, `limit=9&after=${rows.at(-1)?._cursor}`)));
  assert.deepEqual(rows, inReleasedOrder);
  const sent = lines.map(({ body }) => body.stringValue).reverse();
  const messages = (/** @type {typeof rows} */ list) => list.map((row) => row.log_message);
  assert.notDeepEqual(messages(rows), sent);
  assert.deepEqual(messages(await search(server, "")), sent);
});
