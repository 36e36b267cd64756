/** @file The rules that Usage proposes take what was clicked, and nothing else. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { seeded } from "./support/data.mjs";
import { startServer } from "./support/server.mjs";

const server = await startServer({ admin_key: crypto.randomUUID() });
after(() => server.kill());

const as = (tenant) => ({ "x-scope-orgid": tenant });
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const line = (log_message, service_name, log_level) => ({ log_message, service_name, log_level });
let tenants = 0;

/** Sends events to a new tenant, which drops those that match the search, if there is one. */
async function stored(events, where) {
  const tenant = `t${tenants++}`;
  if (where) await server.json("/v1/policy", { rules: [{ name: "rule", where, drop: true }] }, as(tenant));
  const timestamp = new Date(Date.now() - 60_000).toISOString();
  const whole = (event, at) => ({ id: `${at}`, event_type: "log", event_name: "line", timestamp, ...event });
  await server.json("/v1/native", events.map(whole), as(tenant));
  const sql = `SELECT CAST(id AS INT) AS at, log_template(log_message) AS template,
    coalesce(service_name, '') AS service, lower(coalesce(log_level, '')) AS level FROM events ORDER BY 1`;
  const rows = await server.json("/v1/sql", { sql }, as(tenant));
  return { rows, get: (path) => server.json(`/v1/${path}`, undefined, as(tenant)) };
}
const largest = async (events) => (await stored(events)).get("usage/largest");
const kept = async (events, where) => (await stored(events, where)).rows.map(({ at }) => at);

const pino = (msg, n) =>
  JSON.stringify({
    level: 30,
    time: n,
    pid: 1,
    hostname: "web",
    trace_id: `a${n}`,
    span_id: `b${n}`,
    trace_flags: "01",
    service: "shop",
    env: "production",
    user: { id: n, plan: "free" },
    req: { id: n, method: "GET" },
    msg,
  });

test("the rule for a pattern leaves other messages, services and levels", async () => {
  for (const [frequent, other] of [
    [(n) => `request ${n} ok`, "request 77 failed: invalid token"],
    [(n) => `GET / 200 ${n}ms`, "GET /checkout 500 31ms"],
    [(n) => `10.0.0.1 - - "GET / HTTP/1.1" 200 ${n}`, '10.0.0.1 - - "GET /checkout HTTP/1.1" 502 7'],
    [() => "ping", "shipping failed for order 5"],
    [() => "--------", "any message"],
    [() => "}", "any message"],
    [(n) => `10.0.0.1 200 ${n}ms`, "any message"],
    [(n) => pino("cache hit", n), pino("payment failed", 1)],
    [(n) => pino("cache hit", n), pino("card declined", 1)],
  ]) {
    const [pattern] = (await largest(times(200, (n) => line(frequent(n), "web", "info")))).patterns;
    const lines = [
      line(frequent(777), "web", "info"),
      line(other, "web", "info"),
      line(other, "pay", "error"),
      line(frequent(1), "pay", "info"),
      line(frequent(1), "web", "error"),
      line(frequent(1)),
    ];
    assert.deepEqual(await kept(lines, pattern.search), [1, 2, 3, 4, 5], pattern.search);
    assert.deepEqual([pattern.events, pattern.is_partial], [200, false]);
  }
});

test("patterns of JSON lines are those of their messages, and their searches find them", async () => {
  const messages = ["cache hit", "café closed", "payment failed"];
  const fields = Object.fromEntries([..."abcdefghij"].map((key) => [key, "same"]));
  const json = (event) => JSON.stringify({ ...fields, event }, null, 1).replace("é", "\\u00e9");
  const { get } = await stored(messages.map((message) => line(json(message))));
  const { patterns } = await get("logs/patterns");
  assert.deepEqual(patterns.map(({ template }) => template).sort(), messages);
  for (const { search } of patterns) assert.equal((await get(`search?q=${encodeURIComponent(search)}`)).length, 1);
});

