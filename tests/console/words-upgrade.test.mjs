/** @file Searches over the files and the rules of an earlier release, whose binary RELEASED_BINARY names. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { afterEach, test } from "node:test";
import { clientOf, event } from "./support/policies.mjs";
import { eventually, killServers, startServer, temporaryFolder } from "./support/server.mjs";

const binary = process.env.RELEASED_BINARY;
assert(binary, "RELEASED_BINARY is not set");
afterEach(killServers);

const PLANTED = [
  { http_path: "/orders/o77/items" },
  { log_message: "a teſt line" },
  { anonymous_id: "phone" },
  { anonymous_id: "phone", actor_id: "org-ann-1" },
  { http_path: "/shop/%D0%BA%D0%B0%D1%82%D0%B0%D0%BB%D0%BE%D0%B3/gr%C3%BCn%20tea/" },
  { log_message: '{"event": "Zahlung f\\u00fcr K\\u00f6ln", "url": "\\/api\\/orders\\/7"}' },
  { log_message: "the lock time\x1b[1mout\x1b[0m has passed" },
  { db_statement: "SELECT 1 FROM invoices WHERE paid" },
  { page_title: "Your basket" },
];

/** @param {import("./support/server.mjs").Server} node @param {number} days before now */
async function store(node, days) {
  const timestamp = new Date(Date.now() - days * 86_400_000).toISOString();
  const line = { timestamp, event_type: "track", event_name: "view", log_message: "other" };
  await node.send(Array.from({ length: 9000 }, (_, at) => ({ ...line, ...PLANTED[at] })));
  await eventually(async () =>
    assert.deepEqual(await node.sql("SELECT 1 FROM events WHERE _tier = 'hot' LIMIT 1"), []),
  );
}

/** Settles the files, and returns the age of each index. @param {import("./support/server.mjs").Server} node */
async function indexes(node, settles = true) {
  if (settles) await node.cli("lake", "maintain");
  const { files } = JSON.parse(await node.cli("lake", "files", "--json"));
  return files.flatMap((/** @type {{ path: string }} */ { path }) => {
    const bytes = readFileSync(path.replace("file://", ""));
    return bytes.includes("watershed.words") ? [bytes.includes('"is_folded":true,"words":') ? "new" : "old"] : [];
  });
}

test("text, words and persons are found with an earlier index, which is then replaced", async () => {
  const settings = { data_dir: temporaryFolder(), flush_interval: "1s", "lake.partition_max": "hour" };
  const old = await startServer({ binary, ...settings });
  await store(old, 3);
  assert.deepEqual(await indexes(old), ["old"]);
  await old.stop();
  const searches = [
    ...["rs/o77/it", "word:o77", "g-ann-1", "word:ann", 'message:"a test l"', "actor_id:org-ann-1"],
    ...["каталог", "word:каталог", "word:tea", '"n tea/"', 'http_path:"/shop/каталог/grün tea/"'],
    ...["Köln", "word:köln", "/api/orders/7", '"lock timeout has"', "word:invoices", '"1 from invoices w"'],
    "word:basket",
  ];
  /** @param {import("./support/server.mjs").Server} node @param {number} count */
  async function check(node, count) {
    const found = async (/** @type {string} */ q) =>
      (await node.json(`/v1/search?${new URLSearchParams({ q })}`)).length;
    for (const search of searches) assert.equal(await found(search), count, search);
    assert.equal(await found("person_id:org-ann-1"), 2 * count);
  }
  const idle = await startServer({ ...settings, "lake.compaction": false });
  await check(idle, 1);
  assert.deepEqual(await indexes(idle, false), ["old"]);
  await idle.stop();
  const node = await startServer(settings);
  await store(node, 2);
  await eventually(async () => assert.deepEqual(await indexes(node), ["new", "new"]));
  await check(node, 2);
});

test("stored rules and scripts that delete take no more rows than they did", async () => {
  const rows = [
    ...PLANTED,
    ...["Köln", "Status:500", "SELECT invoices", "basket"].map((log_message) => ({ log_message })),
    ...["/café", "/caf%C3%A9"].map((http_path) => ({ http_path })),
    ...[500, 200, "5xx"].map((Status) => ({ attributes: { Status } })),
  ];
  const searches = [
    ...(execFileSync(binary, ["--version"]).includes("0.1.3") ? [] : ["word:Köln"]),
    ...["Köln", "message:Köln", "message:*Köln*", "invoices", "basket", "timeout OR café"],
    ...["Status:500", "attributes.Status:5xx", "http_path:/café", "http_route:/café", "http_route:/caf%C3%A9"],
  ];
  const excluding = ["-Köln", "-Status:500", "-http_route:/caf%C3%A9"].map((term) => `event_type:log ${term}`);
  const all = [...searches, ...excluding];
  const settings = { admin_key: crypto.randomUUID(), data_dir: temporaryFolder() };
  /** The numbers of the rows that each search drops, and how many it would delete. */
  async function taken(node, round) {
    const client = (tenant) => clientOf(node, tenant, settings.admin_key);
    const events = rows.map((row, at) => event(`${round}${at}`, 0, { ...row, session_id: round }));
    await client(round).send(events);
    const found = {};
    for (const [at, where] of all.entries()) {
      if (round === "old") await client(`t${at}`).json("policy", { rules: [{ name: "a", where, drop: true }] });
      await client(`t${at}`).send(events);
      const kept = (await client(`t${at}`).sql(`SELECT id FROM events WHERE session_id = '${round}'`)).map(
        (it) => it.id,
      );
      const flags = ["--tenant", round, `--search=${where}`, "--since", "1h", "--dry-run"];
      const deleted = Number.parseInt(await node.cli("lake", "delete", ...flags), 10);
      found[where] = { dropped: [...events.keys()].filter((row) => !kept.includes(events[row].id)), deleted };
    }
    return found;
  }
  const old = await startServer({ binary, ...settings });
  const before = await taken(old, "old");
  await old.stop();
  const after = await taken(await startServer(settings), "new");
  for (const search of searches) {
    assert.deepEqual(after[search], before[search], search);
    assert(before[search].deleted > 0 && before[search].deleted === before[search].dropped.length, search);
  }
  // Rows that a list excludes are spared.
  for (const search of excluding) {
    const { dropped, deleted } = after[search];
    assert.deepEqual(
      dropped.filter((row) => !before[search].dropped.includes(row)),
      [],
      search,
    );
    assert.deepEqual([dropped.length, deleted], [before[search].deleted - 1, before[search].deleted - 1], search);
  }
});
