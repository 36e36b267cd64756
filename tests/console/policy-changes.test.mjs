/** @file Changes of a policy: its two documents, confirmations, and the wait of a shorter retention. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, test } from "node:test";
import { adminsOf, clientOf, DAY, event, file, run } from "./support/policies.mjs";
import { eventually, startServer, temporaryFolder } from "./support/server.mjs";

const admin_key = crypto.randomUUID();
const settings = { admin_key, lake_retention: "30d", flush_interval: "1s", lake_retention_interval: "1s" };
const server = await startServer(settings);
after(() => server.kill());

const old = (count, days = 100) => Array.from({ length: count }, (_, at) => event(`${days} ${at}`, days));
const NOISE = { name: "noise", where: "event_name:noise", drop: true };
const BODIES = { name: "bodies", remove: ["attributes.body"] };

/** Waits until runs of retention have examined all that was sent before. */
async function retentionRuns(node = server) {
  const witness = clientOf(node, "witness", admin_key);
  for (const round of [1, 2]) {
    await witness.send([event(`${round} ${crypto.randomUUID()}`, 4000)]);
    await eventually(async () => assert.equal(await witness.count(), 0));
  }
}

test("a tenant's file hides no grant, and get and apply change nothing", async () => {
  const { operator, admin } = await adminsOf(server, "granted", admin_key);
  await operator.apply({ retention: { default: "7y" }, limits: { events_per_day: 1000 }, rules: [BODIES] }, "--yes");
  await admin.apply({ rules: [NOISE] }, "--yes");
  await admin.send(old(50));
  const { effective } = await operator.json("policy");
  assert.deepEqual([effective.retention.log, effective.limits.events_per_day], ["2555d", 1000]);
  assert.match(
    (await admin.policies(["list", "--format", "csv"])).stdout,
    /^granted,,1,,\S+,tenant,.*\ngranted,default 2555d,1,events_per_day 1000,\S+,operator/m,
  );
  const printed = [await operator.policies(["get"]), await admin.policies(["get"])];
  assert.match(printed[0].stderr, /the tenant's document also applies: .*noise/);
  assert.match(printed[1].stderr, /the operator's document also applies: .*2555d/);
  assert.match((await operator.apply(printed[1].stdout, "--yes")).stderr, /version: is \d+, but/);
  for (const [at, client] of [operator, admin].entries()) {
    const { code, stdout } = await client.apply(printed[at].stdout);
    assert.deepEqual([code, stdout.split("\n")[0]], [0, "no change of the effective policy is reported"]);
  }
  await server.cli("lake", "maintain");
  assert.deepEqual([(await admin.json("policy")).effective, await admin.count()], [effective, 50]);

  assert.match((await admin.policies(["delete"])).stdout, /rule "noise" no longer applies: drop event_name:noise/);
  await admin.send([event("new", 0, { event_name: "noise", attributes: { body: "secret" } })]);
  const rows = await admin.sql("SELECT attributes FROM events WHERE id = 'new'");
  assert.deepEqual([rows.length, JSON.stringify(rows).includes("secret")], [1, false]);
});

test("the operator's rules come first, and the operator can change the tenant's", async () => {
  const { operator, admin } = await adminsOf(server, "ordered", admin_key);
  await admin.apply({ rules: [{ name: "all", sample: 1 }] });
  await operator.apply({ rules: [NOISE] }, "--yes");
  await admin.send([event("a", 0, { event_name: "noise" })]);
  assert.equal(await admin.count(), 0);
  assert.equal((await operator.policies(["delete", "--as-tenant"])).code, 0);
  const { policy, other_policy } = await admin.json("policy");
  assert.deepEqual([policy, other_policy], [{}, { rules: [NOISE] }]);
  const many = (prefix) => ({ rules: Array.from({ length: 50 }, (_, at) => ({ ...NOISE, name: prefix + at })) });
  await admin.json("policy", many("a"));
  assert.match((await operator.apply(many("b"), "--yes")).stderr, /100 rules with those of the other document.*75/);
});

test("a shorter retention waits visibly, until it is cancelled or the operator maintains the lake", async () => {
  const { operator, admin } = await adminsOf(server, "waiting", admin_key);
  const GRANT = { retention: { default: "7y" } };
  await operator.apply(GRANT);
  await admin.send(old(50));
  const shortened = await admin.apply("retention: {log: 7d}", "--yes");
  assert.match(shortened.stdout, /retention of log changes from `2555d` to `7d`\n.*7d deletes up to 50 stored/s);
  const WAITS =
    /retention of log stays 2555d until 20\S+, or until an operator runs `watershed lake maintain`; then it is 7d/;
  const [get, list] = [await admin.policies(["get"]), await admin.policies(["list"])];
  for (const text of [shortened.stdout, get.stderr, list.stdout, server.log()]) assert.match(text, WAITS);
  const hours = (Date.parse((await admin.json("policy")).waits[0].until) - Date.now()) / (DAY / 24);
  assert(hours > 23.9 && hours <= 25, `${hours}`);
  await retentionRuns();
  assert.equal(await admin.count(), 50);

  await admin.apply("{}");
  assert.deepEqual((await admin.json("policy")).waits, []);
  await admin.policies(["delete"]);
  await operator.policies(["delete", "--yes"]);
  assert.match(
    (await operator.policies(["list"])).stdout,
    /waiting.*retention of all types stays 2555d.*then it is 30d/,
  );
  await server.cli("lake", "maintain", "--dry-run");
  await retentionRuns();
  assert.equal(await admin.count(), 50);
  await server.cli("lake", "maintain");
  assert.equal(await admin.count(), 0);
  assert.doesNotMatch((await operator.policies(["list"])).stdout, /waiting/);
});

test("a retention that a restore shortens waits for a confirmation", async (t) => {
  const folder = temporaryFolder();
  const [lake_dir, backup, data_dir] = ["lake", "backup", "restored"].map((name) => join(folder, name));
  const lost = await startServer({ ...settings, lake_dir });
  t.after(lost.kill);
  const of = (node) => ["raised", "granted", "shortened", "same"].map((name) => clientOf(node, name, admin_key));
  const before = of(lost);
  await before[0].apply("retention: {default: 30d}");
  for (const client of before.slice(2)) await client.apply("retention: {default: 7y}");
  await before[2].apply("retention: {default: 30d}", "--yes");
  await lost.cli("backup", backup);
  for (const client of before.slice(0, 2)) await client.apply("retention: {default: 7y}");
  for (const client of before) await client.send(old(50));
  await retentionRuns(lost);
  await lost.stop();

  const { stderr } = await run([
    "restore",
    backup,
    "--keep-lake",
    "--data-dir",
    data_dir,
    "--set",
    `lake.dir=${lake_dir}`,
  ]);
  assert.deepEqual(stderr.match(/(?<=policies confirm --tenant )\w+/g), ["granted", "raised", "shortened"], stderr);
  const node = await startServer({ ...settings, lake_dir, data_dir });
  t.after(node.kill);
  const counts = async () => {
    await node.cli("lake", "maintain");
    return Promise.all(of(node).map((client) => client.count()));
  };
  assert.deepEqual(await counts(), [50, 50, 50, 50]);
  assert.match(node.log(), /stays 2555d until an operator runs `watershed policies confirm`/);
  const { operator, admin } = await adminsOf(node, "raised", admin_key);
  assert.equal(await admin.status("policy?confirm_restore=true", {}), 403);
  await operator.apply((await operator.policies(["get"])).stdout);
  const refused = await operator.policies(["confirm"]);
  assert.match(refused.stdout + refused.stderr, /30d deletes up to 50 stored events.*nothing was confirmed/s);
  await of(node)[1].apply("retention: {default: 7y}");
  assert.deepEqual((await of(node)[1].json("policy")).waits, []);
  assert.deepEqual(await counts(), [50, 50, 50, 50]);
  await operator.policies(["confirm", "--yes"]);
  assert.deepEqual(await counts(), [0, 50, 50, 50]);
});

test("an empty file and a search that selects almost all need --yes, and 1B events is refused", async () => {
  const client = clientOf(server, "mistakes", admin_key);
  const STORED = { limits: { events_per_day: 1000 }, rules: [BODIES] };
  await client.apply(STORED, "--yes");
  for (const [content, message] of [
    ["", /the file is empty/],
    ["# nothing\n", /the file is empty/],
    [{ rules: [{ ...NOISE, where: '""' }] }, /rule "noise": its search has an empty phrase/],
    [{ rules: [{ ...NOISE, where: "-Xk29fQ" }] }, /rule "noise": its search only excludes text/],
    ["limits: {events_per_day: 1B}", /"1B" is not a whole number of events/],
  ])
    for (const answer of [undefined, "y"]) {
      const { code, stdout, stderr } = await client.policies(["apply", file(content)], answer);
      assert.match(stdout + stderr, message);
      assert.equal(code, 1);
    }
  assert.deepEqual((await client.json("policy")).policy, STORED);
  assert.deepEqual((await client.json("policy/preview", { rules: [{ ...NOISE, where: 'service:""' }] })).warnings, []);
  const { code, stdout } = await client.apply("", "--yes");
  assert.match(stdout, /events_per_day changes from `1000` to `no limit`\nrule "bodies" no longer applies/);
  assert.equal(code, 0);
});

test("a lost exemption is shown, and a terminal asks", async () => {
  const { operator, admin } = await adminsOf(server, "exempt", admin_key);
  const EXEMPT = { rules: [{ name: "keep", where: "service:pay", sample: 1 }] };
  await admin.apply(EXEMPT);
  await operator.json("policy?defaults=true", { rules: [{ name: "pay", where: "service:pay", drop: true }] });
  await admin.send(old(10, 0).map((one, at) => ({ ...one, service_name: "pay", log_level: at ? "info" : "error" })));
  const declined = await admin.policies(["delete"], "n");
  assert.match(declined.stdout, /"keep" no longer applies: exempt service:pay.*matches 10 and drops 10 .*\[y\/N\]/s);
  assert.match(declined.stdout, /10 {2}log of pay, 1 of them errors/);
  assert.deepEqual([declined.code, (await admin.json("policy")).policy], [1, EXEMPT]);
  assert.equal((await admin.policies(["delete"], "y")).code, 0);
  await admin.apply(EXEMPT);
  assert.equal((await admin.apply("{}")).code, 0, "a script needs no --yes");
});

test("a limit is stored although the preview's queries time out", async (t) => {
  const node = await startServer({ admin_key, query_deadline: "3s" }, { FAILPOINTS: "hot_tier::page=return(60000)" });
  t.after(node.kill);
  const client = clientOf(node, "flood", admin_key);
  await client.send(old(1, 0));
  assert.match((await client.apply("limits: {events_per_second: 9}")).stdout, /from `no limit` to `9`/);
  const { code, stdout, stderr } = await client.apply({ limits: { events_per_second: 5 }, rules: [NOISE] }, "--yes");
  assert.match(stderr + stdout, /could not be counted.*from `9` to `5`\nrule "noise" is new/s);
  assert.deepEqual([code, (await client.json("policy")).effective.limits.events_per_second], [0, 5]);
});
