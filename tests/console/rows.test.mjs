/** @file Database rows: true differences, the history of a row, and who changed it. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { changedColumns } from "../../console/ui/row-change.js";
import { press, startBrowser, visit } from "./support/browser.mjs";
import { startServer } from "./support/server.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const START = Date.now() - 60_000;
const PLACEHOLDER = "__debezium_unavailable_value";
const [OWN, SHARED] = ["a", "b"].map((digit) => digit.repeat(32));
let lsn = 10;

/** Changes of one transaction share their time. @param {string} operation @param {object} more */
const change = (operation, more) => ({
  ...{ operation, dbSystem: "postgresql", schema: "public", table: "products", primaryKey: "1" },
  ...{ timestamp: START, lsn: `0/${lsn++}`, ...more },
});

/** The text of each entry of the history, without its time. */
const entries = async () =>
  (await page.locator(".history > li").allInnerTexts()).map((text) => text.replace(/\s+/g, " ").slice(24).trim());

test("only a value that was sent and differs is a change", () => {
  for (const [db_before, db_after, expected, db_system] of [
    ['{"id":1,"a":1,"b":2}', '{"id":1,"a":1,"b":3}', ["b"]],
    ['{"id":1}', '{"id":1,"a":1}', null],
    [undefined, '{"id":1,"a":1}', null],
    ['{"id":1,"a":"large"}', '{"id":1}', []],
    ['{"a":"x"}', `{"a":"${PLACEHOLDER}","b":["${PLACEHOLDER}"],"c":"${btoa(PLACEHOLDER)}"}`, []],
    ['{"a":null,"b":"1"}', '{"a":"null","b":1}', ["a", "b"]],
    ['{"a":1,"b":1}', '{"a":1,"c":1}', ["c", "b"], "mongodb"],
  ])
    assert.deepEqual(
      changedColumns({ db_operation: "UPDATE", db_before, db_after, db_system }),
      expected,
      `${db_after}`,
    );
});

test("a row's history is two clicks away, compares with the previous change and names who made each", async () => {
  const changes = [
    change("UPDATE", { before: { id: 1 }, after: { id: 1, stock: 9, text: "long" } }),
    change("UPDATE", { after: { id: 1, stock: 8, text: PLACEHOLDER }, traceId: OWN }),
    change("UPDATE", { after: { id: 1, stock: 8, text: null }, traceId: SHARED, sessionId: "own" }),
    change("INSERT", { primaryKey: "2", after: { id: 2 } }),
    change("INSERT", { table: "orders", after: { id: 1 } }),
  ];
  await server.json("/v1/cdc", changes.reverse());
  const span = { event_type: "trace", event_name: "POST /checkout", service_name: "web" };
  await server.send([
    { ...span, event_name: "middleware", trace_id: OWN, parent_id: "1".repeat(16), timestamp: new Date(START) },
    { ...span, trace_id: OWN, actor_id: "ada", session_id: "visit" },
    ...["bob", "eve"].map((actor_id) => ({ ...span, trace_id: SHARED, actor_id, session_id: actor_id })),
  ]);
  const other = { "x-scope-orgid": "other" };
  await server.json("/v1/cdc", change("DELETE", { before: { id: 1 } }), other);
  await server.json("/v1/native", { ...span, trace_id: OWN, actor_id: "foreign" }, other);

  await visit(page, server, "rows");
  assert.match(await page.locator("tbody").innerText(), /^products public\s+4\s+1\s+3\s+0\s.*\norders public\s+1\s/);
  await press(page, "products");
  assert.match(await page.locator("tbody").innerText(), /^2\s+insert.*\s+1\s+update\s*text long → NULL\s+web/);
  await press(page, "1");
  const compared = "2 unchanged Old values not sent: compared with the previous stored change.";
  assert.deepEqual(await entries(), [
    `update text long → NULL ${compared} web POST /checkout Open trace Watch replay`,
    `update stock 9 → 8 ${compared} ada web POST /checkout Open trace Watch replay`,
    "update stock 9 old value not sent text long old value not sent 1 unchanged No trace id",
  ]);
  assert.match(await page.locator("main footer").innerText(), /ALTER TABLE public.products REPLICA IDENTITY FULL/);
  const replays = await page.getByRole("link", { name: "Watch replay" }).all();
  const links = await Promise.all(replays.map((link) => link.getAttribute("href")));
  assert.match(links.join(" "), /id=own .*id=visit$/);
  await press(page, "Open trace");
  assert.match(page.url(), new RegExp(`id=${SHARED}`));
});

