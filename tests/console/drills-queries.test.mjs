/** @file A real site with a query in a loop, and then with a locked table: each ranks first, two clicks from Overview. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, startBrowser, visit } from "./support/browser.mjs";
import { eventually, startServer } from "./support/server.mjs";
import { startSite } from "./support/site.mjs";

const USERS = 60;
const server = await startServer();
const [site, { page, close }] = await Promise.all([startSite(server.http, server.http), startBrowser()]);
after(() => Promise.all([site.first.stop(), site.stop(), server.kill(), close()]));

/** Requests each path, and waits for the spans. @param {string[]} paths */
async function request(paths) {
  for (const path of paths) assert.equal(await site.get(path), 200);
  const sql = "SELECT count(*) AS n FROM events WHERE service_name = 'cms' AND is_request AND parent_id IS NOT NULL";
  const served = site.responses().filter(({ status }) => status === 200).length;
  await eventually(async () => assert((await server.sql(sql))[0].n >= served));
}

/** The cells of the first statement of the service, and of the database. */
async function firstRows() {
  const first = () => page.locator(".calls tbody tr").first().locator("td").allInnerTexts();
  await visit(page, server, "overview");
  await click(page.getByRole("link", { name: "cms", exact: true }));
  const ofService = await first();
  await visit(page, server, "overview");
  await click(page.getByRole("link", { name: "All services and their map" }));
  await click(page.locator(".flow a", { hasText: "postgresql" }));
  return [ofService, await first()];
}

await site.addUsers(USERS);
await request(Array(20).fill("/"));

test("a query in a loop ranks first", async () => {
  await request(Array(20).fill("/members/"));
  for (const [statement, , , calls, perRequest] of await firstRows()) {
    assert.match(statement, /^SELECT … FROM "auth_group" INNER JOIN "auth_user_groups" .* = \?$/);
    assert.deepEqual([calls, Number(perRequest) > USERS / 3], ["1.2k", true]);
  }
});

test("a locked table ranks first, and leads to its traces", async () => {
  const locked = site.database.psql(["-c", "BEGIN; LOCK wagtailcore_pageviewrestriction; SELECT pg_sleep(8); COMMIT"]);
  const holders = "SELECT granted FROM pg_locks WHERE relation = 'wagtailcore_pageviewrestriction'::regclass";
  await eventually(async () => assert.match((await site.database.psql(["-Atc", holders])).stdout, /t/));
  await request(Array(5).fill("/"));
  await locked;
  for (const [statement] of await firstRows())
    assert.match(statement, /^SELECT … FROM "wagtailcore_pageviewrestriction"/);
  await click(page.locator(".calls tbody a").first());
  await click(page.locator("tbody a").first());
  assert.match(await page.locator("main").innerText(), /SELECT … FROM "wagtailcore_pageviewrestriction"/);
});

test("the proxy lists the host that it calls", async () => {
  const { groups } = await server.json("/v1/services/calls?service=traefik");
  assert.match(groups[0].name, /^127\.0\.0\.1:\d+$/);
  assert.equal(groups[0].database, null);
});
