/** @file Sentry's own SDKs and command, with nothing changed but their address. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { brotliCompressSync, constants, gzipSync } from "node:zlib";
import { startBrowser, visit } from "./support/browser.mjs";
import { bundle, dsn, failedLine, groupsOf, run, sentryCli } from "./support/bundles.mjs";
import { start } from "./support/programs.mjs";
import { BINARY, eventually, startCluster, startServer, TARGET, temporaryFolder } from "./support/server.mjs";

const admin_key = crypto.randomUUID();
const server = await startServer({ admin_key });
const { page, close } = await startBrowser();
after(() => server.kill().then(close));
await page.addInitScript(
  ([origin, key]) => origin === location.origin && sessionStorage.setItem("key", key),
  [server.http, admin_key],
);

const key = async (name, scope, ...more) =>
  (await server.cli("keys", "create", "--tenant", "default", "--name", name, "--scope", scope, ...more)).trim();
const builder = await key("builder", "edit");
const BOTH = (count, releases) => [`add (cart.js) ${count} ${releases}`, `discount (cart.js) ${count} ${releases}`];

async function uploaded(release, main, options) {
  const cwd = bundle(release, main, options);
  await sentryCli(server, builder, cwd, "sourcemaps", "inject", "dist");
  await sentryCli(server, builder, cwd, "sourcemaps", "upload", "dist");
  return cwd;
}
const node = (cwd, env) => run(process.execPath, ["dist/app.js"], { cwd, env });
const NODE = { platform: "node", external: ["@sentry/node"] };

test("Node: each bug is one group in two bundles, with its code, user, cause and trace", async () => {
  const main = `import * as Sentry from "@sentry/node";
    Sentry.init({ tracesSampleRate: 1, enableLogs: true, traceLifecycle: process.env.FORM });
    Sentry.setUser({ id: 7, email: "ann@example.com" });
    Sentry.addBreadcrumb({ category: "cart", message: "<b>opened</b>" });
    Sentry.startSpan({ name: "GET /cart", op: "http.server" }, () => {
      Sentry.startSpan({ name: "SELECT 1", op: "db" }, (span) => span.setStatus({ code: 2 }));
      Sentry.logger.warn("slow", { items: 3 });
      report(BUGS[0]);
      Sentry.captureMessage("hello", "info");
    });
    Sentry.startNewTrace(() => report(BUGS[1]));
    function report(bug) {
      try { bug(); } catch (error) {
        error.cause = new RangeError("no price");
        Sentry.captureException(error, { attachments: [{ filename: "a.txt", data: "x\\ny" }] });
      }
    }
    await Sentry.close(60000);`;
  const own = await key("api", "ingest");
  for (const [release, FORM] of [
    ["1", "static"],
    ["2", "stream"],
  ])
    await node(await uploaded(release, main, NODE), { SENTRY_DSN: dsn(server, own), SENTRY_RELEASE: release, FORM });

  const { all, lines } = await groupsOf(server, "service:api event_name:exception");
  assert.deepEqual(lines, BOTH(2, "1,2"));
  assert.deepEqual(
    all[0].occurrences.map(failedLine),
    [8, 6].map((line) => `src/cart.js:${line} sum += item.price.amount;`),
  );
  assert.deepEqual(all[0].person_ids, ["7"]);
  const [{ error_stack, raw_stack, trace_id }] = all[0].occurrences;
  assert.match(
    error_stack,
    /at add \(src\/cart.js:8:\d+\).*at each \(src\/node_modules\/lists.*at total .*\[cause\]: RangeError: no price/s,
  );
  assert.match(raw_stack, /dist\/app.js:\d+:\d{3}/);
  for (const release of ["1", "2"]) {
    const rows =
      await server.sql(`SELECT event_name, span_kind, is_error, log_message, trace_id, span_id, parent_id FROM events
      WHERE service_name = 'api' AND service_version = '${release}' AND event_name <> 'exception' ORDER BY event_name`);
    assert.deepEqual(
      rows.map((row) => `${row.event_name} ${row.span_kind ?? row.log_message} ${row.is_error}`),
      ["GET /cart server false", "SELECT 1 client true", "log slow false", "message hello false"],
    );
    assert.equal(rows[1].parent_id, rows[0].span_id);
    assert.deepEqual([...new Set(rows.map((row) => row.trace_id))], [release === "2" ? trace_id : rows[0].trace_id]);
  }
  assert(!JSON.stringify(await server.sql("SELECT * FROM events")).includes(own), "the key is not stored");
  assert.match(await (await server.request("/metrics")).text(), /unstored_item.*} [1-9]/);

  await visit(page, server, "errors", { id: all[0].fingerprint });
  assert.match(await page.locator(".excerpt[open] .raising").innerText(), /8 +sum \+= item.price.amount;/);
  assert.match(await page.locator("main").innerText(), /1 library frame.*As it was sent.*Breadcrumbs.*<b>opened<\/b>/s);
  if (process.env.SHOT) await page.screenshot({ path: process.env.SHOT, fullPage: true });
  const call = {
    jsonrpc: "2.0",
    id: 1,
    method: "tools/call",
    params: { name: "errors", arguments: { fingerprint: all[0].fingerprint } },
  };
  const answer = await server.request("/mcp", call, { accept: "application/json, text/event-stream" });
  assert.match(await answer.text(), /add \(src\/cart.js:8.*let sum = 0/s);
});

test("Cloudflare: a Worker's uncaught errors are readable", async (context) => {
  const main = `import * as Sentry from "@sentry/cloudflare";
    export default Sentry.withSentry((env) => ({ dsn: env.DSN, release: "1", tracesSampleRate: 1 }), {
      fetch: async (request) => BUGS[request.url.at(-1)](),
    });`;
  const cwd = await uploaded("1", main, { conditions: ["workerd"], external: ["node:*", "cloudflare:*"] });
  writeFileSync(
    join(cwd, "config.capnp"),
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "app", worker = (modules = [(name = "app.js", esModule = embed "dist/app.js")], compatibilityDate = "2026-11-01",
          compatibilityFlags = ["nodejs_compat"], bindings = [(name = "DSN", fromEnvironment = "DSN")])),
        (name = "internet", network = (allow = ["local"]))],
      sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "app")]);`,
  );
  const program = join(TARGET, "foreign/worker/examples/worker/node_modules/workerd/bin/workerd");
  const env = { PATH: process.env.PATH, DSN: dsn(server, await key("edge", "ingest")) };
  const { match, stop } = await start(program, ["serve", "--control-fd=1", "config.capnp"], /"port":(\d+)/, {
    cwd,
    env,
  });
  context.after(() => stop());
  for (const bug of [0, 1]) assert.equal((await fetch(`http://127.0.0.1:${match[1]}/${bug}`)).status, 500);
  await eventually(async () => {
    const { all, lines } = await groupsOf(server, "service:edge event_name:exception");
    assert.deepEqual(lines, BOTH(1, "1"));
    assert.equal(failedLine(all[1].occurrences[0]), "src/cart.js:13 return coupon.amount;");
    const [{ requests }] = await server.sql(
      "SELECT count(*) AS requests FROM events WHERE service_name = 'edge' AND is_request AND is_error",
    );
    assert.equal(requests, 2);
  });
});

test("Python: causes and logged errors are stored, and local variables only on request", async (context) => {
  const file = join(temporaryFolder(), "billing.py");
  writeFileSync(
    file,
    `import logging, os, brotli, sentry_sdk
from sentry_sdk.integrations.logging import LoggingIntegration
sentry_sdk.init(release="3", environment="staging", auto_enabling_integrations=False, integrations=[LoggingIntegration(level=None, event_level=logging.ERROR)])
def charge(card):
    try:
        return {}["limit"]
    except KeyError as error:
        raise ValueError("declined") from error
try:
    charge(os.environ["CARD"])
except ValueError:
    sentry_sdk.capture_exception()
for order in (1, 2):
    logging.error("order %s failed", order)
sentry_sdk.flush(60)
`,
  );
  const python = (SENTRY_DSN) =>
    run(join(TARGET, "foreign/python/bin/python"), [file], { env: { SENTRY_DSN, CARD: "card-of-ann" } });
  await python(dsn(server, await key("billing", "ingest")));
  const { all, lines } = await groupsOf(server, "service:billing resource_ns:staging");
  assert.deepEqual(lines, ["<module> (billing.py) 2 3", "charge (billing.py) 1 3"]);
  assert.match(all[1].occurrences[0].error_stack, /KeyError: 'limit'.*direct cause.*ValueError: declined$/s);
  assert.match(failedLine(all[1].occurrences[0]), /billing.py:8 raise ValueError/);
  const logged = await server.sql(
    "SELECT count(*) AS n FROM events WHERE is_error AND log_message LIKE 'order % failed'",
  );
  assert.deepEqual(logged, [{ n: 2 }]);
  assert.doesNotMatch(JSON.stringify(await server.sql("SELECT * FROM events")), /card-of-ann/);

  const open = await startServer({ sentry_local_variables: true });
  context.after(() => open.kill());
  await visit(page, open, "start");
  await python(await page.locator(".source", { hasText: "Sentry" }).locator("pre").innerText());
  assert.match(JSON.stringify(await open.sql("SELECT data FROM events WHERE service_name = 'web'")), /card-of-ann/);
});

const send = (key, body, headers) =>
  fetch(`${server.http}/api/1/envelope/?sentry_key=${key}`, { method: "POST", body, headers });
const envelope = (event) => `{}\n{"type":"event"}\n${JSON.stringify(event)}`;

test("a DSN's key can do nothing but ingest, and such a key cannot touch maps", async () => {
  const body = envelope({ message: "keys" });
  for (const strong of [admin_key, await key("both", "ingest", "--scope", "query")]) {
    const refused = await send(strong, body);
    assert.equal(refused.status, 403);
    assert.match(await refused.text(), /ingest/);
  }
  assert.equal((await send("unknown", body)).status, 401);
  const cwd = bundle("1", "BUGS[0]()");
  const open = await key("page", "ingest", "--origin", "https://shop.example");
  assert.equal((await send(open, body, { origin: "https://shop.example" })).status, 200);
  assert.equal((await send(open, body, { origin: "https://other.example" })).status, 403);
  for (const weak of [open, await key("sender", "ingest")]) {
    await assert.rejects(sentryCli(server, weak, cwd, "sourcemaps", "upload", "dist"), /403/);
    for (const words of [["list"], ["upload", join(cwd, "dist")], ["delete", "--all"]])
      await assert.rejects(
        run(BINARY, ["sourcemaps", ...words, "--endpoint", server.grpc], { env: { WATERSHED_KEY: weak } }),
        /scope|public/,
      );
  }
  await sentryCli(server, builder, cwd, "releases", "new", "1");
  await sentryCli(server, builder, cwd, "releases", "finalize", "1");
});

test("damaged and oversized envelopes and bundles get a clear error", async () => {
  const own = await key("damage", "ingest");
  const huge = Buffer.alloc(200 << 20, " ");
  const params = { [constants.BROTLI_PARAM_QUALITY]: 1 };
  for (const [body, encoding, message] of [
    ["not JSON", "identity", /header is not a JSON object/],
    ['{}\n{"type":"event","length":99}\n{}', "identity", /length 99, but 2 bytes follow/],
    ["broken", "br", /br/],
    [brotliCompressSync(huge, { params }), "br", /41943040/],
    [gzipSync(huge), "gzip", /41943040/],
  ]) {
    const response = await send(own, body, { "content-encoding": encoding });
    assert.equal(response.status, 400);
    assert.match(await response.text(), message);
  }
  const odd = {
    exception: [{ type: "Odd", stacktrace: { frames: [{ lineno: -5, context_line: "<i>", pre_context: [1] }] } }],
    breadcrumbs: [null, 3, { timestamp: 1e99, message: {} }],
  };
  assert.equal((await send(own, envelope(odd))).status, 200);
  await visit(page, server, "errors", { id: (await groupsOf(server, "service:damage")).all[0].fingerprint });
  assert.match(await page.locator(".excerpt").innerText(), /<i>/);

  for (const [content, message] of [
    [Buffer.from("SYSB\x02\0\0\0junk"), /bundle/],
    [huge, /62914560/],
  ]) {
    const body = new FormData();
    body.set(
      "file_gzip",
      new Blob([gzipSync(content)]),
      Buffer.from(await crypto.subtle.digest("SHA-1", content)).toString("hex"),
    );
    const headers = { authorization: `Bearer ${builder}` };
    const response = await fetch(`${server.http}/api/0/organizations/shop/chunk-upload/`, {
      method: "POST",
      body,
      headers,
    });
    assert.equal(response.status, 400);
    assert.match((await response.json()).detail, message);
  }
});

test("Node's SDK, which does not retry, loses no error while another node fails", async (context) => {
  const nodes = await startCluster();
  context.after(() => Promise.all(nodes.map((node) => node.kill())));
  const main = `import * as Sentry from "@sentry/node";
    Sentry.init({ tracesSampleRate: 0 });
    for (let n = 0; n < 60; n++) {
      Sentry.startNewTrace(() => Sentry.captureException(new Error("number " + n)));
      if (n === 10) console.log("sending");
      await new Promise((done) => setTimeout(done, 50));
    }
    await Sentry.close(60000);`;
  const { nodes: members } = await nodes[0].json("/v1/cluster");
  const leader = "abc".indexOf(members.find(({ controller }) => controller).zone.at(-1));
  const other = nodes[(leader + 1) % 3];
  await start(process.execPath, ["dist/app.js"], /sending/, {
    cwd: bundle("1", main, NODE),
    env: { SENTRY_DSN: dsn(other, "api") },
  });
  await nodes[leader].kill();
  const sql = "SELECT count(*) AS n, count(DISTINCT error_message) AS different FROM events";
  await eventually(async () => assert.deepEqual(await other.sql(sql), [{ n: 60, different: 60 }]));
});
