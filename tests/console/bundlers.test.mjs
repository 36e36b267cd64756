/** @file Real builds of Next.js, Vite and Wrangler, with the commands of docs/send/source-maps.md. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { startBrowser } from "./support/browser.mjs";
import { groupsOf, run } from "./support/bundles.mjs";
import { BINARY, eventually, listen, ROOT, startServer, TARGET } from "./support/server.mjs";
import { QUIET, startWorker } from "./support/workers.mjs";

/** @import { TestContext } from "node:test" */
/** @import { Server } from "./support/server.mjs" */

const PACKAGES = join(TARGET, "foreign/bundlers");
const DOCS = readFileSync(join(ROOT, "docs/send/source-maps.md"), "utf8");
const BUGS = ["discount", "total"];
const PATH = `node_modules/.bin:${QUIET.PATH}`;
const env = { ...QUIET, PATH, NEXT_TELEMETRY_DISABLED: "1", NEXT_IGNORE_INCORRECT_LOCKFILE: "1" };
const { page, close } = await startBrowser();
after(close);

/** Builds and uploads as the tool's row in the docs says. @param {TestContext} t @param {string} tool */
async function release(t, tool, flags = "") {
  const [server, cwd] = [await startServer(), mkdtempSync(join(PACKAGES, "project-"))];
  t.after(() => server.kill().then(() => rmSync(cwd, { recursive: true, maxRetries: 5 })));
  cpSync(join(ROOT, "tests/foreign/bundlers/shop"), cwd, { recursive: true });
  const worker = { name: "shop", main: "src/shop.js", compatibility_date: "2026-11-01", minify: true };
  writeFileSync(join(cwd, "wrangler.json"), JSON.stringify(worker));
  // Turbopack follows no symbolic link out of the project.
  await run("cp", ["-al", "../node_modules", "../package.json", "."], { cwd });
  const [, build, folders] = new RegExp(`^\\| ${tool} \\| \`(.*?)\`.*\\| \`(.*)\` \\|$`, "m").exec(DOCS);
  await run("sh", ["-c", `${build} ${flags}`], { cwd, env });
  const upload = /watershed (sourcemaps upload .*)/.exec(DOCS)[1].replace("dist", folders);
  t.diagnostic((await run(BINARY, upload.split(" "), { cwd, env: { WATERSHED_ENDPOINT: server.grpc } })).stderr);
  return { server, cwd };
}

/** Returns the origin. @param {TestContext} t @param {string} cwd @param {string} command */
async function serve(t, cwd, command) {
  const [program, ...words] = command.split(" ");
  const child = spawn(program, [...words, "--port", "0"], { cwd, env, stdio: ["pipe", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  for await (const line of createInterface(child.stdout))
    if (line.includes("Local:")) return /http:\/\/127.0.0.1:\d+/.exec(line)[0];
  assert.fail(`${command} has ended`);
}

/** @param {Server} server @param {string} url */
async function failInBrowser(server, url) {
  const visitor = await page.context().newPage();
  await visitor.goto(url);
  await visitor.waitForFunction("globalThis.BUGS");
  await visitor.evaluate(async (src) => {
    const script = Object.assign(document.createElement("script"), { src });
    Object.assign(script.dataset, { service: "shop", release: "1.4.0" });
    await new Promise((done) => document.head.appendChild(script).addEventListener("load", done));
    for (const bug of Object.values(globalThis.BUGS)) setTimeout(bug, 0, {});
    await new Promise((done) => setTimeout(done));
    await watershed.flush();
  }, `${server.http}/snippet.js`);
  await visitor.close();
}

/** Both bugs are stored readable, in groups of their own. @param {Server} server @param {string} type */
async function assertReadable(server, type) {
  const sql = `SELECT error_stack FROM events WHERE event_type = '${type}' AND error_stack IS NOT NULL ORDER BY 1`;
  await eventually(async () => assert.equal((await server.sql(sql)).length, 2));
  const [discount, total] = (await server.sql(sql)).map((row) => row.error_stack);
  assert.match(discount, /at check \(src\/cart.js:3:\d+\)\n +\| if \(!isMet\) throw/);
  assert.match(discount, /at discount \(src\/cart.js:12:\d+\)\n +\| check\(cart.coupon/);
  assert.match(total, /at total \(src\/cart.js:7:\d+\)\n +\| check\(cart.items/);
  const { all } = await groupsOf(server, `event_type:${type}`);
  assert.deepEqual(
    all.map(({ occurrences: [one] }) => one.unused_maps ?? one.missing_maps),
    [undefined, undefined],
  );
  return total;
}

for (const [bundler, flags] of Object.entries({ Turbopack: "", webpack: "--webpack" }))
  test(`Next.js with ${bundler}, in the browser and on the server`, async (t) => {
    const { server, cwd } = await release(t, "Next.js", flags);
    const origin = await serve(t, cwd, "next start --hostname 127.0.0.1");
    await failInBrowser(server, `${origin}/items/7`);
    await assertReadable(server, "snippet");
    const event = { event_type: "log", event_name: "exception", service_name: "shop", service_version: "1.4.0" };
    for (const bug of BUGS) {
      const error_stack = await (await fetch(`${origin}/api/${bug}`)).text();
      await server.send([{ ...event, error_type: "Error", error_stack }]);
    }
    assert.match(await assertReadable(server, "log"), /at GET \(app\/api\/\[id\]\/route.js:6:/);
  });

test("Vite, with its files in a folder below the uploaded one", async (t) => {
  const { server, cwd } = await release(t, "Vite", "--outDir dist/client");
  await failInBrowser(server, await serve(t, cwd, "vite preview --outDir dist/client --host 127.0.0.1"));
  await assertReadable(server, "snippet");
});

test("a Worker with a tag", async (t) => {
  const { server, cwd } = await release(t, "Wrangler");
  // The local runtime has no versions, so this adds one as Cloudflare does.
  const relay = createServer(async (request, response) => {
    const lines = (await text(request)).trim().split("\n");
    const items = lines.map((line) => ({ ...JSON.parse(line), scriptVersion: { id: "2f1c", tag: "1.4.0" } }));
    response.end(JSON.stringify(await server.json("/v1/tail", items)));
  });
  t.after(() => relay.close());
  const script = readFileSync(join(cwd, "dist/shop.js"), "utf8");
  const { post } = await startWorker(t, `http://${await listen(relay)}`, { script, tail: "tails" });
  for (const bug of BUGS) await post(`/${bug}`);
  await assertReadable(server, "tail");
});
