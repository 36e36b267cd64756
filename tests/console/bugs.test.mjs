/** @file No bug is hidden in the group of another. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import {
  ambiguous,
  assertEngineGroups,
  capture,
  RECORDED,
  REPORTS,
  raised,
  sendBuild,
  sendEngines,
  stackOf,
} from "./support/bugs.mjs";
import { settingsFile } from "./support/receivers.mjs";
import { startServer } from "./support/server.mjs";

const server = await startServer();
after(server.kill);
const call = (tenant, path, body) => server.json(`/v1/${path}`, body, { "x-scope-orgid": tenant });
const groups = async (tenant) => (await call(tenant, "errors")).groups;
const counts = async (tenant) => (await groups(tenant)).map((one) => one.count);
const times = (length, make) => Array.from({ length }, (_, at) => make(at));

test("each recorded bug has one group of its own in both builds, from each SDK that sends its place", async () => {
  for (const build of [1, 2]) await sendBuild(server, build);
  const rows = await server.sql(REPORTS);
  assert.deepEqual(rows.map((row) => row.bug).sort(), RECORDED.map((one) => one.bug).sort());
  // OpenTelemetry for JavaScript sends only the wrapper of these, which is the same for two of them.
  const wrapped = [
    "browser/cause-currency",
    "browser/cause-regexp",
    "node/aggregate-date",
    "node/aggregate-url",
    "node/cause-bigint",
    "node/cause-json",
  ];
  const unplaced = [...wrapped, "browser/promise-any"].sort();
  assert.deepEqual([ambiguous(rows, "name", "bug"), ambiguous(rows, "bug", "name")], [wrapped, unplaced]);
  const placed = rows.filter((row) => !(row.event_type === "trace" && unplaced.includes(row.bug)));
  assert.deepEqual([ambiguous(placed, "name", "bug"), ambiguous(placed, "bug", "name")], [[], []]);

  const [{ first, last }] = await server.sql(
    "SELECT min(timestamp) AS first, max(timestamp) + INTERVAL '1 second' AS last FROM events",
  );
  const listed = (await call("default", `errors?${new URLSearchParams({ from: first, to: last })}`)).groups;
  assert.deepEqual(
    listed.flatMap((one) => times(one.count, () => one.fingerprint)).sort(),
    rows.map((row) => row.name).sort(),
  );
  const culprit = (bug) => listed.find((one) => one.fingerprint === rows.find((row) => row.bug === bug).name).culprit;
  assert.match(culprit("java/suppressed-null"), /exportStock/);
  assert.match(culprit("go/receipt-nil"), /Receipt/);
});

test("the recorded bugs of three engines", async (t) => {
  const own = await startServer();
  t.after(own.kill);
  await sendEngines(own);
  await assertEngineGroups(own);
  const { groups } = await own.json("/v1/errors?q=service_version:mapped");
  assert.equal(groups.length, 18);
  assert.equal(groups.find((one) => one.type === "PaymentError").culprit, "pay (shop.mjs)");
});

test("a traceback in a message is in the group of its exception, and goes with the message", async () => {
  const [{ stack, kind, message, name }] = await server.sql(`SELECT error_stack AS stack, error_type AS kind,
    error_message AS message, error_fingerprint AS name FROM events WHERE attributes.bug = 'python/ship-key-id' AND event_type = 'trace'`);
  const lines = [
    `Internal Server Error: /ship\n${stack}`,
    JSON.stringify({ event: "failed", exc_info: stack }),
    `${kind}: ${message}\nsee the Traceback (most recent call last): above`,
  ];
  const logRecords = lines.map((stringValue) => ({ body: { stringValue } }));
  const stored = async (tenant) => {
    await call(tenant, "logs", { resourceLogs: [{ scopeLogs: [{ logRecords }] }] });
    return call(tenant, "sql", { sql: "SELECT log_message, error_type, error_stack FROM events ORDER BY _seq" });
  };
  assert.deepEqual(
    (await stored("logged")).map((row) => row.log_message),
    lines,
  );
  await call("logged", "snippet", { entryType: "console", name: "console.error", level: "error", message: [stack] });
  assert.deepEqual(
    (await groups("logged")).map((one) => [one.fingerprint, one.count]),
    [[name, 3]],
  );
  await call("removed", "policy", { rules: [{ name: "texts", remove: ["log_message"] }] });
  assert.deepEqual((await stored("removed")).flatMap(Object.values).filter(Boolean), []);
});

test("redaction of a line reaches the exception in it", async (t) => {
  const own = await startServer({ config: settingsFile('[redaction]\nkeys = ["exc_info"]') });
  t.after(own.kill);
  const stack = "Error: the card of Ann\n    at pay (/shop.js:1:2)";
  const logRecords = ["exc_info", "stack"].map((key) => ({ body: { stringValue: JSON.stringify({ [key]: stack }) } }));
  await own.json("/v1/logs", { resourceLogs: [{ scopeLogs: [{ logRecords }] }] });
  const rows = await own.sql("SELECT * FROM events ORDER BY _seq");
  assert.deepEqual([JSON.stringify(rows[0]).includes("Ann"), rows[1].error_stack], [false, stack]);
});

test("places count failures, and the system is the visitor's", async () => {
  const agents = {
    Firefox: "Mozilla/5.0 (Windows NT 10.0; Win64; x64; rv:140.0) Gecko/20100101 Firefox/140.0",
    Chrome:
      "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
  };
  const events = times(4, (at) => {
    const shared = { event_name: "e", trace_id: `${at + 1}`.repeat(32), os_name: "linux", service_version: "1" };
    const failure = { ...shared, error_type: "E", error_message: "failed" };
    const request = { http_path: "/cart", http_user_agent: at ? agents.Firefox : agents.Chrome, data: { kind: 2 } };
    return [
      { ...failure, ...request, event_type: "trace", duration_ms: 5 },
      ...times(at % 3, (logger) => ({ ...failure, event_type: "log", log_logger: `${logger}` })),
    ];
  });
  await call("places", "native", events.flat());
  const { count, places, occurrences } = await call("places", `errors/${(await groups("places"))[0].fingerprint}`);
  assert.deepEqual(
    [count, ...places.map(({ value, share }) => `${value} ${share}`)],
    [4, "Firefox 0.75", "Chrome 0.25", "/cart 1", "1 1"],
  );
  assert.deepEqual(new Set(occurrences.map((one) => one.os_name)), new Set(["Windows"]));
});

test("the errors of a process stay apart, and each counts at its own time", async () => {
  const bugs = Object.entries({ ship: 2, bill: 20, mail: 5 });
  await capture(
    server,
    "process",
    bugs.flatMap(([name, n]) => times(n, (at) => ({ ...raised(name, "get"), logger: name, minutes: 1 + 2 * at }))),
  );
  const all = await groups("process");
  assert.deepEqual(
    all.map((one) => `${one.count} ${Math.max(...one.trend)}`),
    ["20 1", "5 1", "2 1"],
  );
  assert.equal((await call("process", `errors/${all[1].fingerprint}`)).occurrences.length, 5);
});

test("in a long trace, only the reports of one failure are joined", async () => {
  const start = Date.now() - 3e6;
  const report = (event_type, name, second, more) => ({
    event_type,
    event_name: "job",
    trace_id: "c".repeat(32),
    timestamp: new Date(start + second * 1e3).toISOString(),
    error_type: "Error",
    error_message: "failed",
    error_stack: name && `Error\n    at ${name} (/jobs.js:1:2)`,
    ...more,
  });
  const span = (name, second, parent_id, duration_ms = 10, kind = 1) =>
    report("trace", name, second, { parent_id, duration_ms, data: { kind } });
  const line = (name, second, log_logger) => report("log", name, second, { log_logger });
  for (const [tenant, expected, events] of [
    ["pairs", [25], times(25, (at) => [span("ship", at * 100, "a"), line("ship", at * 100 + 1)]).flat()],
    ["nested", [1], [span("ship", 0, "a", 9e4), span(null, 1, "b"), line("ship", 91, "x"), line("ship", 91, "y")]],
    ["retries", [1], [...times(3, (at) => span(null, at, "b", 10, 3)), line("ship", 3)]],
    ["wrapped", [1], [span("get", 0, "b"), { ...span("ship", 0, "a", 20), span_id: "b" }]],
    ["siblings", [1, 1], [span("ship", 0, "a"), span("bill", 0, "a")]],
    ["cousins", [2], [span("ship", 0, "a"), span("ship", 1, "b")]],
    ["loggers", [1, 1], [line("ship", 0, "x"), line("bill", 0, "y")]],
    ["distant", [1, 1], [span("ship", 0, "a"), line("bill", 100)]],
    ["crossed", [1, 1], [line("ship", 0), span("bill", 0, "a"), span("ship", 0, "a", 20)]],
    ["storm", [20_000], times(20_000, (at) => line("ship", at / 100))],
  ]) {
    for (let at = 0; at < events.length; at += 2000) await call(tenant, "native", events.slice(at, at + 2000));
    assert.deepEqual(await counts(tenant), expected, tenant);
  }
});

test("sampling keeps a share of a process's errors", async () => {
  await call("sampled", "policy", { rules: [{ name: "half", sample: 0.5 }] });
  await capture(
    server,
    "sampled",
    times(100, (at) => ({ ...raised("ship"), event_id: `${at}`.padStart(32, "e") })),
  );
  const [{ n, weight }] = await call("sampled", "sql", {
    sql: "SELECT count(*) AS n, sum(sample_weight) AS weight FROM events",
  });
  assert(n > 30 && n < 70 && weight === 2 * n, `${n} ${weight}`);
});

test("a sender's fingerprint splits and joins, from any source", async () => {
  const sent = [
    ["ship", "a"],
    ["bill", "a"],
    ["ship", "b"],
    ["ship"],
    ["ship", "{{ default }}"],
    ["ship", "{{ default }}", "a"],
    ["bill", "{{ default }}", "a"],
  ];
  await capture(
    server,
    "chosen",
    sent.map(([name, ...fingerprint]) => ({ ...raised(name), fingerprint })),
  );
  assert.deepEqual(await counts("chosen"), [2, 2, 1, 1, 1]);
  const attributes = Object.entries({ "exception.type": "E", "exception.message": "m", "error.fingerprint": "a" }).map(
    ([key, stringValue]) => ({ key, value: { stringValue } }),
  );
  await call("chosen", "logs", { resourceLogs: [{ scopeLogs: [{ logRecords: [{ attributes }] }] }] });
  await call("chosen", "snippet", { entryType: "error", name: "error", message: "m", fingerprint: ["a"] });
  assert.deepEqual(await counts("chosen"), [4, 2, 1, 1, 1]);
});

test("a message at error or above is a group, with the stack of its thread", async () => {
  const threads = (name) => ({
    values: [{ stacktrace: stackOf("idle") }, { current: true, stacktrace: stackOf(name) }],
  });
  await capture(server, "messages", [
    { message: "order 1 is stuck", level: "error" },
    { message: "order 2 is stuck", level: "fatal" },
    { message: "order 3 is late", level: "warning", threads: threads("ship") },
    ...["ship", "bill"].map((name) => ({ message: "no stock", threads: threads(name) })),
    { exception: [{ type: "Hang", value: "stalled" }], threads: threads("mail") },
  ]);
  const all = await groups("messages");
  assert.deepEqual(all.map((one) => `${one.count} ${one.message} ${one.culprit}`).sort(), [
    "1 no stock bill (jobs.py)",
    "1 no stock ship (jobs.py)",
    "1 stalled mail (jobs.py)",
    "2 order 2 is stuck null",
  ]);
  assert.equal(
    (await call("messages", `errors/${all[0].fingerprint}`)).occurrences[0].error_message,
    "order 2 is stuck",
  );
});

test("People finds the address of Sentry's user, until the user is erased", async () => {
  await capture(server, "people", [{ message: "stuck", user: { id: 7, email: "ann@example.com" } }]);
  const found = async (tenant) => (await call(tenant, "persons?who=ann@ex")).persons.map((one) => one.person_id);
  assert.deepEqual([await found("people"), await found("other"), await counts("people")], [["7"], [], [1]]);
  await server.cli("lake", "delete", "--tenant", "people", "--actor", "7");
  assert.deepEqual([await found("people"), await counts("people")], [[], []]);
});
