/** @file Which source map an error gets on three nodes, and what the user learns if it gets none. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { groupsOf, run } from "./support/bundles.mjs";
import { callTool } from "./support/figures.mjs";
import { BINARY, startCluster, temporaryFolder } from "./support/server.mjs";

const lake = join(temporaryFolder(), "lake");
const nodes = await startCluster({ lake_dir: lake });
after(() => Promise.all(nodes.map((node) => node.kill())));

/** @param {string} source */
const map = (source) =>
  JSON.stringify({ version: 3, sources: [source], sourcesContent: ["fail();"], names: [], mappings: "AAAA" });

/** Returns what the command prints. @param {Record<string, string>} files @param {string} words */
async function upload(files, words) {
  const cwd = temporaryFolder();
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }
  const env = { WATERSHED_ENDPOINT: nodes[0].grpc };
  return (await run(BINARY, ["sourcemaps", "upload", ...words.split(" ")], { cwd, env })).stderr;
}

/** @param {string} script @param {string} source */
const build = (script, source) => ({ [script]: "f()", [`${script}.map`]: map(source) });

/** Sends an error, and returns the file of its stored frame. @param {string} service_name @param {string} script */
async function stored(service_name, script, { release = "1", node = nodes[1], line = 1, tenant = "default" } = {}) {
  const [id, headers] = [crypto.randomUUID(), { "x-scope-orgid": tenant }];
  const error = { error_type: "Error", error_stack: `Error\n    at ${script}:${line}:9` };
  const event = { id, event_type: "log", event_name: "exception", service_name, service_version: release, ...error };
  await node.json("/v1/native", event, headers);
  const [row] = await node.json("/v1/sql", { sql: `SELECT error_stack FROM events WHERE id = '${id}'` }, headers);
  return /at (.*):\d+:\d+/.exec(row.error_stack)[1];
}

/** @param {string} service */
async function reasons(service) {
  const occurrences = (await groupsOf(nodes[2], `service:${service}`)).all.flatMap((group) => group.occurrences);
  return occurrences.flatMap((one) => one.unused_maps?.map(({ reason }) => reason) ?? []).join("\n");
}

test("the command follows sourceMappingURL, and warns of what it cannot pair", async () => {
  const files = {
    "dist/[id]/a.js": "\ufefff()\r\n//# sourceMappingURL=../maps/%5Bone%5D.map?v=1\r\n//# debugId=1\r\n",
    "dist/[id]/a.js.map": map("stale.ts"),
    "dist/b.mjs": "f();/*# sourceMappingURL=https://cdn.test/1/maps/two.map */",
    "dist/maps/[one].map": map("one.ts"),
    "dist/maps/two.map": map("two.ts"),
    "dist/hidden.js": 'f("//# sourceMappingURL=maps/two.map")',
    "dist/hidden.js.map": map("hidden.ts"),
    "dist/inline.js": `//# sourceMappingURL=data:application/json;base64,${btoa(map("inline.ts"))}`,
    "dist/orphan.js.map": map("orphan.ts"),
    "dist/outside.js": "//# sourceMappingURL=../private.map",
    "private.map": map("private.ts"),
  };
  const printed = await upload(files, "dist --service links");
  for (const line of [/inline map.*inline.js/, /no map.*outside.js/, /without a script.*orphan/, /left out.*a.js.map/])
    assert.match(printed, line);
  assert.match(printed, /uploaded 4 source maps/);
  const sources = { "%5Bid%5D/a.js": "one.ts", "b.mjs": "two.ts", "hidden.js": "hidden.ts", "orphan.js": "orphan.ts" };
  for (const [script, source] of Object.entries(sources))
    assert.equal(await stored("links", `https://shop.test/${script}`), source);

  const single = { "c.js": "//# sourceMappingURL=d.map", "d.map": map("d.ts"), ...build("e.js", "e.ts") };
  assert.equal(await upload(single, "d.map --service links"), "uploaded 1 source maps\n");
  assert.equal(await stored("links", "c.js"), "d.ts");
});

