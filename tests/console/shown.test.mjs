/** @file Any word that a list shows finds its row, and an empty list says which term matches nothing. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { click, param, startBrowser, visit } from "./support/browser.mjs";
import { remoteWrite } from "./support/metrics.mjs";
import { event, run, seeded } from "./support/policies.mjs";
import { eventually, ROOT, startServer, temporaryFolder } from "./support/server.mjs";

const { page, close } = await startBrowser();
after(close);

const random = seeded(103);
const SCRIPTS = ["äöüßéñ", "джшцыяё", "αβγδλπψ", "订单支付失败𠮷", "جحدرسعم", "कखगचटपम"].map((letters) => [...letters]);
const EXAMPLES = join(ROOT, "crates/sources/payloads");
const PATHS = {
  "cdc.json": "/v1/cdc",
  "do_action.json": "/v1/actions",
  "do_event.json": "/v1/events",
  "native.json": "/v1/native",
  "otel.json": "/v1/traces",
  "replay.json": "/v1/replay",
  "segment.json": "/v1/page",
  "sentry.txt": "/api/1/envelope/",
  "snippet.json": "/v1/snippet",
  "web_vitals.json": "/v1/vitals",
  "workers_tail.json": "/v1/tail",
};
const TIME = "2026-09-21T14:13:20.250Z";

/** All words that were planted. The scripts take turns. */
const planted = [];
function word() {
  const letters = SCRIPTS[planted.length % SCRIPTS.length];
  planted.push(Array.from({ length: 9 }, () => letters[random(letters.length)]).join(""));
  return planted.at(-1);
}

const inAscii = (json) => json.replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
const IN_PATHS = [
  (text) => text,
  encodeURI,
  (text) => encodeURI(text).toLowerCase(),
  (text) => `a%20${encodeURI(text)}`,
];
const IN_LINES = [
  (text) => `paid ${text} twice`,
  (text) => JSON.stringify({ msg: `paid "${text}"`, order: 17 }),
  (text) => inAscii(JSON.stringify({ event: `paid\n${text}\tnow` })),
  (text) => inAscii(JSON.stringify({ a: { b: [text] } })).replace(/\\u(....)/g, (_, hex) => `\\u${hex.toUpperCase()}`),
  (text) => inAscii(JSON.stringify({ [text]: "/api/orders" })).replaceAll("/", "\\/"),
  (text) => `\x1b[1;31m${text}\x1b[0m failed`,
  (text) => inAscii(JSON.stringify({ log: `\x1b[32m${text}\x1b[0m\n`, stream: "stdout" })),
  (text) => JSON.stringify({ log: JSON.stringify({ msg: text }) }),
];

