/** @file The policies that release 0.1.3 has stored, whose binary RELEASED_BINARY names. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { adminsOf, clientOf, event } from "./support/policies.mjs";
import { BINARY, eventually, startCluster, startServer, temporaryFolder } from "./support/server.mjs";

const binary = process.env.RELEASED_BINARY;
assert(binary, "RELEASED_BINARY is not set");
const admin_key = crypto.randomUUID();
const NOISE = { name: "noise", where: "event_name:noise", drop: true };
const BODIES = { name: "bodies", remove: ["attributes.body"] };
const GRANT = { retention: { default: "2555d" }, limits: { events_per_day: 1000 } };

test("each document goes to its author, and what applies stays", async (t) => {
  const settings = { admin_key, data_dir: temporaryFolder(), lake_retention: "30d" };
  const released = await startServer({ ...settings, binary });
  t.after(released.kill);
  const rules = { rules: [NOISE, BODIES] };
  // The documents that the operator and the tenant store, get, and leave once the tenant deletes its own.
  const cases = {
    both: [[GRANT, rules], [GRANT, rules], GRANT],
    operator: [[{ ...GRANT, ...rules }], [{ ...GRANT, ...rules }, {}], { ...GRANT, ...rules }],
    tenant: [[null, { limits: { events_per_day: "1B" } }], [{}, { limits: { events_per_day: 1 } }], null],
    unknown: [[rules], [rules, rules], { rules: [BODIES] }],
  };
  const known = {};
  for (const [tenant, [stored]] of Object.entries(cases)) {
    const { operator, admin, key } = await adminsOf(released, tenant, admin_key);
    for (const [at, client] of [operator, admin].entries()) if (stored[at]) await client.json("policy", stored[at]);
    known[tenant] = { key, effective: (await admin.json("policy")).effective };
  }
  await clientOf(released, "both", admin_key).send([event("old", 100)]);
  await released.stop();

  const server = await startServer(settings);
  t.after(server.kill);
  for (const [tenant, [, documents, left]] of Object.entries(cases)) {
    const clients = [admin_key, known[tenant].key].map((key) => clientOf(server, tenant, key));
    for (const [at, client] of clients.entries()) {
      const { policy, effective } = await client.json("policy");
      assert.deepEqual([policy, effective], [documents[at], known[tenant].effective], tenant);
      assert.deepEqual((await client.json("policy/preview", policy)).changes, [], tenant);
    }
    assert.deepEqual((await clients[1].json("policy/delete", {})).other_policy, left, tenant);
  }
  const both = clientOf(server, "both", admin_key);
  await server.cli("lake", "delete", "--tenant", "both", "--actor", "archives all events");
  await server.cli("lake", "maintain");
  assert.equal(await both.count(), 1);
});

test("an older node obeys both documents, and a shorter retention is refused beside it", async (t) => {
  const nodes = await startCluster({ admin_key, binary, shards: 1 });
  t.after(() => Promise.all(nodes.map((node) => node.kill())));
  const upgrade = async (at) => {
    await nodes[at].stop();
    nodes[at] = await nodes[at].startAgain({ binary: BINARY });
  };
  const of = (at) => clientOf(nodes[at], "acme", admin_key);
  await eventually(() => of(0).json("policy", GRANT));
  await upgrade(0);
  await eventually(() => of(0).json("policy", { ...GRANT, rules: [BODIES] }));
  await of(0).json("policy?as_tenant=true", { rules: [NOISE] });
  assert.deepEqual((await of(2).json("policy")).effective, (await of(0).json("policy")).effective);
  const events = [event("a", 0, { event_name: "noise" }), event("b", 0, { attributes: { body: "secret" } })];
  await eventually(() => of(2).send(events));
  assert.deepEqual(JSON.stringify(await of(0).sql("SELECT * FROM events")).match(/"id":"\w"|secret/g), ['"id":"b"']);
  const SHORTER = { retention: { default: "7d" } };
  assert.match((await of(0).apply(SHORTER, "--yes")).stderr, /a shorter one needs release 0.1.4 on all nodes/);
  for (const at of [1, 2]) await upgrade(at);
  await eventually(async () => assert.equal((await of(2).json("policy", SHORTER)).waits[0].kept, "2555d"));
});
