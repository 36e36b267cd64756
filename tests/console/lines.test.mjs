/** @file The order of log lines on three shards, the lines around one, and their download. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { after, test } from "node:test";
import { click, press, startBrowser, visit } from "./support/browser.mjs";
import { eventually, startServer, TARGET } from "./support/server.mjs";

const require = createRequire(join(TARGET, "foreign/node/"));
const server = await startServer({ shards: 3 });
const { page, close } = await startBrowser();
after(() => server.kill().then(close));
await server.cli("cluster", "spread", "default", "3");

const shown = () => page.locator("td.text").allTextContents();
const numbered = (/** @type {string} */ text, /** @type {number} */ length) =>
  Array.from({ length }, (_, at) => `${text} ${at}`);

/** @param {string} service @param {string[]} lines @param {string} tenant */
async function sendLines(service, lines, tenant = "default") {
  const options = { method: "POST", body: lines.join("\n"), headers: { "x-scope-orgid": tenant, connection: "close" } };
  assert.equal(await (await fetch(`${server.http}/v1/logs?service=${service}`, options)).text(), "{}");
}

const [LINES, TRACE] = [numbered("line", 450), "5b8efff798038103d269b633813fc60c"];
const isInTrace = (/** @type {unknown} */ _, /** @type {number} */ at) => at % 10 === 0;

/** Each list has the lines as the program wrote them. */
async function assertOrder() {
  const newestFirst = LINES.toReversed();
  const paged = [];
  for (let after = "", rows = 70; rows === 70;) {
    const found = await server.json(`/v1/search?q=service:node&columns=log_message&limit=70${after}`);
    paged.push(...found.map((/** @type {{ log_message: string }} */ row) => row.log_message));
    [after, rows] = [`&after=${found.at(-1)._cursor}`, found.length];
  }
  assert.deepEqual(paged, newestFirst);
  const printed = await server.cli("search", "service:node", "--limit=500", "--columns=log_message", "--format=csv");
  assert.deepEqual(printed.match(/line \d+/g), newestFirst);
  const params = { name: "search", arguments: { query: "service:node", columns: ["log_message"], limit: 100 } };
  const call = { jsonrpc: "2.0", id: 1, method: "tools/call", params };
  const { result } = await server.json("/mcp", call, { accept: "application/json, text/event-stream" });
  assert.deepEqual(result.content[0].text.match(/line \d+/g), newestFirst.slice(0, 100));
  for (const path of [`${TRACE}?columns=log_message`, `${TRACE}/tree?columns=log_message`]) {
    const text = await (await server.request(`/v1/traces/${path}`)).text();
    assert.deepEqual(text.match(/line \d+/g), LINES.filter(isInTrace), text);
  }

  await visit(page, server, "logs", { q: "service:node" });
  for (let more = 0; more < 2; more++) await press(page, "Load older lines");
  await eventually(async () => assert.deepEqual(await shown(), newestFirst));
  await click(page.locator("tr", { hasText: "line 222" }).getByRole("link", { name: "Around" }));
  assert.deepEqual(await shown(), LINES.slice(122, 323).reverse());
}

test("lines of OpenTelemetry's SDK keep their order on three shards, in the hot tier and in files", async () => {
  const { LoggerProvider, BatchLogRecordProcessor } = require("@opentelemetry/sdk-logs");
  const { OTLPLogExporter } = require("@opentelemetry/exporter-logs-otlp-proto");
  const { resourceFromAttributes } = require("@opentelemetry/resources");
  const { trace, ROOT_CONTEXT } = require("@opentelemetry/api");
  const exporter = new OTLPLogExporter({ url: `${server.http}/v1/logs` });
  const provider = new LoggerProvider({
    resource: resourceFromAttributes({ "service.name": "node" }),
    processors: [new BatchLogRecordProcessor({ exporter })],
  });
  const inTrace = trace.setSpanContext(ROOT_CONTEXT, { traceId: TRACE, spanId: "eee19b7ec3c1b174", traceFlags: 1 });
  // Most lines have one time, in all three requests.
  const shared = Date.now() + 1000;
  for (const [at, body] of LINES.entries()) {
    const context = isInTrace(body, at) ? inTrace : ROOT_CONTEXT;
    provider.getLogger("shop").emit({ body, context, ...(at >= 100 && { timestamp: new Date(shared) }) });
    if (at % 150 === 149) await provider.forceFlush();
  }
  await provider.shutdown();
  await eventually(() => assert(Date.now() > shared));
  const spread = "SELECT count(DISTINCT _shard) AS shards, string_agg(DISTINCT _tier, ' ') AS tier FROM events";
  assert.deepEqual(await server.sql(spread), [{ shards: 3, tier: "hot" }]);
  await assertOrder();

  await server.cli("lake", "delete", "--tenant", "default", "--actor", "archives all events");
  await server.cli("lake", "maintain");
  await eventually(async () => assert.deepEqual(await server.sql(spread), [{ shards: 3, tier: "lake" }]));
  await assertOrder();
});

