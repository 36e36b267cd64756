/** @file The console over the load generator's data and over a very large trace. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, listLength, press, rows, startBrowser, visit } from "./support/browser.mjs";
import { LARGE_TRACE, largeTrace } from "./support/data.mjs";
import { startServer } from "./support/server.mjs";

const server = await startServer({ archive_rows: 1_000_000, archive_bytes: "128MiB" });
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

test("the views show the load generator's spans", async () => {
  await server.cli(
    "bench",
    "ingest",
    "--pid",
    `${server.pid}`,
    "--seconds",
    "1",
    "--connections",
    "1",
    "--batch",
    "16",
  );
  const [{ spans, services }] = await server.sql(
    "SELECT count(*) AS spans, count(DISTINCT service_name) FILTER (WHERE span_kind = 'server') AS services FROM events",
  );
  await visit(page, server, "explore");
  assert.equal(await page.locator(".summary h2").innerText(), `${spans.toLocaleString("en")} events`);
  await press(page, "Services");
  assert.equal(await page.locator("tbody tr").count(), services);
  await press(page, "Outliers");
  await press(page, "Select the slowest 5%");
  await page.getByText("Fields that differ most").waitFor();
  await press(page, "Sessions");
  await click(page.locator("td a.button"));
  await page.getByText("This session was not recorded").waitFor();
  await press(page, "Traces");
  await click(page.locator("td a"));
  assert.equal(await listLength(page), 4);
});

test("a trace of 100,000 spans and a depth of 1,000 renders only the visible rows", async () => {
  await server.send(largeTrace(100_000));
  await visit(page, server, "trace", { id: LARGE_TRACE, critical: "1" });
  assert.equal(await listLength(page), 100_000);
  await press(page, "Next error");
  const deepest = page.locator("ws-list [aria-selected=true]");
  assert(((await deepest.getByText("step 99999").boundingBox())?.width ?? 0) > 40);
  assert(((await deepest.locator(".bar").boundingBox())?.width ?? 0) >= 2);
  assert((await rows(page).count()) < 50);
  await press(page, "Flame graph");
  assert((await listLength(page)) > 1000 && (await rows(page).count()) < 50);
});
