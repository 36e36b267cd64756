/** @file Usual setups of Sentry's SDKs and command need nothing but another address, and leave no password. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, test } from "node:test";
import { brotliCompressSync, constants, deflateSync, gzipSync } from "node:zlib";
import { bundle, dsn, run, SENTRY, sentryCli, sentryCli2, sentryVariables } from "./support/bundles.mjs";
import { listen, ROOT, startServer, TARGET, temporaryFolder } from "./support/server.mjs";

const admin_key = crypto.randomUUID();
const server = await startServer({ admin_key });
after(() => server.kill());

/** @param {string} name @param {string} scope @param {...string} more */
const key = async (name, scope, ...more) =>
  (await server.cli("keys", "create", "--tenant", "default", "--name", name, "--scope", scope, ...more)).trim();
/** @param {string} service */
const messages = async (service) =>
  (await server.sql(`SELECT log_message FROM events WHERE service_name = '${service}' ORDER BY 1`)).map(
    (row) => row.log_message,
  );
/** @param {string[]} words @param {Record<string, string>} env */
const node = (words, env) => run(process.execPath, words, { env: { NODE_PATH: SENTRY, ...env } });
/** @param {string} environment @param {string[]} words @param {Record<string, string>} env */
const python = (environment, words, env = {}) =>
  run(join(TARGET, "foreign", environment, "bin/python"), words, { env });
/** @param {string} name */
const foreign = (name) => join(ROOT, "tests/foreign", name);

/** Both SDKs handle a login. Returns the stored events, and where the password is. @param {Record<string, string>} settings */
async function logIn(settings) {
  const [data_dir, PASSWORD] = [temporaryFolder(), `Zq${randomBytes(6).toString("hex")}`];
  const own = await startServer({ data_dir, ...settings });
  await node([foreign("sentry/login.cjs")], { PASSWORD, SENTRY_DSN: dsn(own, "node") });
  await python("python", [foreign("sentry/login.py")], { PASSWORD, SENTRY_DSN: dsn(own, "python") });
  const rows = await own.sql("SELECT * FROM events");
  // The node archives before it stops, and keeps the log.
  await own.stop();
  const find = async (script, text) => JSON.parse((await python("python", [foreign(script), data_dir, text])).stdout);
  const log = await find("find_in_log.py", PASSWORD);
  assert.equal(log.events, rows.length, "the log is searched");
  assert.match(`${await find("find_in_files.py", "the audit log is full")}`, /\.parquet/, "the lake is searched");
  const files = await find("find_in_files.py", PASSWORD);
  return { rows, places: { batches: log.matches, files, isLogged: own.log().includes(PASSWORD) } };
}

test("the password of a login is in no byte of the data folder", async () => {
  const { rows, places } = await logIn({});
  assert.deepEqual(places, { batches: 0, files: [], isLogged: false });
  for (const service of ["node", "python"]) {
    const own = rows.filter((row) => row.service_name === service);
    assert(own.some((row) => row.event_type === "trace" && row.http_path === "/login" && row.http_user_agent));
    assert(own.some((row) => row.event_name === "log" && JSON.stringify(row.attributes).includes("ann")));
    assert(own.some((row) => row.event_name === "exception" && JSON.stringify(row.data).includes("ann")));
  }
});

test("without the built-in redaction it is stored, but bodies and headers are not", async () => {
  const { rows, places } = await logIn({ "redaction.builtin": "false" });
  assert(places.batches > 0);
  assert.match(`${places.files}`, /\.parquet/);
  assert.doesNotMatch(JSON.stringify(rows), /body\.data|request\.header|remember/);
});

