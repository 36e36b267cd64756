/** @file The preview of a rule or a retention names the rows that then go. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { clientOf, event, seeded } from "./support/policies.mjs";
import { startServer } from "./support/server.mjs";

const admin_key = crypto.randomUUID();
const server = await startServer({ admin_key });
after(() => server.kill());

const below = seeded(72);
const pick = (values) => values[below(values.length)];
const archive = () => server.cli("lake", "delete", "--tenant", "default", "--actor", "archives all events");
const ALL = "SELECT id, event_type, service_name, is_error, log_message, attributes, http_url FROM events";

/** Their messages are their ids, so that an example names its row. */
const randomEvents = (ages) =>
  Array.from({ length: 120 }, (_, at) =>
    event(`e${at}`, pick(ages), {
      event_type: pick(["log", "trace", "track"]),
      service_name: pick(["api", "web", undefined]),
      log_level: pick(["debug", "info", "error"]),
      log_message: `e${at}`,
      trace_id: Array.from({ length: 32 }, () => below(16).toString(16)).join(""),
      http_url: pick(["https://shop.example/a", undefined]),
      attributes: pick([{ user: { email: "a@b.example" }, size: 1 }, { size: 2 }, undefined]),
    }),
  );

/** Compares the sum of some losses with the rows that went. */
function assertNames(losses, rows, context) {
  const [previewed, found] = [{}, {}];
  const add = (to, type, service, rows, errors) => {
    const [known, failed] = to[`${type} ${service ?? ""}`] ?? [0, 0];
    to[`${type} ${service ?? ""}`] = [known + rows, failed + errors];
  };
  for (const group of losses.flatMap((loss) => loss.groups))
    add(previewed, group.event_type, group.service, group.rows, group.errors);
  for (const row of rows) add(found, row.event_type, row.service_name, 1, Number(row.is_error));
  assert.deepEqual(previewed, found, context);
  for (const loss of losses) {
    assert.equal(loss.examples.length > 0, loss.rows > 0, context);
    for (const { text } of loss.examples)
      assert(
        rows.some(({ id }) => id === text),
        `${text}: ${context}`,
      );
  }
}

test("rules drop and change the events that their preview counts", async () => {
  const [stored, events] = [clientOf(server, "stored", admin_key), randomEvents([0])];
  await stored.send(events.slice(0, 60));
  await archive();
  await stored.send(events.slice(60));
  const before = await stored.sql(ALL);
  const totals = [0, 0];
  for (let round = 0; round < 12; round++) {
    const remove = { remove: [pick(["attributes.user.email", "http_url", "attributes.absent"])] };
    const actions = Array.from({ length: 3 }, () => pick([{ drop: true }, { sample: 1 }, { sample: 0.5 }]));
    actions.splice(below(4), 0, remove);
    const searches = ["service:api", "level:debug", "-service:web", "event_type:log level:error", "attributes.size:1"];
    const policy = { rules: actions.map((action, at) => ({ name: `r${at}`, where: pick(searches), ...action })) };
    const { rules } = await stored.json("policy/preview", policy);
    const ruled = clientOf(server, `ruled-${round}`, admin_key);
    await ruled.json("policy", policy);
    await ruled.send(events);
    const left = new Map((await ruled.sql(ALL)).map((row) => [row.id, JSON.stringify(row)]));
    const dropped = before.filter(({ id }) => !left.has(id));
    const changed = before.filter((row) => left.has(row.id) && left.get(row.id) !== JSON.stringify(row));
    const losses = (removes) => rules.filter((rule) => rule.loss && rule.removes === removes).map(({ loss }) => loss);
    const context = JSON.stringify(policy);
    assertNames(losses(false), dropped, context);
    assertNames(losses(true), changed, context);
    assert.equal(
      rules.reduce((sum, rule) => sum + rule.dropped, 0),
      dropped.length,
      context,
    );
    totals[0] += dropped.length;
    totals[1] += changed.length;
  }
  assert(totals[0] > 0 && totals[1] > 0, `${totals}`);
});