test("Around stays within one file or container, also without a service", async () => {
  const attributes = (/** @type {object} */ pairs) =>
    Object.entries(pairs).map(([key, stringValue]) => ({ key, value: { stringValue } }));
  /** The attributes of the resource and of the record. @type {Record<string, [object, object]>} */
  const sources = {
    "a.log": [{}, { "log.file.name": "a.log" }],
    "b.log": [{}, { "log.file.name": "b.log" }],
    "x/it's.log": [{}, { "log.file.path": "/x/it's.log" }],
    "y/it's.log": [{}, { "log.file.path": "/y/it's.log" }],
    docker: [{ "container.id": "c1" }, {}],
    app: [{ "k8s.pod.name": "p", "k8s.container.name": "app" }, {}],
    proxy: [{ "k8s.pod.name": "p", "k8s.container.name": "proxy" }, {}],
    service: [{ "service.name": "cart" }, {}],
    bare: [{}, {}],
  };
  const wrapped = { "wrapped one": "c2", "wrapped two": "c3" };
  for (const at of [0, 1, 2]) {
    const resourceLogs = Object.entries(sources).map(([name, [resource, own]]) => ({
      resource: { attributes: attributes({ "host.name": "web", ...resource }) },
      scopeLogs: [{ logRecords: [{ body: { stringValue: `${name} ${at}` }, attributes: attributes(own) }] }],
    }));
    await server.json("/v1/logs", { resourceLogs });
    const lines = Object.entries(wrapped).map(([name, container_id]) => ({ log: `${name} ${at}`, container_id }));
    await server.json("/v1/logs?host=docker", lines);
  }
  for (const name of [...Object.keys(sources), ...Object.keys(wrapped)]) {
    await visit(page, server, "logs", { q: `"${name} 1"` });
    await press(page, "Around");
    const lines = (await shown()).map((text) => text.slice(0, name.length + 2));
    assert.deepEqual(lines, numbered(name, 3).reverse());
  }
});

/** The name and the text of the file, and what the page says about it. @param {string} format */
async function download(format) {
  const [file] = await Promise.all([page.waitForEvent("download"), press(page, `Download ${format}`)]);
  const status = await page.locator(".download [role=status]").innerText();
  return { name: file.suggestedFilename(), text: readFileSync(await file.path(), "utf8"), status };
}

const messagesOf = (/** @type {string} */ text) =>
  text
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line).log_message);

test("a download has the lines of the search and of the tenant, whole and as text", async () => {
  const texts = ["=1+1", " @x", '-2,"a"\r\nb', "<b>Köln 支付</b>", "long".repeat(2000)];
  const events = texts.map((log_message, at) => ({
    event_type: "log",
    event_name: "line",
    service_name: "odd",
    timestamp: new Date(Date.now() - 1000 * (at + 1)).toISOString(),
    log_message,
    ...(at === 0 && { log_level: "warn", attributes: { user: { name: "+cmd" } } }),
  }));
  await server.send(events);
  await sendLines("odd", ["of another tenant"], "other");
  await visit(page, server, "logs", { q: "service:odd", columns: "attributes.user.name" });
  const csv = await download("CSV");
  const expected = [
    '\ufeff"timestamp","log_level","attributes.user.name","log_message"',
    `T,"warn","'+cmd","'=1+1"`,
    `T,"","","' @x"`,
    `T,"","","'-2,""a""\r\nb"`,
    ...texts.slice(3).map((text) => `T,"","","${text}"`),
    "",
  ];
  const text = csv.text.replace(/"\d{4}-[\d:.T-]+Z"/g, "T");
  assert.deepEqual({ ...csv, text }, { name: "logs.csv", text: expected.join("\r\n"), status: "Saved 5 lines." });
  const json = await download("JSON");
  assert.deepEqual([json.name, messagesOf(json.text)], ["logs.ndjson", texts]);
  await visit(page, server, "logs", { q: "service:odd", tenant: "other" });
  assert.deepEqual(messagesOf((await download("JSON")).text), ["of another tenant"]);
});

test("a download that a limit or an error ends says so", async () => {
  const lines = numbered("n", 50_001);
  for (let at = 0; at < lines.length; at += 7000) await sendLines("many", lines.slice(at, at + 7000));
  lines.reverse();
  await visit(page, server, "logs", { q: "service:many" });
  const cut = await download("JSON");
  assert.equal(cut.name, "logs-incomplete.ndjson");
  assert.match(cut.status, /^The file has only the newest 50,000 of the lines. That is the limit/);
  assert(messagesOf(cut.text).join() === lines.slice(0, 50_000).join());

  /** Changes the response for the second page. @param {(body: string) => object} change */
  async function damaged(change) {
    await page.unrouteAll();
    await page.route("**/v1/sql", async (route) => {
      if (!/_seq < .*"ndjson"/.test(`${route.request().postData()}`)) return route.fallback();
      const body = (await (await route.fetch()).text()).split("\n", 2).join("\n");
      return route.fulfill(change(body));
    });
    const { name, text, status } = await download("JSON");
    return [name, messagesOf(text).length, status.replace(/^The file has only the newest [\d,]+ of the lines. /, "")];
  }
  const name = "logs-incomplete.ndjson";
  assert.deepEqual(await damaged(() => ({ status: 503, json: { message: "busy" } })), [name, 10_000, "busy"]);
  assert.deepEqual(await damaged((body) => ({ body: `${body}\n{"_error":"late"}\n` })), [name, 10_002, "late"]);
  const broken = await damaged((body) => ({ body: body.slice(0, -5) }));
  assert.match(broken.join(), /incomplete.ndjson,10001,The response is incomplete/);
  await page.unrouteAll();

  await visit(page, server, "logs", { q: 'service:many -message:"n 50000"' });
  assert.equal((await download("CSV")).status, "Saved 50,000 lines.");
  await visit(page, server, "logs", { q: "service:none" });
  await press(page, "Download CSV");
  await page.getByText("Nothing was saved. No lines match.").waitFor();
});