test("a proposed rule matches a line if and only if the line is of its pattern", async () => {
  const random = seeded(72 + Number(process.env.TEST_SEED ?? 0));
  const pick = (values) => values[random(values.length)];
  const WORDS = String.raw`ok OK failed user GET / /a * % _ " ' \ \n $a -x OR NOT ( ) : <*> 7 3ms é { }`.split(" ");
  const SERVICES = ["web", "Web", "web*", "we", "-web", "a b", "a\nb", 'a"\\', "OR", "", undefined];
  const LEVELS = ["info", "INFO", "warn", "error", "audit", undefined];
  const words = (count) => times(count, () => pick(WORDS)).join(pick([" ", " ", ""]));
  const name = () => `user ${pick(["ann", "bob", "cy", "di", "ed", "flo"])} signed in`;
  const message = () => pick([words(random(5)), words(2), name(), pino(words(2), random(9)), `${words(2)}\nmore`]);
  let merged = 0;
  for (let round = 0; round < 2; round++) {
    const messages = [...times(12, message), ...times(12, name)];
    const history = times(40, () => line(pick(messages), pick(SERVICES), pick(LEVELS)));
    const vary = (one, at) => ({ ...one, ...Object.fromEntries([Object.entries(any())[at % 3]]) });
    const any = () => line(pick([pick(messages), message()]), pick(SERVICES), pick(LEVELS));
    const lines = [...history, ...times(360, (at) => vary(pick(history), at)), { event_type: "track" }];
    const [past, all] = [await stored(history), await stored(lines)];
    const [{ patterns }, proposed] = [await past.get("logs/patterns"), (await past.get("usage/largest")).patterns];
    assert(proposed.length >= 4);
    for (const { name, search, events, is_partial } of proposed) {
      const { variants } = patterns.find(({ template }) => template === name);
      const own = past.rows.filter(({ template }) => variants.includes(template));
      const isOf = (row) => ["template", "service", "level"].every((key) => own.some((one) => one[key] === row[key]));
      const others = all.rows.filter((row) => !isOf(row)).map(({ at }) => at);
      assert.deepEqual([await kept(lines, search), events, is_partial], [others, own.length, false], search);
      merged += variants.length > 1;
    }
  }
  assert(merged > 0);
});

test("a pattern with more names than a search takes has a rule for a part, and says so", async () => {
  const word = (n) => `${n}`.replace(/\d/g, (digit) => "abcdefghij"[digit]);
  const quotes = ` ${"'".repeat(900)}`;
  for (const [lines, left] of [
    [times(100, (n) => line(`user x${word(n)} signed in`, `s${n % 20}`, `l${n % 8}`)), 40],
    [times(30, (n) => line("ping", `s${n}`)), 10],
    [times(10, (n) => line(`user x${word(n)} signed in${quotes}`)), 7],
  ]) {
    const [{ search, is_partial, events }] = (await largest(lines)).patterns;
    assert.deepEqual([is_partial, events, (await kept(lines, search)).length], [true, lines.length, left]);
  }
  const [{ search, is_partial }] = (await largest([line("ping", "s".repeat(600))])).patterns;
  assert.deepEqual([search, is_partial], ["", true]);
});

test("the rule for a metric drops only its points", async () => {
  const long = "m".repeat(200);
  const names = ["http.*", "http.requests", "HTTP.requests", "http", long, `${long}.more`];
  const points = names.map((metric_name) => ({ event_type: "metric", metric_name, metric_value: 1 }));
  const events = [...points, { metric_name: "http" }];
  const { metrics } = await largest(events);
  assert.equal(metrics.length, names.length);
  for (const { name, search } of metrics) {
    const others = [...events.keys()].filter((at) => at !== names.indexOf(name));
    assert.deepEqual(await kept(events, search), others, search);
  }
});

test("an attribute is offered for removal only if its path takes nothing else", async () => {
  const keys = ["body", "peer", "peer.service", "a,http_url", "b*", "c ", "k".repeat(200)];
  const { attributes } = await largest([{ attributes: Object.fromEntries(keys.map((key) => [key, "value"])) }]);
  const offered = attributes.filter(({ is_removable }) => is_removable).map(({ name }) => name);
  assert.deepEqual([attributes.length, offered.sort()], [keys.length, ["attributes.body", "attributes.peer.service"]]);
});

test("the word template stays text where it is no field", async () => {
  const texts = ["template=a", "template::render", "Template:b"];
  const lines = texts.map((text) => line(`in ${text}`));
  for (const [at, text] of texts.entries()) assert.deepEqual(await kept(lines, `NOT ${text}`), [at]);
});
