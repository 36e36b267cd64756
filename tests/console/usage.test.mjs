/** @file Usage on three nodes: its figures beside SQL's and the lake's, a quota, and its page. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { click, press, startBrowser, visit } from "./support/browser.mjs";
import { eventually, startCluster, temporaryFolder } from "./support/server.mjs";
import { avoidMidnight } from "./support/usage.mjs";

const DAY = 86_400_000;
await avoidMidnight();

const lake = join(temporaryFolder(), "lake");
const admin_key = crypto.randomUUID();
const settings = { admin_key, lake_dir: lake, flush_interval: "2s", lake_usage_interval: "1s", lake_compaction: false };
const nodes = await startCluster(settings);
const { page, close } = await startBrowser();
after(() => Promise.all(nodes.map((node) => node.kill())).then(close));

const as = (tenant) => ({ "x-scope-orgid": tenant });
const TENANTS = ["acme", "globex"];
const events = (round, count) =>
  Array.from({ length: count }, (_, at) => ({
    id: `${round}-${at}`,
    event_type: at % 3 ? "log" : "track",
    event_name: "line",
    service_name: ["web", "cart", undefined][at % 4],
    timestamp: new Date(Date.now() - 1000 - (at % 5 ? 0 : (at % 7) * 40 * DAY)).toISOString(),
    log_message: at % 3 ? `cache miss for key ${at}` : undefined,
    attributes: { body: "x".repeat(200), size: at },
  }));
const TODAY = new Date().toISOString().slice(0, 10);
const YEAR = `from=${new Date(Date.now() - 365 * DAY).toISOString().slice(0, 10)}`;
const line = (row, count) => `${row.day} ${row.event_type} ${row.service ?? ""} ${count}`;

async function equalsSql(node) {
  const all = (await node.json(`/v1/usage?${YEAR}&all_tenants=true`)).rows.filter((row) => row.stored_events > 0);
  for (const tenant of TENANTS) {
    const sql = "SELECT day, event_type, service_name AS service, count(*) AS n FROM events GROUP BY 1, 2, 3";
    const expected = (await node.json("/v1/sql", { sql }, as(tenant))).map((row) => line(row, row.n)).sort();
    const own = (await node.json(`/v1/usage?${YEAR}`, undefined, as(tenant))).rows.filter(
      (row) => row.stored_events > 0,
    );
    for (const rows of [own, all.filter((row) => row.tenant === tenant)])
      assert.deepEqual(rows.map((row) => line(row, row.stored_events)).sort(), expected);
  }
}
const total = async (node, tenant) => (await node.json(`/v1/usage?${YEAR}&by=tenant`, undefined, as(tenant))).rows[0];
const filesOf = (ending) =>
  readdirSync(lake, { recursive: true })
    .filter((name) => ending.test(name))
    .map((name) => join(lake, name));

/** A node that is killed can leave files that it never committed. */
async function dataFiles(node) {
  const listed = await node.cli("lake", "files", "--json");
  return filesOf(/\.parquet$/).filter((file) => listed.includes(file));
}

test("stored events equal SQL's counts in both tiers and over a fail-over, and bytes those of the files", async () => {
  for (const [at, tenant] of TENANTS.entries()) {
    const batch = events("first", 300 * (at + 1));
    for (const node of [nodes[at], nodes[2]]) await node.json("/v1/native", batch, as(tenant));
  }
  await equalsSql(nodes[0]);
  assert.equal((await total(nodes[2], "globex")).received_events, 600, "the retry counts once");
  await eventually(() =>
    assert.match(readFileSync(filesOf(RegExp(`_usage/${TODAY}`))[0], "utf8"), /"received":.*globex/),
  );

  const { nodes: members } = await nodes[0].json("/v1/cluster");
  const leader = "abc".indexOf(members.find(({ controller }) => controller).zone.at(-1));
  const other = nodes[(leader + 1) % 3];
  const sending = (async () => {
    for (let round = 0; round < 20; round++) {
      const batch = events(round, 20);
      await eventually(() => other.json("/v1/native", batch, as("acme")));
    }
  })();
  await nodes[leader].kill();
  await sending;
  await eventually(() => equalsSql(other));
  assert.equal((await total(other, "acme")).stored_events, 700);
  assert.equal((await total(other, "globex")).received_events, 600, "the lake has the counts of a node that is down");
  assert.match((await other.json("/v1/usage")).warnings[0], /1 of the nodes did not answer/);

  nodes[leader] = await nodes[leader].startAgain();
  await eventually(async () => {
    const { rows } = await nodes[leader].json(`/v1/usage?${YEAR}&by=type&all_tenants=true`);
    const bytes = rows.reduce((sum, row) => sum + row.stored_bytes, 0);
    const onDisk = (await dataFiles(other)).reduce((sum, file) => sum + statSync(file).size, 0);
    assert(Math.abs(bytes / onDisk - 1) < 0.05, `${bytes} of ${onDisk}`);
  });
  await equalsSql(nodes[leader]);
});

