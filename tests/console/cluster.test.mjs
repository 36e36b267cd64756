/** @file The console while a node dies and while the lake refuses events. */
import assert from "node:assert/strict";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { after, test } from "node:test";
import { press, rows, startBrowser, visit } from "./support/browser.mjs";
import { logs } from "./support/data.mjs";
import { eventually, listen, startCluster, startServer, temporaryFolder } from "./support/server.mjs";

const { page, close } = await startBrowser();
after(close);

test("a live tail resumes on another node with every event once, and the dead node is shown", async (t) => {
  const nodes = await startCluster({ shards: 1 });
  t.after(() => Promise.all(nodes.map((node) => node.kill())));
  /** @type {import("./support/server.mjs").Server | undefined} */
  let backend = nodes[0];
  const balancer = createServer((client) =>
    backend
      ? pipeline(client, connect(Number(new URL(backend.http).port), "127.0.0.1"), client, () => {})
      : client.destroy(),
  );
  const send = (/** @type {string} */ prefix) => eventually(() => nodes[1].send(logs(prefix, 3)));
  await send("stored");
  await visit(page, { http: `http://${await listen(balancer)}` }, "explore", { live: "1" });
  await send("before");
  await rows(page).getByText("before-2").waitFor();
  backend = undefined;
  await nodes[0].kill();
  await page.getByText("Reconnecting").waitFor();
  await send("during");
  backend = nodes[2];
  await page.getByText("Streaming").waitFor();
  await send("after");
  await rows(page).getByText("after-2").waitFor();
  const expected = ["stored", "before", "during", "after"].flatMap((prefix) => logs(prefix, 3).map(({ id }) => id));
  assert.deepEqual(await rows(page).locator(".grow").allTextContents(), expected.reverse());

  await page.getByRole("link", { name: "Cluster" }).click();
  await page.locator("tr", { hasText: "zone-a" }).getByText("unreachable").waitFor();
  await page.getByText(/node \d+ down/).waitFor();
  await page.locator(".alert.warn").first().waitFor();
  const tenant = page.locator("table", { hasText: "Events per minute" }).locator("tr", { hasText: "default" });
  await tenant.getByText(/^node \d+$/).waitFor();
  await page.goto("about:blank");
});

test("dead letters show their reason, and the button replays them into the lake", async (t) => {
  const settings = { data_dir: temporaryFolder(), flush_interval: "1s", archive_attempts: 1 };
  let server = await startServer(settings, { FAILPOINTS: "lake::refused=return" });
  t.after(() => server.kill());
  await server.send(logs("refused", 17));
  await eventually(async () => assert.equal((await server.json("/v1/dead-letters")).dead_letters.length, 1));
  await page.goto(`${server.http}/console/cluster`);
  assert.match(await page.locator(".reason").innerText(), /fail point/);
  await page.getByText("Replay all").click();
  await page.getByText("was refused again").waitFor();
  await page.goto("about:blank");
  await server.kill();
  server = await startServer(settings);
  await visit(page, server, "cluster");
  await press(page, "Replay");
  await eventually(async () =>
    assert.match(
      await page.locator("main").innerText(),
      /Lake\s+Events\s+17\s.*Dead letters\s+none.*is now in the lake/s,
    ),
  );
});