test("the option tunnel: the key is only in the envelope", async () => {
  const tunnel = createServer(async (request, response) => {
    const body = Buffer.concat(await request.toArray());
    response.writeHead((await fetch(`${server.http}/api/1/envelope/`, { method: "POST", body })).status).end();
  });
  const main = `const Sentry = require("@sentry/node");
    Sentry.init({ tunnel: "http://${await listen(tunnel)}/tunnel" });
    Sentry.captureException(new Error("failed"));
    Sentry.logger.info("logged");
    Sentry.close(60000);`;
  const own = await key("tunnelled", "ingest");
  await node(["-e", main], { SENTRY_DSN: dsn(server, own) });
  assert.deepEqual(await messages("tunnelled"), ["Error: failed", "logged"]);
  assert(!JSON.stringify(await server.sql("SELECT * FROM events")).includes(own), "the key is not stored");
});

test("a key in the envelope has the rules of a DSN's, however the envelope is compressed", async () => {
  const send = async (body, headers) =>
    (await fetch(`${server.http}/api/1/envelope/`, { method: "POST", body, headers })).status;
  const envelope = (key, message, header = {}) =>
    `${JSON.stringify({ ...header, dsn: dsn(server, key) })}\n{"type":"event"}\n${JSON.stringify({ message })}\n`;
  const own = await key("packed", "ingest");
  // It is longer than what is read before the key is known, also when it is compressed.
  const attachment = `{"type":"attachment"}\n${randomBytes(600_000).toString("base64")}\n`;
  const brotli = (text) => brotliCompressSync(text, { params: { [constants.BROTLI_PARAM_QUALITY]: 4 } });
  const zstd = async (text) => {
    const file = join(temporaryFolder(), "envelope");
    writeFileSync(file, text);
    const code = "import sys, pyarrow; print(pyarrow.compress(open(sys.argv[1], 'rb').read(), 'zstd', True).hex())";
    const program = join(TARGET, "foreign/python/bin/python");
    return Buffer.from((await run(program, ["-c", code, file], { maxBuffer: 1 << 24 })).stdout.trim(), "hex");
  };
  const encodings = { br: brotli, deflate: deflateSync, gzip: gzipSync, identity: String, zstd };
  for (const [name, compress] of Object.entries(encodings)) {
    const body = await compress(`${envelope(own, name)}${attachment}{"type":"event"}\n{"message":"${name} end"}`);
    assert.equal(await send(body, { "content-encoding": name }), 200, name);
  }
  assert.deepEqual(
    await messages("packed"),
    Object.keys(encodings).flatMap((name) => [name, `${name} end`]),
  );

  assert.equal(await send(envelope(admin_key, "strong")), 403);
  assert.equal(await send(envelope("unknown", "unknown")), 401);
  assert.equal(await send(envelope("unknown", "added"), { authorization: `Bearer ${own}` }), 200);
  const page = envelope(await key("page", "ingest", "--origin", "https://shop.example"), "page");
  assert.equal(await send(page, { origin: "https://shop.example" }), 200);
  assert.equal(await send(page, { origin: "https://other.example" }), 403);
  assert.equal(await send(page), 403);
  // Without a key in its first 64 KiB, a body is not read far enough to be found too large.
  const late = envelope(own, "late", { padding: " ".repeat(50 << 20) });
  assert.equal(await send(gzipSync(late), { "content-encoding": "gzip" }), 401);
});

test("Python 1.45: errors without tracing, the values of a message, and a 404", async () => {
  const main = `import logging, sentry_sdk
sentry_sdk.init()
logging.error("payment %s failed", 7)
sentry_sdk.flush(60)
sentry_sdk.init(traces_sample_rate=1.0)
for status in (404, 500):
    with sentry_sdk.start_transaction(op="http.server", name="GET /") as transaction:
        transaction.set_http_status(status)
sentry_sdk.flush(60)`;
  await python("old-sentry", ["-c", main], { SENTRY_DSN: dsn(server, await key("old", "ingest")) });
  assert.deepEqual(await messages("old").then((all) => all.filter(Boolean)), ["payment 7 failed"]);
  assert.deepEqual(
    await server.sql("SELECT http_status, is_error FROM events WHERE service_name = 'old' AND is_request ORDER BY 1"),
    [
      { http_status: 404, is_error: false },
      { http_status: 500, is_error: true },
    ],
  );
});

