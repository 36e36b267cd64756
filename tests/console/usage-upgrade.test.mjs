/** @file Usage, sampling and patterns during an upgrade from release 0.1.3, whose binary RELEASED_BINARY names. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, test } from "node:test";
import { keepsRule, randomId, SAMPLED, spansOf } from "./support/sampling.mjs";
import { BINARY, eventually, killServers, startCluster, startServer, temporaryFolder } from "./support/server.mjs";
import { avoidMidnight, DROP_DEBUG, inLedger, lines, usageOf } from "./support/usage.mjs";

const binary = process.env.RELEASED_BINARY;
assert(binary, "RELEASED_BINARY is not set");
await avoidMidnight();
afterEach(killServers);

const as = (tenant) => ({ "x-scope-orgid": tenant });

test("counts stay single, traces whole and weights right in each step", async () => {
  const lake_dir = join(temporaryFolder(), "lake");
  const nodes = await startCluster({ binary, lake_dir, shards: 1, flush_interval: "1s", lake_usage_interval: "1s" });
  const post = (node, tenant, path, body) => eventually(() => node.json(`/v1/${path}`, body, as(tenant)));
  await post(nodes[0], "default", "policy", { rules: [DROP_DEBUG] });
  await post(nodes[0], "traces", "policy", { rules: [{ name: "some", sample: 0.25 }] });
  const ids = Array.from({ length: 400 }, (_, at) => randomId(at)).filter((id) => id.slice(-14) >= "8");
  const ping = { rules: [{ name: "ping", where: "template:ping", drop: true }] };
  let sent = 0;

  /** Returns the spans that each node keeps. */
  async function sendToAll(step) {
    for (const [at, node] of nodes.entries()) {
      await eventually(async () => assert.equal((await node.json("/v1/policies")).policies.length > 0, true));
      await post(node, "default", "native", lines(100, 10));
      await post(node, "traces", "traces", spansOf(ids, `${step}${at}`, `${step + 1}${at}`, { traceState: "ot=th:8" }));
      sent += 100;
    }
    await eventually(() => assert.equal(inLedger(lake_dir), sent));
    for (const node of nodes)
      await eventually(async () => assert.deepEqual(await usageOf(node), [sent, sent / 10, sent - sent / 10]));
    const rows = await post(nodes[0], "traces", "sql", { sql: SAMPLED });
    assert.deepEqual(new Set(rows.map(({ weight }) => weight)), new Set([8]));
    return nodes.map((_, at) => rows.filter(({ service }) => service === `${step}${at}`));
  }
  const idsOf = (rows) => rows.map(({ trace_id }) => trace_id);
  async function upgrade(at) {
    await nodes[at].stop();
    nodes[at] = await nodes[at].startAgain({ binary: BINARY });
    await eventually(async () => assert((await nodes[at].request("/readyz")).ok));
  }

  const [before] = await sendToAll(0);
  assert(!before.every(keepsRule), "release 0.1.3 decides by a hash");
  // The leader, which writes the ledgers, is upgraded second.
  const { nodes: members } = await nodes[0].json("/v1/cluster");
  const leader = "abc".indexOf(members.find(({ controller }) => controller).zone.at(-1));
  for (const [step, at] of [(leader + 1) % 3, leader].entries()) {
    await upgrade(at);
    const kept = await sendToAll(step + 1);
    assert.deepEqual(kept.map(idsOf), Array(3).fill(idsOf(before)));
    assert(kept[at].every(keepsRule));
    assert.match(await (await nodes[at].request("/v1/policy", ping, as("logs"))).text(), /needs release 0.1.4/);
  }
  await upgrade((leader + 2) % 3);
  for (const node of nodes) await post(node, "logs", "policy/preview", ping);
  const expected = ids.filter((id) => id.slice(-14) >= "e").sort();
  assert.deepEqual((await sendToAll(3)).map(idsOf), Array(3).fill(expected));
});

test("the templates that release 0.1.3 has stored in a file are not used", async () => {
  const [data_dir, lake_dir] = [temporaryFolder(), join(temporaryFolder(), "lake")];
  const old = await startServer({ binary, data_dir, lake_dir, shards: 1 });
  const timestamp = new Date(Date.now() - 40 * 86_400_000).toISOString();
  const logs = () => lines(5000).map((line, n) => ({ ...line, timestamp, log_message: `{"n":${n},"msg":"hit"}` }));
  for (let file = 0; file < 2; file++) {
    await old.send(logs());
    await old.cli("lake", "delete", "--tenant", "default", "--actor", "archives all events");
  }
  await eventually(async () => {
    await old.cli("lake", "maintain");
    const files = readdirSync(lake_dir, { recursive: true }).filter((name) => name.endsWith(".parquet"));
    assert(files.some((name) => readFileSync(join(lake_dir, name)).includes("log_message:log_template:1")));
  });
  await old.stop();
  const node = await startServer({ data_dir, lake_dir });
  await node.send(logs());
  const sql = "SELECT log_template(log_message) AS template, count(*) AS n FROM events GROUP BY 1";
  assert.deepEqual(await node.sql(sql), [{ template: "hit", n: 15_000 }]);
});