test("a row belongs to its database, keeps an unchanged large value, and shows a gap", async () => {
  const record = (database, action, values, more = {}) => ({
    ...{ action, cluster: "7", database, schema: "public", table: "users", lsn: `0/${lsn++}`, pk: [{ name: "id" }] },
    ...{ timestamp: START + lsn, ...more },
    [action === "D" ? "identity" : "columns"]: Object.entries(values).map(([name, value]) => ({ name, value })),
  });
  await server.json("/v1/cdc", [
    record("shop", "I", { id: 1, name: "Ada", bio: "long" }),
    record("staging", "I", { id: 1, name: "Bob" }),
    record("shop", "U", { id: 1, name: "Eve" }),
    record("staging", "D", { id: 1 }),
  ]);
  await visit(page, server, "rows");
  assert.match(await page.locator("tbody").innerText(), /users shop.public\s+2\s.*users staging.public\s+2\s/s);
  const states = async () => {
    await visit(page, server, "rows", { table: "users", id: "1" });
    return (await page.locator("main .card").allInnerTexts()).map((text) => text.replace(/\s+/g, " "));
  };
  const [deleted, , living, changes] = await states();
  assert.equal(deleted.trim(), "Deleted staging.public.users");
  assert.equal(living, "Latest values shop.public.users id 1 name Eve bio (from an earlier change) long");
  assert.match(changes, /name Ada → Eve/);

  await server.json(
    "/v1/cdc",
    record("shop", "G", {}, { table: undefined, schema: undefined, reason: "the slot is new" }),
  );
  const [other, , doubted, withGap] = await states();
  assert.equal(other, deleted);
  assert.match(doubted, /^Latest values before a gap .* name Eve/);
  assert.match(withGap, /gap Changes may be missing here: the slot is new/);
  for (const [parameters, has] of [
    [{}, true],
    [{ table: "users", database: "shop" }, true],
    [{ table: "users", database: "staging" }, false],
  ]) {
    await visit(page, server, "rows", parameters);
    assert.equal(/1 gap.*all tables of shop\s+the slot is new/s.test(await page.locator("main").innerText()), has);
  }
});

test("numbers keep their digits, and nothing is compared across a truncation or a large value", async () => {
  const at = (/** @type {string} */ operation, more = {}) => change(operation, { table: "sums", ...more });
  const truncate = () => at("TRUNCATE", { primaryKey: undefined });
  const records = [
    truncate(),
    at("INSERT", { after: { sum: "#1" } }),
    at("UPDATE", { after: { sum: "#2" } }),
    at("UPDATE", { after: { sum: "x".repeat(70_000) } }),
    at("UPDATE", { after: { sum: 3 } }),
    truncate(),
    truncate(),
  ];
  const digits = "0.1000000000000000000";
  const body = JSON.stringify(records).replace(/"#(\d)"/g, `${digits}$1`);
  assert((await fetch(`${server.http}/v1/cdc`, { method: "POST", body })).ok);
  await visit(page, server, "rows", { table: "sums", id: "1" });
  assert.deepEqual(
    (await entries()).map((text) => text.replace(/ (Old values|No trace).*/, "")),
    [
      "truncate sum 3",
      "update sum 3 old value not sent",
      "update The values are large: open the change by its time.",
      `update sum ${digits}1 → ${digits}2`,
      `insert sum ${digits}1`,
    ],
  );
  await page.getByRole("heading", { name: "Deleted" }).waitFor();
});
