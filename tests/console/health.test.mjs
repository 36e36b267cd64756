/** @file Overview says first what is wrong, and other views lead to failures without an exception. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, press, startBrowser, visit } from "./support/browser.mjs";
import { startServer } from "./support/server.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const NOW = Date.now();
const at = (minutes) => NOW - minutes * 60_000;
const HOUR = { from: new Date(at(60.5)).toISOString(), to: new Date(at(0.5)).toISOString() };
/** One request a minute. As imported ones, they count at their own times; the newest are dated ahead. */
const requests = (service_name, from, to, http_status, more = { workflow_id: "import:past" }) =>
  Array.from({ length: from - to }, (_, n) => ({
    event_type: "trace",
    event_name: "GET /",
    timestamp: new Date(at(from - n)).toISOString(),
    trace_id: crypto.randomUUID().replaceAll("-", ""),
    span_id: "00000000000000a1",
    duration_ms: 5,
    service_name,
    http_status,
    ...more,
  }));
await server.send([
  ...requests("proxy", 200, 90, 200),
  ...requests("proxy", 90, -9, 502),
  ...requests("cms", 200, 90, 200),
  ...requests("scanned", 10, -9, 200),
  ...requests("scanned", 10, -9, 404, { outcome: "error", error_type: "Http404", error_message: "no page" }),
  ...requests("quiet", 200, 150, 200),
  { event_type: "metric", event_name: "up", service_name: "quiet", timestamp: new Date(at(-4)).toISOString() },
  ...requests("job", 30, 29, 500, { resource_ns: "night" }),
]);
await server.json("/v1/native", requests("foreign", 3, 0, 500), { "x-scope-orgid": "other" });

const text = (selector) => page.locator(selector).innerText();
/** As the page writes it. */
const time = (minutes) => page.evaluate(async (ms) => (await import("./lib/format.js")).dateTime(ms), at(minutes));

test("Overview has the failing and the silent services with their times, and the counts last", async () => {
  await visit(page, server, "overview");
  assert.match(await text(".health h2"), /^2 services failing, 1 service silent$/);
  const rows = await page.locator(".health tbody tr").allInnerTexts();
  const expected = [
    `failing proxy Failing since ${await time(90)}. 100% of`,
    `failing job in night Failing since ${await time(30)}. 100% of 1 `,
    `silent cms Silent since ${await time(91)}`,
  ];
  for (const [index, start] of expected.entries())
    assert(rows[index].replace(/\s+/g, " ").trim().startsWith(start), rows[index]);
  assert.match(await page.locator(".overview > *").last().getAttribute("class"), /volume/);
  await visit(page, server, "overview", { environment: "night" });
  assert.equal(await text(".health h2"), "1 service failing");
});

test("a small service among many is missed too, and neither other tenants nor erased events count", async () => {
  const tenant = { "x-scope-orgid": "many" };
  const busy = Array.from({ length: 600 }, (_, n) => requests(`busy${n}`, 0, -2, 200)).flat();
  const own = { workflow_id: "import:past", actor_id: "ann" };
  await server.json("/v1/native", [...busy, ...requests("small", 61, 60, 200, own)], tenant);
  await server.json("/v1/native", requests("hers", 0, -4, 500, own), tenant);
  const report = async () => {
    const { services, problems } = await server.json(
      `/v1/services/health?to=${new Date(at(-2)).toISOString()}`,
      undefined,
      tenant,
    );
    return [services, ...problems.map(({ state, name }) => `${state} ${name}`)];
  };
  assert.deepEqual(await report(), [602, "failing hers", "silent small"]);
  await server.cli("lake", "delete", "--tenant", "many", "--actor", "ann");
  assert.deepEqual(await report(), [600]);
});

test("a service has its requests by status, and its errors lead to failures without an exception", async () => {
  await visit(page, server, "services", { id: "scanned", ...HOUR });
  assert.match(await text(".statuses"), /200\s+Success\s+10\s+50%\s+404\s+Mistake of the client\s+10\s+50%/);
  await visit(page, server, "errors", { q: "service_name:proxy", ...HOUR });
  assert.match(await text(".errors"), /^60 failed requests without an exception.*GET \/\s+proxy\s+502\s+60/s);
  await click(page.getByRole("link", { name: "GET /" }));
  assert.match(await text("main"), /proxy/);
  await visit(page, server, "errors", { q: "service_name:scanned", status: "failed" });
  assert.match(await text(".errors"), /No such requests match/);
});

test("one click adds the first rules", async () => {
  await visit(page, server, "overview");
  await press(page, "Add the first rules");
  await page.getByRole("button", { name: "Add the first rules" }).waitFor({ state: "detached" });
  const [group] = (await server.json("/v1/rules")).groups;
  assert.deepEqual([group.name, group.rules.length], ["first-rules", 5]);
});
