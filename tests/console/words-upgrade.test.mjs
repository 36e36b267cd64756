/** @file The word index of release 0.1.3, whose binary RELEASED_BINARY names, lacks columns and hides no event. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { afterEach, test } from "node:test";
import { eventually, killServers, startServer, temporaryFolder } from "./support/server.mjs";

const binary = process.env.RELEASED_BINARY;
assert(binary, "RELEASED_BINARY is not set");
afterEach(killServers);

/** Settles one file with an index. @param {import("./support/server.mjs").Server} node @param {number} days before now */
async function store(node, days) {
  const timestamp = new Date(Date.now() - days * 86_400_000).toISOString();
  const planted = [
    { http_path: "/orders/o77/items" },
    { log_message: "a teſt line" },
    { anonymous_id: "phone" },
    { anonymous_id: "phone", actor_id: "org-ann-1" },
  ];
  const line = { timestamp, event_type: "track", event_name: "view", log_message: "other" };
  await node.send(Array.from({ length: 9000 }, (_, at) => ({ ...line, ...planted[at] })));
  await eventually(async () =>
    assert.deepEqual(await node.sql("SELECT 1 FROM events WHERE _tier = 'hot' LIMIT 1"), []),
  );
  await node.cli("lake", "maintain");
  const { files } = JSON.parse(await node.cli("lake", "files", "--json"));
  return files.flatMap((/** @type {{ path: string }} */ { path }) => {
    const bytes = readFileSync(path.replace("file://", ""));
    return bytes.includes("watershed.words") ? [bytes.includes("is_folded") ? "new" : "old"] : [];
  });
}

test("free text, words and persons are found in files of both releases", async () => {
  const settings = { data_dir: temporaryFolder(), flush_interval: "1s", "lake.partition_max": "hour" };
  const old = await startServer({ binary, ...settings });
  assert.deepEqual(await store(old, 3), ["old"]);
  await old.stop();
  const node = await startServer(settings);
  assert.deepEqual((await store(node, 2)).sort(), ["new", "old"]);
  const found = async (/** @type {string} */ q) => (await node.json(`/v1/search?${new URLSearchParams({ q })}`)).length;
  for (const search of ["rs/o77/it", "word:o77", "g-ann-1", "word:ann", 'message:"a test l"', "actor_id:org-ann-1"])
    assert.equal(await found(search), 2, search);
  assert.equal(await found("person_id:org-ann-1"), 4);
});