test("a field that no event has changes none, and a sample is called one", async () => {
  const client = clientOf(server, "many", admin_key);
  for (let part = 0; part < 6; part++)
    await client.send(Array.from({ length: 2000 }, (_, at) => event(`${part} ${at}`, 0, { attributes: { a: 1 } })));
  const rules = ["absent", "a"].map((name) => ({ name, remove: [`attributes.${name}`] }));
  const { stdout } = await client.apply({ rules }, "--dry-run");
  assert.match(stdout, /"absent": matches 12000 and changes 0 of .*; only 10000 of the matches were examined\n/);
  assert.match(stdout, /"a": matches 12000 and changes 10000 of .*examined; it changes attributes\n/);
});

test("a rule about a field that stored events have lost says that its effect is unknown", async () => {
  const client = clientOf(server, "cleaned", admin_key);
  const remove = ["attributes.user.email", "attributes.*.secret", "attributes.http.request.method", "actor_name"];
  const privacy = { name: "privacy", remove: [...remove, "http_user_agent", "context.resource.host.*"] };
  const staff = (round) =>
    Array.from({ length: 100 }, (_, at) =>
      event(`${round} ${at}`, 0, { attributes: { "user.email": "a@corp.example" } }),
    );
  await client.json("policy", { rules: [privacy] });
  await client.send(staff(0));
  const drop = (where) => ({ name: "staff", where, drop: true });
  const named = async (...rules) => (await client.json("policy/preview", { rules })).rules.at(-1).removed_fields;
  for (const [where, fields] of [
    ["-(service:a OR attributes.db.secret.part:1)", ["attributes.db.secret.part"]],
    // The name of a span can have its method.
    ["http.request.method:GET corp", ["free text", "http_method"]],
    ["attributes.user.name:ann", ["attributes.user.name"]],
    ["host.name:laptop host.owner:ann", ["attributes.host.owner", "host_name"]],
    ["is_crawler:true attributes:*corp*", ["attributes", "is_crawler"]],
    ["attributes.user.emails:* attributes.secret:1 service:a level:debug is_error:true", []],
  ])
    assert.deepEqual(await named(privacy, drop(where)), fields, where);
  const exempt = { name: "keep", where: "actor_name:ann", sample: 1 };
  assert.deepEqual(await named(exempt, drop("service:a")), ["actor_name"]);

  const policy = { rules: [privacy, drop("attributes.user.email:*@corp.example")] };
  const { stdout } = await client.apply(policy, "--yes");
  assert.match(stdout, /"staff": matches 0 and drops 0 of .*real effect is unknown.*: attributes.user.email\n/);
  assert.doesNotMatch(stdout, /"privacy".*unknown/);
  await client.send(staff(1));
  assert.equal(await client.count(), 100);

  await client.json("policy", { rules: [{ name: "messages", remove: ["log_message"] }] });
  assert.deepEqual(await named(drop("corp template:a")), ["free text", "template"]);
  await client.json("policy", { rules: [{ name: "mail", remove: ["attributes.user.email"] }] });
  assert.deepEqual(await named(drop("corp template:a")), []);
});

test("another share drops the events that its preview counts among those of the earlier one", async () => {
  const events = Array.from({ length: 3 }, () => randomEvents([0]))
    .flat()
    .map((one, at) => ({ ...one, id: `e${at}`, log_message: `e${at}` }));
  const sampled = (sample) => ({ rules: [{ name: "some", sample }] });
  const storedWith = async (sample) => {
    const client = clientOf(server, `share-${100 * sample}`, admin_key);
    await client.json("policy", sampled(sample));
    await client.send(events);
    return client;
  };
  const half = await storedWith(0.5);
  const before = await half.sql(ALL);
  for (const sample of [0.1, 0.25, 0.75]) {
    const [rule] = (await half.json("policy/preview", sampled(sample))).rules;
    const left = new Set((await (await storedWith(sample)).sql(ALL)).map(({ id }) => id));
    const dropped = before.filter(({ id }) => !left.has(id));
    assert.deepEqual([rule.dropped, dropped.length > 0], [dropped.length, sample < 0.5], `${sample}`);
    assertNames([rule.loss], dropped, `${sample}`);
  }
  assert.equal((await half.json("policy/preview", sampled(0.5))).rules[0].dropped, 0);

  // Events from before the first rule are not sampled yet.
  const whole = await storedWith(1);
  await whole.json("policy", sampled(0.5));
  const [rule] = (await whole.json("policy/preview", sampled(0.25))).rules;
  assert.equal(rule.dropped, events.length - (await clientOf(server, "share-25", admin_key).count()));
});

