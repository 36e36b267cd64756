/**
 * @file Each fingerprint that a release has given keeps its events. To record them again, name the binaries of the
 * releases in RECORD_BUGS, between spaces and the oldest first.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { after, test } from "node:test";
import { capture, FOLDER, raised, storedBugs } from "./support/bugs.mjs";
import { freeAddress, killServers, startServer, TARGET } from "./support/server.mjs";

/** @import { Server } from "./support/server.mjs" */

const { Client } = createRequire(join(TARGET, "foreign/node/node_modules/"))("pg");
const FILE = join(FOLDER, "fingerprints.txt");
const BUGS = await storedBugs();
const CAPTURED = {
  "message/plain": { message: "order 7 is stuck" },
  "message/zh-balance": { message: "订单7支付失败" },
  "message/zh-cancelled": { message: "订单7已取消" },
  "chosen/own": { ...raised("ship"), fingerprint: ["a"] },
  "chosen/zh-other": { exception: [{ type: "E", value: "订单7已发货" }], fingerprint: ["{{ default }}", "a"] },
  "chosen/zh-split": { exception: [{ type: "E", value: "订单7已取消" }], fingerprint: ["{{ default }}", "a"] },
};
const VALUES = "SELECT service_name AS id, error_fingerprint AS value FROM events ORDER BY 1";
after(killServers);

/** Each event has a service of its own. @param {Server} node */
async function send(node, tenant = "default") {
  await node.json("/v1/native", BUGS, { "x-scope-orgid": tenant });
  const captured = Object.entries(CAPTURED).map(([id, event]) => ({ ...event, tags: { "service.name": id } }));
  await capture(node, tenant, captured);
  return node;
}

/** Release 0.1.2 has no endpoint for Sentry. @param {Server} node */
async function valuesOf(node) {
  await send(node).catch((error) => assert.equal(error.actual, 404));
  return node.sql(VALUES);
}

const pg_addr = await freeAddress();
const server = await send(await startServer({ pg_addr }));
if (process.env.RECORD_BUGS) {
  const columns = [];
  for (const binary of process.env.RECORD_BUGS.split(" ")) columns.push(await startServer({ binary }).then(valuesOf));
  columns.push(await server.sql(VALUES));
  const line = ({ id }) => [id, ...columns.map((all) => all.find((one) => one.id === id)?.value ?? "-")].join(" ");
  writeFileSync(FILE, `${columns.at(-1).map(line).join("\n")}\n`);
}

/** An event, and its values in 0.1.2, 0.1.3, 0.1.4 and now. */
const ROWS = readFileSync(FILE, "utf8")
  .trim()
  .split("\n")
  .map((line) => line.split(" "));
const [LAST, NOW] = [3, 4];
/** @param {string} value */
const having = (value) => ROWS.filter((row) => row.includes(value)).map(([id]) => id);
/** @param {{ id: string }[]} rows */
const ids = (rows) => rows.map((row) => row.id).sort();
/** @param {string} id */
const rowOf = (id) => ROWS.find((row) => row[0] === id) ?? assert.fail(id);
/** The corpus lacks the events that these are split from or joined with. */
const ALONE = ["browser/dom-selector", "tail-call/mapped"];
/** Values of each release whose groups were split, joined and renamed. */
const CHANGED = [
  rowOf("go/receipt-nil/1/otel")[1],
  rowOf("node/buffer-size/1/otel")[2],
  rowOf("subclass/mapped/firefox")[LAST],
  rowOf("message/zh-balance")[LAST],
];

test("the values are the recorded ones, and only groups that are split or joined have new ones", async () => {
  assert.deepEqual(
    (await server.sql(VALUES)).map(({ id, value }) => [id, value]),
    ROWS.map((row) => [row[0], row[NOW]]),
  );
  const changed = ROWS.filter((row) => row[LAST] !== row[NOW]);
  const isAlone = (row) => ROWS.every((other) => (other[LAST] === row[LAST]) === (other[NOW] === row[NOW]));
  assert.deepEqual([...new Set(changed.filter(isAlone).map(([id]) => id.split("/", 2).join("/")))], ALONE);
});

test("a statement finds the events of each value of each release", async () => {
  for (let column = 1; column <= NOW; column++) {
    const known = ROWS.filter((row) => row[column] !== "-");
    const names = known.map((row) => `'${row[column]}'`);
    const found = await server.sql(`SELECT * FROM (${VALUES}) WHERE value IN (${names}) ORDER BY 1`);
    assert.deepEqual(
      found.filter(({ id }) => rowOf(id)[column] !== "-").map(({ id, value }) => [id, value]),
      known.map((row) => [row[0], row[column]]),
    );
  }
});