test("a burst of logs does not silence errors", async () => {
  const main = `const Sentry = require("@sentry/node");
    Sentry.init({});
    (async () => {
      for (let n = 0; n < 90; n++) Sentry.logger.info("burst");
      await Sentry.flush(60000);
      Sentry.logger.info("refused");
      await Sentry.flush(60000);
      Sentry.captureException(new Error("failed"));
      await Sentry.close(60000);
    })();`;
  await node(["-e", main], { SENTRY_DSN: dsn(server, await key("noisy", "ingest", "--events-per-second", "10")) });
  assert.deepEqual([...new Set(await messages("noisy"))], ["Error: failed", "burst"]);
});

test("a long rate limit names its categories, and pages can read it", async () => {
  const own = await key("limited", "ingest", "--events-per-second", "1");
  const send = (type, payload) =>
    fetch(`${server.http}/api/1/envelope/?sentry_key=${own}`, {
      method: "POST",
      headers: { origin: "https://shop.example" },
      body: `{}\n${JSON.stringify({ type })}\n${JSON.stringify(payload)}`,
    });
  const logs = { items: Array(1000).fill({ body: "burst" }) };
  assert.equal((await send("log", logs)).status, 200);
  const { status, headers } = await send("log", logs);
  assert.equal(status, 429);
  assert.match(`${headers.get("x-sentry-rate-limits")}`, /^60:transaction;span;log_item;[a-z_;]+:key$/);
  assert.doesNotMatch(`${headers.get("x-sentry-rate-limits")}`, /error|default|attachment/);
  assert.match(`${headers.get("access-control-expose-headers")}`, /x-sentry-rate-limits/);
  assert.equal((await send("event", { message: "late" })).headers.get("x-sentry-rate-limits"), "60::key");
});

/** Returns the folder of a bundled project with one commit. @param {string} main */
async function checkout(main) {
  const cwd = bundle("1", main);
  for (const words of ["init", `remote add origin ${server.http}/shop/web.git`, "commit --allow-empty -m first"])
    await run("git", `-c user.name=Ann -c user.email=ann@shop.example ${words}`.split(" "), { cwd });
  return cwd;
}

test("the plugin for Vite creates a release with commits and a deploy", async () => {
  const main = `const plugins = require("@sentry/vite-plugin").sentryVitePlugin({
      telemetry: false,
      sourcemaps: { disable: true },
      release: { name: "1", setCommits: { auto: true }, deploy: { env: "production" } },
      errorHandler(error) { throw error; },
    });
    for (const { writeBundle } of plugins) (writeBundle?.handler ?? writeBundle)?.({ dir: "dist" }, {});`;
  const env = { ...sentryVariables(server, await key("plugin", "edit")), PATH: process.env.PATH };
  const { stderr } = await run(process.execPath, ["-e", main], { cwd: await checkout(""), env });
  assert.match(stderr, /local git history/);
});

for (const [version, command] of Object.entries({ 2: sentryCli2, 3: sentryCli }))
  test(`sentry-cli ${version}: the commands that the bundler plugins run`, async () => {
    const [builder, cwd] = [await key(`builder${version}`, "edit"), await checkout(`BUGS[0](${version})`)];
    const release = `shop@${version}`;
    for (const words of [
      `releases new ${release}`,
      "sourcemaps inject dist",
      `sourcemaps upload --release ${release} dist`,
      `releases set-commits ${release} --auto --ignore-missing`,
      `releases finalize ${release}`,
      `releases deploys ${release} new --env production`,
    ])
      await command(server, builder, cwd, ...words.split(" "));
    assert.match(await server.cli("sourcemaps", "list", "--tenant", "default"), new RegExp(release));
  });