test("a retention deletes the events that its preview counts", async () => {
  const rounds = [];
  for (let round = 0; round < 8; round++) {
    const client = clientOf(server, `aged-${round}`, admin_key);
    const call = (days) =>
      event(`call${days}`, days, { event_type: "track", event_name: "identify", log_message: `call${days}` });
    await client.send([...randomEvents([0, 5, 20, 50]), call(20), call(50)]);
    const keys = ["log", "track", "default"].filter(() => below(3) > 0);
    rounds.push({
      client,
      policy: { retention: Object.fromEntries(keys.map((key) => [key, pick(["2d", "10d", "30d"])])) },
    });
  }
  await archive();
  for (const one of rounds) {
    one.before = await one.client.sql(ALL);
    one.preview = await one.client.json("policy/preview", one.policy);
    await one.client.json("policy", one.policy);
  }
  await server.cli("lake", "maintain");
  let total = 0;
  for (const { client, policy, before, preview } of rounds) {
    const left = new Set((await client.sql(ALL)).map(({ id }) => id));
    const gone = before.filter(({ id }) => !left.has(id));
    assertNames(
      preview.retention.map(({ loss }) => loss),
      gone,
      JSON.stringify(policy),
    );
    total += gone.length;
  }
  assert(total > 0);
});

test("rows that retention spares for their link keep only what persons need", async () => {
  const client = clientOf(server, "linked", admin_key);
  const ids = { userId: "ann", anonymousId: "device" };
  const page = { url: "https://shop.example/?q=private" };
  const calls = [
    { type: "page", ...ids, properties: { ...page, note: "private" } },
    { type: "identify", ...ids, traits: { plan: "pro" } },
    { type: "group", ...ids, groupId: "acme", traits: { size: "large" } },
    { type: "alias", userId: "ann", previousId: "phone" },
  ];
  const { timestamp } = event("", 100);
  await client.json("batch", { batch: calls.map((call) => ({ ...call, timestamp, context: { page } })) });
  await client.send([event("line", 0, { anonymous_id: "device" }), event("other", 0, { anonymous_id: "phone" })]);
  const neighbour = clientOf(server, "unlinked", admin_key);
  await neighbour.json("batch", { batch: [{ ...calls[0], timestamp }] });
  await archive();
  const persons = () =>
    client.sql(
      `SELECT person_id, person.plan AS plan, group_id, "group".size AS size FROM events WHERE event_type = 'log'`,
    );
  const all = async (of) => JSON.stringify(await of.sql("SELECT * FROM events"));
  const expected = Array(2).fill({ person_id: "ann", plan: "pro", group_id: "acme", size: "large" });
  assert.deepEqual(await persons(), expected);
  const untouched = await all(neighbour);
  assert.match(await all(client), /private/);

  await client.json("policy", { retention: { page: "30d", track: "30d" } });
  assert.match(await server.cli("lake", "maintain"), /^retention\t/m);
  assert.doesNotMatch(await all(client), /private|shop\.example/);
  assert.deepEqual([await persons(), await client.count(), await all(neighbour)], [expected, 6, untouched]);
  // Another retention makes the run examine all files again.
  await client.json("policy", { retention: { page: "31d", track: "31d" } });
  assert.doesNotMatch(await server.cli("lake", "maintain"), /^retention\t/m);
});
