/** @file Policies: rules, retention by type, the rights of tenants, previews, and deletion by a search. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { BINARY, startServer, temporaryFolder } from "./support/server.mjs";

const DAY = 86_400_000;
const [admin_key, data_dir, folder] = [crypto.randomUUID(), temporaryFolder(), temporaryFolder()];
const server = await startServer({ admin_key, data_dir, lake_retention: "400d" });
after(() => server.kill());

const as = (tenant) => ({ "x-scope-orgid": tenant });
const sql = (tenant, sql, node = server) => node.json("/v1/sql", { sql }, as(tenant));
const names = async (tenant) => (await sql(tenant, "SELECT id FROM events ORDER BY id")).map(({ id }) => id);
const send = (tenant, events) => server.json("/v1/native", events, as(tenant));
const event = (id, event_type, days, more) => ({
  id,
  event_type,
  event_name: "event",
  timestamp: new Date(Date.now() - 1000 - days * DAY).toISOString(),
  ...more,
});
function apply(tenant, text, ...flags) {
  writeFileSync(join(folder, "policy.yaml"), text);
  return server.cli(
    "policies",
    "apply",
    join(folder, "policy.yaml"),
    ...(tenant ? ["--tenant", tenant] : ["--defaults"]),
    ...flags,
  );
}

test("rules drop events and remove fields, after a preview, in one tenant only", async () => {
  const events = (round) => [
    event(`${round} debug`, "log", 0, { log_level: "debug" }),
    event(`${round} debug of payments`, "log", 0, { log_level: "debug", service_name: "payments" }),
    event(`${round} request`, "trace", 0, {
      service_name: "api",
      attributes: { "http.body": `hunter${round}`, size: 2 },
    }),
  ];
  await send("rules", events(1));
  const policy = `rules:
  - { name: payments, where: "service:payments", sample: 1 }
  - { name: debug, where: "level:debug", drop: true }
  - { name: bodies, where: "service:api", remove: [attributes.http.body] }`;
  const refused = await apply("rules", policy).catch((error) => error);
  assert.match(refused.stdout, /"debug": matches 1 and drops 1 of the 3 events.*"bodies": matches 1 and changes 1/s);
  assert.match(refused.stderr, /nothing was stored; repeat the command with --yes/);
  await apply("rules", policy, "--yes");
  await apply("rules", policy);
  assert.equal((await send("rules", events(2))).accepted, 3);
  await send("neighbour", events(3));
  assert.deepEqual((await names("rules")).slice(3), ["2 debug of payments", "2 request"]);
  assert.equal((await names("neighbour")).length, 3);
  assert.deepEqual(
    await sql(
      "rules",
      "SELECT attributes.size, json_get(attributes, 'http.body') AS body FROM events WHERE id = '2 request'",
    ).then(([row]) => Object.values(row)),
    ["2"],
  );
  assert.match(
    await (await server.request("/metrics")).text(),
    /watershed_events_dropped_total\{signal="native"\} 1\n/,
  );
  const audit = await sql("_audit", "SELECT data FROM events WHERE event_name = 'policy.applied'");
  assert.match(JSON.stringify(audit), /level:debug/);

  for (const [text, message] of [
    ["rules: [{name: a, where: 'colour:red', drop: true}]", /rules\[0\]: where: .*"colour" is not a field/],
    ["rules: [{name: a, where: 'person.plan:free', drop: true}]", /rules\[0\]: where: .*depends on other events/],
    ["version: 7", /version: is 7, but the stored policy has/],
  ])
    await assert.rejects(apply("rules", text, "--yes"), message);
});

test("a rule can name a computed column", async () => {
  await apply("routes", "rules: [{name: health, where: 'http_route:/healthz', drop: true}]", "--yes");
  await send(
    "routes",
    ["/healthz", "/cart"].map((http_path) => event(http_path, "trace", 0, { http_path })),
  );
  assert.deepEqual(await names("routes"), ["/cart"]);
});

test("retention by type keeps the links and traits of the events that remain", async () => {
  const ids = (actor_id, anonymous_id) => ({ actor_id, anonymous_id });
  const hour = Math.floor(Date.now() / DAY - 30) * DAY;
  const at = (minutes) => ({ timestamp: new Date(hour + minutes * 60_000).toISOString() });
  const events = [
    event("link of bob", "log", 0, { ...ids("bob", "device"), ...at(2) }),
    event("later link of ann", "log", 0, { ...ids("ann", "device"), ...at(3) }),
    event("link of ann", "log", 0, { ...ids("ann", "device"), ...at(1) }),
    event("traits", "track", 200, { event_name: "identify", actor_id: "ann", traits: { plan: "pro" } }),
    event("old track", "track", 200),
    event("old log", "log", 8),
    event("new log", "log", 6),
    event("view", "page", 300, { anonymous_id: "device" }),
    event("too old link", "log", 401, ids("cy", "phone")),
  ];
  for (const tenant of ["aged", "unchanged"]) await send(tenant, events);
  const policy = "retention: {log: 7d, track: 90d}";
  assert.match(
    await apply("aged", policy, "--dry-run"),
    /log in aged: 7d deletes up to 5 stored events\n.*track in aged: 90d deletes up to 1 /s,
  );
  await apply("aged", policy, "--yes");
  await server.cli("lake", "delete", "--tenant", "aged", "--actor", "archives all events");
  for (let round = 0; round < 2; round++) await server.cli("lake", "maintain");
  assert.deepEqual(await names("aged"), ["link of ann", "link of bob", "new log", "traits", "view"]);
  assert.deepEqual(await sql("aged", "SELECT person_id, person.plan AS plan FROM events WHERE id = 'view'"), [
    { person_id: "ann", plan: "pro" },
  ]);
  assert.equal((await names("unchanged")).length, events.length - 1);

  assert.match(
    await apply("", "retention: {page: 30d}", "--dry-run"),
    /page in aged: 30d deletes up to 1 .*page in unchanged/s,
  );
  await apply("", "retention: {page: 30d}", "--yes");
  await apply("aged", "retention: {page: forever}");
  await server.cli("lake", "maintain");
  assert.deepEqual(
    [(await names("aged")).includes("view"), (await names("unchanged")).includes("view")],
    [true, false],
  );
});

test("a tenant lowers its limits, and can neither raise nor delete those of the operator", async () => {
  await apply("bound", "limits: {events_per_second: 100, bytes_per_day: 1GiB}\nretention: {log: 30d}", "--yes");
  const keyOf = async (scope) => (await server.cli("keys", "create", "--tenant", "bound", "--scope", scope)).trim();
  const [admin, editor] = [await keyOf("admin"), await keyOf("edit")];
  const post = (path, body, key = admin) => server.request(`/v1/${path}`, body, { authorization: `Bearer ${key}` });
  for (const body of [
    { limits: { events_per_second: 0 } },
    { limits: { bytes_per_day: "2GiB" } },
    { retention: { log: "31d" } },
    { retention: { default: "forever" } },
  ])
    assert.match(await (await post("policy", body)).text(), /only an admin of all tenants can raise it/);
  assert.equal((await post("policy", {}, editor)).status, 403);
  assert.equal((await post("policy?defaults=true", {})).status, 403);
  assert.equal((await post("policy/preview?defaults=true", {})).status, 403);
  assert.deepEqual(
    (await (await post("policies")).json()).policies.map(({ tenant }) => tenant),
    ["*", "bound"],
  );

  assert.equal((await post("policy", { limits: { events_per_second: 1 } })).status, 200);
  await post(
    "native",
    Array.from({ length: 50 }, (_, at) => event(`${at}`, "log", 0)),
  );
  assert.match(await (await post("native", [])).text(), /sends more than 1 events a second/);
  const { effective } = await (await post("policy/delete", {})).json();
  assert.deepEqual([effective.limits.events_per_second, effective.retention.log], [100, "30d"]);
  await server.cli("policies", "delete", "--tenant", "bound", "--yes");
  assert.equal(
    JSON.parse(await server.cli("policies", "get", "--tenant", "bound", "--effective")).limits.events_per_second,
    0,
  );
});

test("a search and a time range delete a secret from both tiers, and nothing else", async () => {
  const line = (id, days, log_message, more) => event(id, "log", days, { log_message, ...more });
  const events = [line("a", 1, "key sk_live_1"), line("b", 1, "harmless"), line("before", 5, "key sk_live_0")];
  for (const tenant of ["leak", "beside"]) await send(tenant, events);
  await server.cli("lake", "delete", "--tenant", "leak", "--actor", "archives all events");
  await send("leak", [line("hot", 0, "key sk_live_2")]);
  await server.json("/v1/track", { messageId: "a", userId: "u", event: "Same id" }, as("leak"));
  const words = ["lake", "delete", "--tenant", "leak", "--search", 'message:"sk_live_"', "--since", "2d"];
  assert.match(await server.cli(...words, "--dry-run"), /^2 rows would be deleted: 1 in the lake, 1 in the hot tier/);
  assert.match(await server.cli(...words), /\t2 rows removed/);
  assert.deepEqual(
    [await names("leak"), await names("beside")],
    [
      ["a", "b", "before"],
      ["a", "b", "before"],
    ],
  );
  assert.deepEqual(await sql("leak", "SELECT log_message FROM events WHERE log_message LIKE '%sk_live%'"), [
    { log_message: "key sk_live_0" },
  ]);
  assert.doesNotMatch(JSON.stringify(await sql("_audit", "SELECT data FROM events")) + server.log(), /sk_live/);
  await assert.rejects(server.cli(...words.slice(0, -2)), /--since/);
  await assert.rejects(server.cli("lake", "delete", "--tenant", "leak", "--since", "2d"), /need --search/);
  await assert.rejects(
    server.cli("lake", "delete", "--tenant", "leak", "--search", " ", "--since", "2d"),
    /search: must not be empty/,
  );
  assert.equal((await names("leak")).length, 3);
});

test("a restored backup has the policies", async (t) => {
  const [backup, restored] = [join(folder, "backup"), join(folder, "restored")];
  await server.cli("backup", backup);
  await promisify(execFile)(BINARY, ["restore", backup, "--data-dir", restored], { env: {} });
  const copy = await startServer({ admin_key, data_dir: restored });
  t.after(copy.kill);
  await copy.json("/v1/native", [event("3 debug", "log", 0, { log_level: "debug" })], as("rules"));
  assert.deepEqual(await sql("rules", "SELECT count(*) AS n FROM events", copy), [{ n: 5 }]);
  assert.match(await copy.cli("policies", "list"), /\*.*page 30d.*rules/s);
});