test("parameters, searches, streams and links take earlier values", async (t) => {
  const [host, port] = pg_addr.split(":");
  const client = new Client({ host, port, user: "default", database: "default" });
  await client.connect();
  t.after(() => client.end());
  const select = "SELECT service_name AS id FROM events WHERE";
  const sql = `${select} error_fingerprint = $1`;
  for (const value of CHANGED) {
    const expected = having(value).sort();
    const search = `error_fingerprint:${value}`;
    const found = {
      http: await server.json("/v1/sql", { sql, params: [value] }),
      grpc: JSON.parse(await server.cli("query", sql, "--param", JSON.stringify(value), "--format", "json")),
      postgres: (await client.query({ name: "prepared", text: sql, values: [value] })).rows,
      array: (await client.query(`${select} error_fingerprint = ANY($1)`, [[value]])).rows,
      search: await server.sql(`${select} search('${search}')`),
    };
    for (const [name, rows] of Object.entries(found)) assert.deepEqual(ids(rows), expected, `${name} ${value}`);

    const current = new Set(expected.map((id) => rowOf(id)[NOW]));
    const { groups } = await server.json(`/v1/errors?q=${search}`);
    assert.deepEqual(new Set(groups.map((one) => one.fingerprint)), current);
    assert(current.has((await server.json(`/v1/errors/${value}`)).fingerprint));

    const where = `error_fingerprint = '${value}'`;
    const stream = await server.request(`/v1/stream?${new URLSearchParams({ from: "earliest", where })}`);
    let text = "";
    for await (const piece of stream.body.pipeThrough(new TextDecoderStream())) {
      text += piece;
      if (expected.every((id) => text.includes(`"${id}"`))) break;
    }
    assert(expected.every((id) => text.includes(`"${id}"`)));
  }
  const moved = await server.json(
    `/v1/errors/${CHANGED[2]}?last=true&from=2020-01-01T00:00:00Z&to=2020-01-02T00:00:00Z`,
  );
  assert.equal(moved.fingerprint, rowOf("subclass/mapped/chromium")[LAST]);
});

test("the function has an earlier value that its statement names", async () => {
  const value = rowOf("messages/zh-balance/1/otel")[LAST];
  const call = "exception_fingerprint(error_type, error_message, error_stack)";
  const sql = `SELECT ${call}, count(*) AS n FROM events GROUP BY 1 HAVING ${call} = $1`;
  const [row] = await server.json("/v1/sql", { sql, params: [value] });
  assert.deepEqual(Object.values(row), [value, having(value).length]);
});

test("a rule or a deletion takes the events that it took in the last release", async () => {
  const names = ["subclass/mapped/chromium", "date/plain/chromium", "json/mapped/firefox", "message/zh-balance"].map(
    (id) => rowOf(id)[LAST],
  );
  const named = ROWS.filter((row) => names.includes(row[LAST])).map(([id]) => id);
  assert(named.length < names.flatMap(having).length);
  const where = `error_fingerprint:(${names.join(" OR ")})`;
  const headers = (/** @type {string} */ tenant) => ({ "x-scope-orgid": tenant });
  const left = async (/** @type {string} */ tenant) =>
    ids(await server.json("/v1/sql", { sql: VALUES }, headers(tenant)));
  const others = ROWS.map(([id]) => id).filter((id) => !named.includes(id));

  await server.json("/v1/policy", { rules: [{ name: "noise", where, drop: true }] }, headers("dropped"));
  await send(server, "dropped");
  assert.deepEqual(await left("dropped"), others.toSorted());
  await send(server, "deleted");
  await server.cli("lake", "delete", "--tenant", "deleted", "--search", where, "--since", "1h", "--yes");
  assert.deepEqual(await left("deleted"), others.toSorted());

  // The search of a group takes it in all browsers.
  const { search } = await server.json(`/v1/errors/${names[0]}`);
  await server.json("/v1/policy", { rules: [{ name: "noise", where: search, drop: true }] }, headers("group"));
  await send(server, "group");
  assert.equal(ROWS.length - (await left("group")).length, 3);
});

test("a rule gains no line by a template of the last release", async () => {
  const lines = ["7", "订单7支付失败", "用户7登录成功", "started"];
  const drop = (/** @type {string} */ where) => ({ name: "drop", where, drop: true });
  for (const [tenant, rules, expected] of [
    ["old", [drop('template:"<*>"')], lines.slice(1)],
    ["new", [drop('template:("用户<*>登录成功" OR started)')], lines.slice(0, 2)],
    ["excluded", [drop('is_log:true -template:"<*>"')], lines.slice(0, 3)],
    ["kept", [{ name: "keep", where: 'template:("<*>" OR a)', sample: 1 }, drop("is_log:true")], lines.slice(0, 3)],
  ]) {
    const call = (path, body) => server.json(`/v1/${path}`, body, { "x-scope-orgid": tenant });
    await call("policy", { rules });
    await call(
      "native",
      lines.map((log_message) => ({ event_type: "log", event_name: "l", log_message })),
    );
    assert.deepEqual(
      ids(await call("sql", { sql: "SELECT log_message AS id FROM events" })),
      expected.toSorted(),
      tenant,
    );
  }
});