/** Copies of a value, each with a new word in another of its texts. */
function variants(value) {
  if (typeof value === "string") {
    const inPath = () => IN_PATHS[random(IN_PATHS.length)](word());
    return [/^https?:|^\//.test(value) ? value.replace(/\?|$/, (end) => `/${inPath()}${end}`) : `${value} ${word()}`];
  }
  const withMember = (key, one) => Object.assign(structuredClone(value), { [key]: one });
  return Object.entries(value ?? {}).flatMap(([key, old]) => variants(old).map((one) => withMember(key, one)));
}

/** @param {import("./support/server.mjs").Server} server */
async function sendAll(server) {
  assert.deepEqual(readdirSync(EXAMPLES).sort(), [...Object.keys(PATHS), "prometheus.yml"].sort());
  for (const [name, path] of Object.entries(PATHS)) {
    const text = readFileSync(join(EXAMPLES, name), "utf8");
    const own = name.endsWith(".txt") ? text.split("\n").slice(0, 9) : [text];
    const parts = own.map((part) => JSON.parse(part));
    if (name === "segment.json") Object.assign(parts[0], { timestamp: TIME, properties: { title: "Cart", path: "/" } });
    // A source may refuse a word where it expects a time or an id.
    for (const variant of variants(parts)) {
      for (const part of variant) if (part.id) part.id += ` ${planted.length}.${random(1e6)}`;
      await fetch(server.http + path, {
        method: "POST",
        body: inAscii(JSON.stringify(variant.shift())).concat(...variant.map((part) => `\n${JSON.stringify(part)}`)),
        headers: { "content-type": "application/json" },
      });
    }
  }
  await remoteWrite(
    server,
    SCRIPTS.map(() => [{ __name__: `jobs_${word()}`, job: word() }, () => 1]),
  );
  const lines = IN_LINES.flatMap((line) => SCRIPTS.map(() => line(word())));
  const logRecords = lines.map((stringValue) => ({ timeUnixNano: "1790000000000000000", body: { stringValue } }));
  await server.json("/v1/logs", { resourceLogs: [{ scopeLogs: [{ logRecords }] }] });
  for (const encode of IN_PATHS.flatMap((one) => SCRIPTS.map(() => one))) {
    const common = { timestamp: TIME, event_type: "trace", trace_id: "a".repeat(32) };
    const column = word();
    await server.send([
      { ...common, event_name: "GET", http_method: "GET", http_path: `/shop/${encode(word())}` },
      { ...common, event_name: "SELECT", db_statement: `SELECT total FROM "${word()}"` },
    ]);
    const [before, changed] = [1, 2].map((value) => ({ id: 7, [column]: value }));
    await server.json("/v1/cdc", { operation: "UPDATE", table: "carts", before, after: changed, timestamp: TIME });
  }
}

/** The ids of the events whose line in Explore has each word, without the figures. */
async function shownWords(server) {
  const events = await server.sql("SELECT * FROM events");
  await visit(page, server, "explore");
  const texts = await page.evaluate(async (all) => {
    const [{ lineOf }, { message }] = await Promise.all([import("./ui/columns.js"), import("./ui/message.js")]);
    return all.map((event) => {
      const line = lineOf({ ...event, metric_value: undefined });
      const cell = document.createElement("span");
      cell.append(...message(line).filter(Boolean));
      const text =
        event.event_type === "vital" ? cell.textContent.replace(/ [\d.,]+\s?m?s? on /, " ") : cell.textContent;
      return [text, line.actor_id, ...line.chosen.values()].join(" ");
    });
  }, events);
  const words = new Map();
  for (const [at, text] of texts.entries())
    for (const one of text.match(/[\p{L}\p{M}\p{N}_]+/gu)) words.set(one, [...(words.get(one) ?? []), events[at]]);
  return words;
}

/** Evaluates each word for all events, and looks the planted ones up. */
async function check(server, words, stride) {
  const all = [...words.keys()];
  for (let first = 0; first < all.length; first += 20) {
    const some = all.slice(first, first + 20);
    const tests = some.map((one, at) => `search('"${one}"') AS w${at}`);
    const rows = await server.sql(`SELECT id, ${tests} FROM events WHERE event_name <> 'filler'`);
    for (const [at, one] of some.entries())
      for (const { id } of words.get(one))
        assert(
          rows.some((row) => row.id === id && row[`w${at}`]),
          `${one} in ${id}`,
        );
  }
  const own = all.filter((one) => planted.includes(one));
  for (const one of own.filter((_, at) => at % stride === 0)) {
    const rows = await server.sql(
      `SELECT id, event_name FROM events WHERE search('word:${one.toUpperCase().length === one.length && random(2) ? one.toUpperCase() : one}')`,
    );
    const ids = new Set(rows.map((row) => row.id));
    assert(words.get(one).every(({ id }) => ids.has(id)) && rows.every((row) => row.event_name !== "filler"), one);
  }
  for (const one of SCRIPTS.map((letters) => letters[0].repeat(10)))
    assert.deepEqual(await server.sql(`SELECT id FROM events WHERE search('${one}')`), []);
}

test("any word of a line finds its event, in the hot tier and in settled files", async (t) => {
  const settings = { data_dir: temporaryFolder(), "lake.partition_max": "hour" };
  const hot = await startServer(settings);
  t.after(hot.kill);
  await sendAll(hot);
  const words = await shownWords(hot);
  const own = [...words].filter(([text]) => planted.some((one) => text.includes(one)));
  const sources = new Set(own.flatMap(([, events]) => events.map((one) => one.event_source)));
  t.diagnostic(`${words.size} words, ${own.length} of them planted, of ${[...sources].sort()}`);
  // The line of a replay's fragment has no text of its sender.
  assert.equal(sources.size, readdirSync(EXAMPLES).length - 1);
  assert(
    planted.slice(-120).every((one) => words.has(one)),
    "lines and paths are shown decoded",
  );
  assert.deepEqual(await hot.sql("SELECT DISTINCT _tier FROM events"), [{ _tier: "hot" }]);
  await check(hot, words, 5);

  const types = ["log", "trace", "cdc", "page"];
  for (const event_type of types)
    await hot.send(Array.from({ length: 8200 }, () => ({ timestamp: TIME, event_type, event_name: "filler" })));
  await hot.stop();
  const cold = await startServer({ ...settings, flush_interval: "1s" });
  t.after(cold.kill);
  await eventually(async () =>
    assert.deepEqual(await cold.sql("SELECT 1 FROM events WHERE _tier = 'hot' LIMIT 1"), []),
  );
  await cold.cli("lake", "maintain");
  const { files } = JSON.parse(await cold.cli("lake", "files", "--json"));
  assert.equal(files.filter(({ path }) => path.includes("/settled-")).length, types.length);
  await check(cold, words, 1);
});

test("a search finds decoded phrases, pairs, pages and attributes, and nothing else", async (t) => {
  const server = await startServer();
  t.after(server.kill);
  const rows = {
    escaped: {
      log_message: inAscii(JSON.stringify({ event: 'Оплата "Köln" 7', url: "/api/orders", order: 17 })).replaceAll(
        "/",
        "\\/",
      ),
    },
    wrapped: { log_message: JSON.stringify({ log: inAscii(JSON.stringify({ msg: "Zürich" })) }) },
    windows: { log_message: "C:\\new\\u00f6 KeyError:cart time\x1b[1mout" },
    failed: { attributes: { DownstreamStatus: 500, RequestPath: "/a b" } },
    passed: { attributes: { DownstreamStatus: 200 } },
    line: { log_message: '{"downstreamstatus":"503","Request":{"Host":"web"}}' },
    plain: { event_type: "page", http_path: "/café" },
    upper: { event_type: "page", http_path: "/caf%C3%A9" },
    lower: { event_type: "page", http_path: "/caf%c3%a9" },
    change: { event_type: "cdc", db_before: { plan: "free", seats: 1 }, db_after: { plan: "team", seats: 1 } },
  };
  await server.send(Object.entries(rows).map(([id, row]) => event(id, 0, row)));
  const found = async (q) => (await server.json(`/v1/search?${new URLSearchParams({ q })}`)).map(({ id }) => id).sort();
  const { patterns } = await server.json("/v1/logs/patterns");
  const searchOf = (text) => patterns.find(({ template }) => template.includes(text)).search;
  for (const [expected, ...searches] of [
    ["escaped", "köln", "message:KÖLN", "word:Köln", "/api/orders", '"\\"Köln\\" 7"', "order=17", searchOf("Оплата")],
    ["wrapped", "Zürich", searchOf("Zürich")],
    ["windows", "KeyError:cart", "u00f6 C:\\new", "timeout"],
    ["failed", "DownstreamStatus:500", "DOWNSTREAMSTATUS:500", "attributes.DownstreamStatus:5xx", 'RequestPath:"/a b"'],
    ["failed line", "DownstreamStatus:>=500", "DownstreamStatus:5xx", "DownstreamStatus:(500 OR 503)"],
    ["failed passed", "DownstreamStatus:500 DownstreamStatus:200", "DownstreamStatus:* -DownstreamStatus:503"],
    ["line", "REQUEST.host:web"],
    [
      "lower plain upper",
      "café",
      "http_path:/café",
      "http_path:/caf%C3%A9",
      "route:/café",
      "route:/caf%c3%a9",
      "http_path:*é",
    ],
    ["change", "plan", "word:plan"],
    ["", "word:ew", "word:ö", "word:Köl", "order=18", "seats", "team", "DownstreamStatus:404", "Downstream:500"],
  ])
    for (const search of searches) assert.equal((await found(search)).join(" "), expected, search);
  const pages = await server.sql("SELECT http_route, count(*) AS n FROM events WHERE event_type = 'page' GROUP BY 1");
  assert.deepEqual(pages, [{ http_route: "/café", n: 3 }]);
  const sql = "SELECT count(*) AS n FROM events WHERE http_route = $1 AND http_route IN ('/caf%c3%a9', '/')";
  assert.deepEqual(await server.json("/v1/sql", { sql, params: ["/caf%C3%A9"] }), [{ n: 3 }]);
  assert.deepEqual(await found("http_path:/caf*C3*"), ["upper"]);
});

test("an empty result names the term that matches nothing, and one that matches", async (t) => {
  const server = await startServer();
  t.after(server.kill);
  const proxy = { service_name: "traefik", log_level: "info", log_message: "served" };
  await server.send([
    event("a", 0, { ...proxy, attributes: { DownstreamStatus: 500, "user id": "u7" } }),
    event("b", 0, { service_name: "checkout", log_level: "error", log_message: '{"orderId":41}' }),
    event("c", 0, { event_type: "trace", service_name: "mailer", resource_id: "r9" }),
  ]);
  const why = (q, more) => server.json(`/v1/search/unmatched?${new URLSearchParams({ q, ...more })}`);
  for (const [q, term, suggestion] of [
    ["level:info service:chekout", "service:chekout", "service:checkout"],
    ["service:Traefik", "service:Traefik", "service:traefik"],
    ["attributes.downstreamstatus:>=500", "attributes.downstreamstatus:>=500", "attributes.DownstreamStatus:>=500"],
    ["service:traefik http_status:5xx", "http_status:5xx", "attributes.DownstreamStatus:5xx"],
    ["DownstreamStatus:404", "DownstreamStatus:404", "attributes.DownstreamStatus:500"],
    ["attributes.order_id:41", "attributes.order_id:41", "message.orderId:41"],
    ["user.id:u7", "user.id:u7", '"attributes.user id":u7'],
    ["r9", "r9", "resource_id:r9"],
    ["served nowhere", "nowhere", null],
    ["served -service:*", "NOT service:*", null],
    ["served", null, null],
  ]) {
    const found = await why(q);
    assert.deepEqual([found.term, found.suggestion, found.is_combination], [term, suggestion, false], q);
  }
  assert.equal((await why("service:traefik level:error")).is_combination, true);
  assert.equal((await why("service:mailer", { within: "is_log:true" })).term, "service:mailer");
  assert.equal((await why("served", { from: "2020-01-01", to: "2020-01-02" })).term, null);
  assert.equal((await server.request("/v1/search/unmatched?q=(")).status, 400);

  const { stderr } = await run(["search", "service:chekout", "--endpoint", server.grpc]);
  assert.match(stderr, /no event matches service:chekout, but some match service:checkout/);
  const params = { name: "search", arguments: { query: "service:chekout" } };
  const call = { jsonrpc: "2.0", id: 1, method: "tools/call", params };
  const note = await server.request("/mcp", call, { accept: "application/json, text/event-stream" });
  assert.match(await note.text(), /service:chekout.*service:checkout/);
  await visit(page, server, "logs", { q: "level:error service:chekout" });
  assert.equal(
    await page.locator(".empty .reason").textContent(),
    "Nothing matches service:chekout. There are matches for service:checkout.",
  );
  await click(page.locator(".reason a"));
  assert.equal(param(page, "q"), "level:error AND service:checkout");
  await page.getByText("orderId=41").waitFor();
});