test("all rows of a Worker get the map of its version's tag, or of its id", async () => {
  for (const release of ["1.4.0", "id-2"])
    await upload(build("edge.js", `${release}.ts`), `. --service edge --release ${release}`);
  const error = { name: "Error", message: "failed", stack: "    at edge.js:1:9" };
  const logs = [{ level: "error", message: ["Error: failed"], errorInfo: [error] }];
  const item = { scriptName: "edge", outcome: "exception", exceptions: [error, error], logs };
  for (const id of ["id-1", "id-2"])
    await nodes[1].json("/v1/tail", [{ ...item, scriptVersion: { id, tag: "1.4.0" } }]);
  const rows = await nodes[0].sql(`SELECT service_version AS id, error_stack, count(*) AS n FROM events
    WHERE service_name = 'edge' GROUP BY 1, 2 ORDER BY 1`);
  assert.deepEqual(
    rows.map(({ id, error_stack, n }) => `${id} ${/at (.*?):/.exec(error_stack)[1]} ${n}`),
    ["id-1 1.4.0.ts 4", "id-2 id-2.ts 4"],
  );
  assert.equal(await reasons("edge"), "");
});

test("a map that may be another service's is not applied, and is named", async () => {
  assert.match(await upload(build("index.js", "any.ts"), "."), /index.js is not applied to any service/);
  assert.equal(await stored("mail", "index.js"), "index.js");
  assert.match(await reasons("mail"), /may be another service's/);

  await upload(build("index.js", "shop.ts"), ". --service shop --release 1");
  assert.deepEqual([await stored("shop", "index.js"), await stored("mail", "index.js")], ["shop.ts", "index.js"]);
  await stored("shop", "index.js", { line: 2 });
  assert.match(await reasons("shop"), /may be of another build/);

  const printed = await upload({ ...build("a/w.js", "a.ts"), ...build("b/w.js", "b.ts") }, "a b --release 1");
  assert.match(printed, /same name in several paths.*without --service/s);
  assert.equal(await stored("twins", "w.js"), "w.js");
  const [{ fingerprint }] = (await groupsOf(nodes[0], "service:twins")).all;
  assert.match(JSON.stringify(await callTool(nodes[0], "errors", { fingerprint })), /a\/w.js and b\/w.js both fit/);
});

test("the first error after an upload is mapped on every node", async () => {
  for (const release of ["1", "2", "3"]) {
    await upload(build("first.js", `${release}.ts`), `. --service first --release ${release}`);
    const files = await Promise.all(nodes.map((node) => stored("first", "first.js", { release, node })));
    assert.deepEqual(files, Array(3).fill(`${release}.ts`));
  }
});

test("loaded maps stay in use if the store fails after an upload, unless that may have replaced them", async (t) => {
  await upload(build("old.js", "old.ts"), ". --service outage --release 1");
  await upload(build("latest.js", "before.ts"), ". --service outage");
  const onAll = (script, more) => Promise.all(nodes.map((node) => stored("outage", script, { node, ...more })));
  for (const script of ["old.js", "latest.js"]) await onAll(script);
  await upload(build("latest.js", "after.ts"), ". --service outage");
  await upload(build("other.js", "other.ts"), ". --tenant globex");

  const name = readdirSync(lake, { recursive: true }).find((name) => name.endsWith("_sourcemaps"));
  const folder = join(lake, name);
  renameSync(folder, `${folder}-away`);
  writeFileSync(folder, "");
  t.after(() => {
    rmSync(folder);
    renameSync(`${folder}-away`, folder);
  });
  assert.deepEqual(await onAll("old.js"), Array(3).fill("old.ts"));
  assert.deepEqual(await onAll("latest.js"), ["after.ts", "latest.js", "latest.js"]);
  assert.deepEqual(await onAll("old.js", { tenant: "globex" }), Array(3).fill("old.js"));
});
