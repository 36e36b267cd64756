/** @file Source maps on three nodes: for each kind of sender, late, missing, damaged, over time, and in a backup. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, test } from "node:test";
import { startBrowser, visit } from "./support/browser.mjs";
import { bundle, failedLine, groupsOf, run } from "./support/bundles.mjs";
import { BINARY, eventually, listen, startCluster, startServer, temporaryFolder } from "./support/server.mjs";

const lake = join(temporaryFolder(), "lake");
const nodes = await startCluster({ lake_dir: lake, sourcemaps_tenant_size: "100KiB" });
const { page, close } = await startBrowser();
after(() => Promise.all(nodes.map((node) => node.kill())).then(close));

const as = (tenant) => ({ "x-scope-orgid": tenant });
const MAIN = "globalThis.BUGS = BUGS;";
const projects = { 1: bundle("1", MAIN), 2: bundle("2", MAIN) };
const upload = (node, release, ...more) =>
  node.cli("sourcemaps", "upload", join(projects[release], "dist"), "--release", release, ...more);
const listed = async (node, ...more) =>
  JSON.parse(await node.cli("sourcemaps", "list", "--format", "json", ...more)).map(
    (map) => `${map.release} ${map.script}`,
  );
const files = (folder) =>
  readdirSync(folder, { recursive: true })
    .filter((name) => name.includes("_sourcemaps/"))
    .map((name) => join(folder, name));

async function stacksOf(release) {
  const code = `await import("./dist/app.js"); console.log(JSON.stringify(BUGS.map((bug) => { try { bug() } catch (e) { return e.stack } })))`;
  return JSON.parse(
    (await run(process.execPath, ["--input-type=module", "-e", code], { cwd: projects[release] })).stdout,
  );
}
const stacks = { 1: await stacksOf(1), 2: await stacksOf(2) };
const message = "Cannot read properties of undefined (reading 'amount')";
const native = (service_name, release, bug = 0) => ({
  event_type: "log",
  event_name: "exception",
  service_name,
  service_version: release,
  error_type: "TypeError",
  error_message: message,
  error_stack: stacks[release][bug],
});

test("a missing map is named with its command, and one that comes late makes the stack readable", async () => {
  await nodes[0].json("/v1/native", native("early", "1"));
  const { all } = await groupsOf(nodes[1], "service:early");
  await visit(page, nodes[1], "errors", { id: all[0].fingerprint });
  assert.match(
    await page.locator(".missing-maps").innerText(),
    /dist\/app.js.*watershed sourcemaps upload dist --service 'early' --release '1'/s,
  );
  for (const release of ["1", "2"]) await upload(nodes[0], release);
  await Promise.all(nodes.map((node) => node.json("/v1/native", native("probe", "2"))));
  await eventually(async () =>
    assert.deepEqual((await groupsOf(nodes[0], "service:probe")).lines, ["add (cart.js) 3 2"]),
  );
  const [late] = (await groupsOf(nodes[2], "service:early")).all[0].occurrences;
  assert.deepEqual(
    [failedLine(late), late.raw_stack, late.missing_maps],
    ["src/cart.js:6 sum += item.price.amount;", stacks[1][0], undefined],
  );
  assert.deepEqual(await listed(nodes[1]), ["1 app.js", "2 app.js"]);
});

test("the page of an error names a map that nearly fits", async () => {
  await nodes[0].json("/v1/native", { ...native("near", "2", 1), service_version: "<b>v2" });
  const { all } = await groupsOf(nodes[1], "service:near");
  await visit(page, nodes[1], "errors", { id: all[0].fingerprint });
  assert.match(
    await page.locator(".missing-maps").innerText(),
    /app.js is not mapped: the map of app.js has the release "2", but the event has "<b>v2"/,
  );
});

test("our script, Workers and OpenTelemetry have one group for each bug in both releases", async () => {
  const site = createServer((request, response) => {
    const [, release, file] = request.url.split("/");
    response.setHeader("content-type", file ? "text/javascript" : "text/html");
    const tags = `<script src="${nodes[0].http}/snippet.js" data-service="page" data-release="${release}"></script><script src="/${release}/app.js"></script>`;
    response.end(file ? readFileSync(join(projects[release], "dist/app.js")) : tags);
  });
  const address = await listen(site);
  const visitor = await page.context().newPage();
  for (const release of ["1", "2"]) {
    await visitor.goto(`http://${address}/${release}`);
    await visitor.evaluate(
      "new Promise((done) => [...BUGS, done].map((step) => setTimeout(step))).then(() => watershed.flush())",
    );
    const pairs = (all) => Object.entries(all).map(([key, stringValue]) => ({ key, value: { stringValue } }));
    for (const stack of stacks[release]) {
      const attributes = pairs({
        "exception.type": "TypeError",
        "exception.message": message,
        "exception.stacktrace": stack,
      });
      const resource = { attributes: pairs({ "service.name": "otel", "service.version": release }) };
      const logRecords = [{ timeUnixNano: `${Date.now()}000000`, severityNumber: 17, attributes }];
      await nodes[1].json("/v1/logs", { resourceLogs: [{ resource, scopeLogs: [{ logRecords }] }] });
      const exceptions = [
        {
          timestamp: Date.now(),
          name: "TypeError",
          message,
          stack: stack.replaceAll(/file:\S+\/dist\//g, "").replace(/.*\n/, ""),
        },
      ];
      await nodes[2].json("/v1/tail", [
        {
          scriptName: "worker",
          scriptVersion: { id: release },
          outcome: "exception",
          eventTimestamp: Date.now(),
          exceptions,
        },
      ]);
    }
  }
  for (const service of ["page", "otel", "worker"])
    await eventually(async () => {
      const { all, lines } = await groupsOf(nodes[0], `service:${service}`);
      assert.deepEqual(lines, ["add (cart.js) 2 1,2", "discount (cart.js) 2 1,2"], service);
      assert.deepEqual(
        all[1].occurrences.map(failedLine),
        [15, 13].map((line) => `src/cart.js:${line} return coupon.amount;`),
      );
    });
  site.close();
  await visitor.close();
});

test("another tenant neither sees nor uses the maps, and an erased error is gone with its code", async () => {
  await nodes[0].json("/v1/native", native("web", "1"), as("globex"));
  assert.doesNotMatch(JSON.stringify(await groupsOf(nodes[0], "", as("globex"))), /cart\.js|item\.price/);
  assert.deepEqual(await listed(nodes[0], "--tenant", "globex"), []);
  await nodes[0].cli("sourcemaps", "delete", "--all", "--tenant", "globex");
  assert.equal((await listed(nodes[0])).length, 2);

  await nodes[0].json("/v1/native", { ...native("of-ann", "1"), actor_id: "ann" });
  assert.equal((await groupsOf(nodes[0], "service:of-ann")).all.length, 1);
  await nodes[0].cli("lake", "delete", "--tenant", "default", "--actor", "ann");
  assert.deepEqual((await groupsOf(nodes[0], "service:of-ann")).all, []);
});

test("a damaged map and one beyond the quota are refused by name", async () => {
  const file = join(temporaryFolder(), "big.js.map");
  const map = { version: 3, sources: ["a.js"], names: [], mappings: "AAAA" };
  for (const [content, error] of [
    ["<html>", /the map of big.js: /],
    [JSON.stringify({ ...map, mappings: "A!" }), /the map of big.js: /],
    [JSON.stringify({ ...map, sourcesContent: ["x".repeat(200_000)] }), /102400 \(setting sourcemaps.tenant_size\)/],
  ]) {
    writeFileSync(file, content);
    await assert.rejects(nodes[0].cli("sourcemaps", "upload", file), error);
  }
  assert.equal((await listed(nodes[0])).length, 2);
});

test("a map of 40 MB is stored and applied, and one beyond the limit is refused", async (context) => {
  const server = await startServer();
  context.after(server.kill);
  const [map, file] = [
    JSON.parse(readFileSync(join(projects[1], "dist/app.js.map"))),
    join(temporaryFolder(), "app.js.map"),
  ];
  const uploadWith = (bytes) => {
    writeFileSync(file, JSON.stringify({ ...map, sourcesContent: map.sourcesContent.with(0, "x".repeat(bytes)) }));
    return server.cli("sourcemaps", "upload", file, "--service", "large");
  };
  await assert.rejects(uploadWith(51_000_000), /limit 50331648/);
  await uploadWith(40_000_000);
  await server.json("/v1/native", native("large", "1"));
  await eventually(async () => assert.match(`${(await groupsOf(server, "service:large")).lines}`, /add \(cart.js\)/));
});

test("a backup has the maps, old releases expire, and a map that is damaged later fails no request", async (context) => {
  const [backup, data_dir] = [temporaryFolder(), temporaryFolder()];
  await nodes[0].cli("backup", backup);
  await run(BINARY, ["restore", backup, "--data-dir", data_dir], { env: {} });
  let restored = await startServer({ data_dir });
  context.after(() => restored.kill());
  await restored.json("/v1/native", native("restored", "1"));
  assert.deepEqual((await groupsOf(restored, "service:restored")).lines, ["add (cart.js) 1 1"]);
  await restored.stop();

  restored = await startServer({ data_dir, sourcemaps_retention: "1s", sourcemaps_cleanup_interval: "1s" });
  await eventually(async () => assert.deepEqual([await listed(restored), files(data_dir).length], [["2 app.js"], 2]));
  await restored.stop();

  for (const file of files(data_dir)) if (readFileSync(file, "utf8").includes("mappings")) writeFileSync(file, "{");
  restored = await startServer({ data_dir });
  await restored.json("/v1/native", native("damaged", "2"));
  const [damaged] = (await groupsOf(restored, "service:damaged")).all[0].occurrences;
  assert.equal(damaged.error_stack, stacks[2][0]);
  assert.match(damaged.unused_maps[0].reason, /the map of app.js cannot be loaded/);
  await restored.cli("sourcemaps", "delete", "--release", "2");
  assert.deepEqual(await listed(restored), []);
  assert.match(
    (await groupsOf(restored, "service:restored")).all[0].occurrences[0].error_stack,
    /at add \(src\/cart.js:6/,
  );
});
