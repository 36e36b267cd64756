/** @file The fingerprints of release 0.1.3, whose binary RELEASED_BINARY names, keep working. */
import assert from "node:assert/strict";
import { afterEach, test } from "node:test";
import { capture, REPORTS, raised, sendBuild, stackOf } from "./support/bugs.mjs";
import { killServers, startServer, temporaryFolder } from "./support/server.mjs";

const binary = process.env.RELEASED_BINARY;
assert(binary, "RELEASED_BINARY is not set");
afterEach(killServers);

test("statements select the same events, and the recorded bugs keep their groups in the next build", async () => {
  const data_dir = temporaryFolder();
  const old = await startServer({ binary, data_dir });
  await sendBuild(old, 1);
  const message = { error_type: "E", error_message: '{"code":"A","message":"failed"}' };
  await old.send([{ event_type: "log", event_name: "l", ...message }]);
  const names = (await old.sql(REPORTS)).map((row) => `'${row.name}'`);
  const sql = `SELECT * FROM (SELECT id, error_fingerprint AS name FROM events) WHERE name IN (${names}) ORDER BY 1`;
  const before = await old.sql(sql);
  await old.stop();

  const node = await startServer({ data_dir });
  assert.deepEqual(await node.sql(sql), before);
  const known = (await node.sql(REPORTS)).map((row) => row.event_type + row.name);
  await sendBuild(node, 2);
  const changed = (await node.sql(REPORTS)).filter((row) => !known.includes(row.event_type + row.name));
  // The release stored these of Sentry without their stack, or with a wrong cause.
  assert.deepEqual(changed.map((row) => row.bug).sort(), [
    "go/panic-in-library",
    "go/panic-text-invoice",
    "go/panic-text-ship",
    "java/suppressed-null",
    "java/suppressed-number",
  ]);
});

test("statuses, merges, links and rules pass on to the stored bugs, and to no later one", async () => {
  const data_dir = temporaryFolder();
  let node = await startServer({ binary, data_dir });
  const call = (path, body, tenant = "default") => node.json(`/v1/${path}`, body, { "x-scope-orgid": tenant });
  const bug = (name, helper, more) => ({ ...raised(name, helper), tags: { "service.name": name }, ...more });
  const events = [
    bug("ship", "check"),
    bug("bill", "check"),
    bug("own", "check", { fingerprint: ["a"] }),
    bug("list", "query"),
    bug("save", "query"),
    bug("before", "renamed"),
    bug("after", "kept"),
    bug("late", "script"),
    { message: "stuck", tags: { "service.name": "noted" }, threads: [{ stacktrace: stackOf("say") }] },
  ];
  const earlier = events.map((event) => ({ ...event, minutes: 300 }));
  await capture(node, "default", earlier);
  await capture(node, "other", [bug("ship", "check"), bug("rare", "gone")]);
  const byHelper = async (tenant) =>
    Object.fromEntries(
      (await call("errors?since=1d", undefined, tenant)).groups.map((one) => [
        one.culprit.split(" ")[0],
        one.fingerprint,
      ]),
    );
  const old = { ...(await byHelper()), ...(await byHelper("other")) };
  for (const name of [old.check, old.kept, old.gone]) await call(`errors/${name}/status`, { status: "ignored" });
  await call(`errors/${old.query}/status`, { status: "resolved" });
  await call(`errors/${old.renamed}/merge`, { into: old.kept });
  const resolvedAt = (await call(`errors/${old.query}?since=1d`)).status_changed_at;
  await call("policy", { rules: [{ name: "noise", where: `error_fingerprint:${old.gone}`, drop: true }] }, "other");
  await node.stop();

  node = await startServer({ data_dir });
  const groups = async (tenant) => (await call("errors?since=1d", undefined, tenant)).groups;
  const states = async (tenant) => Object.fromEntries((await groups(tenant)).map((one) => [one.services, one.status]));
  const expected = {
    ship: "ignored",
    bill: "ignored",
    own: "ignored",
    list: "resolved",
    save: "resolved",
    "after,before": "ignored",
    late: "open",
    noted: "open",
  };
  assert.deepEqual(await states(), expected);
  await capture(node, "other", [bug("dropped", "gone")]);
  assert.deepEqual(await states("other"), { ship: "open", rare: "open" });
  assert.equal((await call(`errors/${old.query}?since=1d`)).status_changed_at, resolvedAt);
  for (const name of [old.renamed, old.kept]) assert.equal((await call(`errors/${name}?last=true`)).count, 2);
  await call(`errors/${old.script}/status`, { status: "ignored" });
  await node.stop();

  const restartedAt = Date.now();
  node = await startServer({ data_dir });
  const later = [...events, bug("fresh", "check"), bug("rare", "gone")];
  await capture(node, "default", [...later.map((event) => ({ ...event, minutes: 2 })), bug("list", "query")]);
  Object.assign(expected, { list: "regressed", late: "ignored", fresh: "open", rare: "ignored" });
  assert.deepEqual(await states(), expected);
  // All events have just arrived, so the window begins after the earlier ones.
  const at = Math.ceil(Date.now() / 1000 + 1) * 1000;
  const rules = [
    { alert: "New", errors: "new", window: `${at - restartedAt}ms` },
    { alert: "Named", measure: "exceptions", search: `error_fingerprint:${old.check}`, window: "30m", above: 3 },
  ];
  const [from, to] = [at, at + 1000].map((ms) => new Date(ms).toISOString());
  const tested = await call(`rules/test?from=${from}&to=${to}`, { groups: [{ name: "g", interval: "1s", rules }] });
  assert.deepEqual(
    tested.rules.map((rule) => rule.alerts.length),
    [1, 1],
    JSON.stringify(tested),
  );

  const of = async (name) => (await groups()).find((one) => one.services.includes(name));
  await call(`errors/${(await of("bill")).fingerprint}/status`, { status: "open" });
  await call(`errors/${(await of("after")).merged[0]}/merge`, { into: null });
  delete expected["after,before"];
  assert.deepEqual(await states(), { ...expected, bill: "open", before: "open", after: "ignored" });
});