test("a year is answered from the ledgers, without the files of past days", async () => {
  const before = await total(nodes[0], "acme");
  // A node remembers the counts of the files that it has read, and a new leader examines all days.
  async function restart() {
    await Promise.all(nodes.map((node) => node.stop()));
    nodes.splice(0, 3, ...(await Promise.all(nodes.map((node) => node.startAgain()))));
    await eventually(async () => assert.deepEqual((await nodes[0].json(`/v1/usage?from=${TODAY}`)).warnings, []));
  }
  const day = new Date(Date.now() - 2 * DAY).toISOString().slice(0, 10);
  const past = (files) => files.filter((file) => /[=/](\d{4}-\d\d(-\d\d)?)/.exec(file)[1] < day);
  const recorded = () =>
    past(filesOf(/_usage\/.*json$/)).flatMap((file) =>
      JSON.parse(readFileSync(file)).stored.flatMap((part) => part.files),
    );
  await restart();
  const old = await eventually(async () => {
    const files = past(await dataFiles(nodes[0]));
    assert.equal(recorded().length, files.length);
    return files;
  });
  assert(old.length >= 6);
  await restart();
  for (const file of old) renameSync(file, `${file}.hidden`);
  const found = await total(nodes[0], "acme").finally(() => old.map((file) => renameSync(`${file}.hidden`, file)));
  assert.deepEqual([found.stored_events, found.received_events], [700, before.received_events]);
});

test("deleted rows leave the figures at once, and a tenant sees only its own", async () => {
  const secret = { event_type: "log", event_name: "line", service_name: "of-ann", actor_id: "ann" };
  await nodes[0].json("/v1/native", secret, as("globex"));
  await nodes[0].cli("lake", "delete", "--tenant", "globex", "--actor", "ann");
  await equalsSql(nodes[1]);

  const key = (await nodes[0].cli("keys", "create", "--tenant", "acme", "--scope", "admin")).trim();
  const get = (path, headers) => nodes[1].request(path, undefined, { authorization: `Bearer ${key}`, ...headers });
  const { rows } = await (await get(`/v1/usage?${YEAR}&by=tenant`)).json();
  assert.deepEqual(
    rows.map((row) => [row.tenant, row.stored_events, row.stored_bytes]),
    [["acme", 700, null]],
  );
  assert.equal((await get("/v1/usage?all_tenants=true")).status, 403);
  assert.equal((await get("/v1/usage", as("globex"))).status, 403);
  assert.match(
    await nodes[0].cli("usage", "--by", "tenant", "--since", "365d", "--format", "csv"),
    /^acme,\d+,\d+,0,0,700,\d+$/m,
  );
  for (const [query, message] of [
    ["by=host", /by: \\"host\\" is not one of/],
    ["from=2020-01-01&to=2026-01-01", /1831 days/],
    ["to=now", /to: /],
  ])
    assert.match(await (await get(`/v1/usage?${query}`)).text(), message);
});

test("a daily quota of the cluster warns, fires a rule, refuses, and can be raised", async () => {
  await nodes[0].json("/v1/policy", { limits: { events_per_day: 100 } }, as("initech"));
  const rule = {
    alert: "Quota",
    sql: "SELECT sum(received_events - dropped_events) AS value FROM usage(1)",
    above: 80,
    window: "1h",
  };
  await nodes[0].json("/v1/rules", { groups: [{ name: "usage", interval: "5s", rules: [rule] }] }, as("initech"));
  const send = (node, batch) => node.request("/v1/native", batch, as("initech"));
  assert.equal((await (await send(nodes[1], events("a", 85))).json()).warnings, undefined);
  await eventually(async () =>
    assert.match((await (await send(nodes[2], [])).json()).warnings?.[0] ?? "", /used 85 of its 100 events/),
  );
  await send(nodes[2], events("b", 15));
  const refused = await send(nodes[2], events("c", 1));
  assert.equal(refused.status, 429);
  assert.match(await refused.text(), /used 100 of its 100 events a day; it can send again at 00:00 UTC/);
  await eventually(async () => assert.equal((await send(nodes[0], [])).status, 429));
  await eventually(async () =>
    assert.match(JSON.stringify(await nodes[0].json("/v1/rules", undefined, as("initech"))), /"firing"/),
  );
  await nodes[0].json("/v1/native", events("other", 1), as("default"));
  await nodes[0].json("/v1/policy", { limits: { events_per_day: 1000 } }, as("initech"));
  await eventually(async () => assert.equal((await send(nodes[2], events("c", 1))).status, 200));
});

test("the page leads from a costly pattern to its rule, its preview and its effect", async () => {
  await page.addInitScript((key) => sessionStorage.setItem("key", key), admin_key);
  await visit(page, nodes[0], "usage", { tenant: "globex" });
  assert.match(
    await page.locator("main").innerText(),
    /All tenants.*acme.*Largest log patterns.*cache miss for key.*Largest attributes.*attributes\.body/s,
  );
  const sql = "SELECT count(*) AS n FROM events WHERE log_message IS NOT NULL AND timestamp > now() - INTERVAL '1 day'";
  const [{ n }] = await nodes[0].json("/v1/sql", { sql }, as("globex"));
  await press(page, "Drop…");
  assert.match(await page.locator(".effects").innerText(), RegExp(`matches ${n} and drops ${n} of`));
  await page.getByRole("button", { name: "Apply", exact: true }).click();
  await click(page.getByRole("button", { name: "Apply it" }));
  await page.getByText("All nodes obey the stored policy.").waitFor();
  const before = await total(nodes[0], "globex");
  assert.equal((await nodes[0].json("/v1/native", events("late", 30), as("globex"))).accepted, 30);
  const now = await total(nodes[0], "globex");
  assert.deepEqual([now.dropped_events, now.stored_events - before.stored_events], [20, 10]);
});

test("the preview warns of a rule about a field that another one removes", async () => {
  const rules = [
    { name: "bodies", remove: ["attributes.body"] },
    { name: "long", where: "attributes.body:*y*", drop: true },
  ];
  await nodes[0].json("/v1/policy", { rules }, as("globex"));
  await visit(page, nodes[0], "usage", { tenant: "globex", tab: "policy" });
  await page.getByRole("button", { name: "Preview", exact: true }).click();
  assert.match(await page.locator(".effects .warn").innerText(), /effect of “long” is unknown.*: attributes\.body\.$/);
});
