/** @file Received usage and daily quotas after the loss of a disk, and of all nodes. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, test } from "node:test";
import { promisify } from "node:util";
import { BINARY, eventually, killServers, startCluster, startServer, temporaryFolder } from "./support/server.mjs";
import { avoidMidnight, DROP_DEBUG, inLedger, lines, usageOf } from "./support/usage.mjs";

await avoidMidnight();
afterEach(killServers);

const send = (node, count, dropped) => node.json("/v1/native", lines(count, dropped));
async function assertSpent(node, message) {
  const response = await node.request("/v1/native", lines(1));
  assert.equal(response.status, 429);
  assert.match(await response.text(), message);
}

test("a quota and usage keep the counts of a replaced node, also before a ledger has them", async () => {
  const nodes = await startCluster({ shards: 1, lake_usage_interval: "1h" });
  await nodes[0].json("/v1/policy", { limits: { events_per_day: 900 } });
  for (const node of nodes) await send(node, 300);
  for (const node of nodes)
    await eventually(async () => assert.equal((await node.request("/v1/native", [])).status, 429));
  await nodes[2].kill();
  nodes[2] = await nodes[2].startAgain({ data_dir: temporaryFolder() });
  await eventually(async () => assert((await nodes[2].request("/readyz")).ok));
  for (const node of nodes) await assertSpent(node, /used 900 of its 900/);
  for (const node of nodes) await eventually(async () => assert.deepEqual(await usageOf(node), [900, 0, 900]));
});

test("usage and a quota continue after a restore from the lake, and after the loss of saved counts", async () => {
  const lake_dir = join(temporaryFolder(), "lake");
  const settings = { lake_dir, flush_interval: "1s", lake_usage_interval: "1s" };
  const lost = await startServer(settings);
  await lost.json("/v1/policy", { rules: [DROP_DEBUG], limits: { events_per_day: 3000 } });
  await send(lost, 3300, 300);
  await eventually(() => assert.equal(inLedger(lake_dir), 3300));
  await lost.stop();

  const data_dir = join(temporaryFolder(), "data");
  const restore = ["restore", "--from-lake", "--data-dir", data_dir, "--set", `lake_dir=${lake_dir}`];
  await promisify(execFile)(BINARY, restore, { env: {} });
  let node = await startServer({ ...settings, data_dir });
  await assertSpent(node, /used 3000 of its 3000/);
  await node.json("/v1/policy", { rules: [DROP_DEBUG], limits: { events_per_day: 5200 } });
  await send(node, 2250, 150);
  assert.deepEqual(await usageOf(node), [5550, 450, 5100]);

  await eventually(() => assert.equal(inLedger(lake_dir), 5550));
  await node.kill();
  rmSync(join(data_dir, "usage"), { recursive: true, force: true });
  node = await startServer({ ...settings, data_dir });
  await send(node, 100);
  assert.deepEqual(await usageOf(node), [5650, 450, 5200]);
  await assertSpent(node, /used 5200 of its 5200/);

  await node.stop();
  node = await startServer({ ...settings, data_dir });
  assert.deepEqual(await usageOf(node), [5650, 450, 5200], "saved counts that the ledger has too count once");
});
