/** @file What holds for each entry of the navigation: the demo fills it, and it has a tenant, an environment and a guide. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { PAYLOADS } from "../../console/lib/event.js";
import { click, param, press, settled, startBrowser, visit } from "./support/browser.mjs";
import { tile } from "./support/dashboards.mjs";
import { ROOT, startServer } from "./support/server.mjs";
import { DEMO_STEPS } from "./support/tour.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));
await server.cli("demo", "--shop", "--visitors", "16", "--tenant", "demo");

const DEMO = { "x-scope-orgid": "demo" };
const iso = (/** @type {number} */ ms) => new Date(Date.now() + ms).toISOString();
const SHOP = { tenant: "demo", from: iso(-2 * 3_600_000), to: iso(60_000) };
const texts = (/** @type {string} */ selector) => page.locator(selector).allInnerTexts();

await visit(page, server, "connect", SHOP);
const VIEWS = await page.locator("#views a").evaluateAll((all) => all.map((one) => one.pathname.split("/").pop()));
/** The pages of views whose first one has no figures, or not all. */
const PAGES = {
  analytics: [{ step: DEMO_STEPS }, ...["counts", "cohorts", "sessions", "paths"].map((tab) => ({ tab }))],
  dashboards: [{ name: "services" }, { name: "product", from: iso(-96 * 3_600_000) }],
  errors: [{}, { status: "logged" }],
  logs: [{}, { tab: "patterns" }],
  sql: [{ sql: "SELECT count(*) FROM events" }],
};
const ALL = VIEWS.flatMap((view) => (PAGES[view] ?? [{}]).map((more) => ({ view, more })));

/** Faster than a visit, which loads the console again. @param {string} view @param {object} values */
async function open(view, values) {
  await page.evaluate(
    async ([view, values]) => {
      const { link, navigate } = await import("./lib/url.js");
      navigate(link(view, { environment: "", ...values }));
    },
    [view, { ...SHOP, ...values }],
  );
  await settled(page);
  if (view === "compare") await press(page, "Select the slowest 5%");
}

/** Without what changes with the clock. `health.test.mjs` has the cards of Overview that are of now. */
async function content() {
  const all = await page.locator("main").evaluate((main) => {
    for (const card of main.querySelectorAll(".overview > :is(.firing, .health)")) card.replaceChildren();
    return main.innerText;
  });
  return all.replace(/just now|\d+ min ago/g, "");
}

/** The content of the pages that the environment filters, while the demo's is the only one. */
const ofProduction = new Map();
const guides = new Map();

test("the demo fills each view, which names its tenant and its environment", async () => {
  assert(VIEWS.length >= 21);
  assert.deepEqual(await server.json("/v1/tenants"), { tenants: ["demo"] });
  for (const one of ALL) {
    await open(one.view, { ...one.more, environment: "production" });
    assert(await page.locator("#views [aria-current]").getAttribute("data-guide"), one.view);
    assert.deepEqual(await texts("#context b:visible"), ["demo", "production"], one.view);
    const links = await page.locator("#views a").evaluateAll((all) => all.map(({ search }) => search));
    assert(links.every((query) => /environment=production.*tenant=demo/.test(query)));
    // A key would close the node.
    if (one.view !== "keys") assert.deepEqual(await texts(".empty:visible, .panel-note"), [], one.view);
    if (await page.locator("#unfiltered").isHidden()) ofProduction.set(one, await content());
    guides.set(one.view, await page.locator("#guide").evaluate(({ href }) => href));
  }
});

test("events of another environment change no view, unless it says that it shows all", async () => {
  const sql = `SELECT * FROM events WHERE timestamp > '${SHOP.from}' AND event_type <> 'replay'`;
  const copies = (await server.json("/v1/sql", { sql }, DEMO)).map(({ ns: _, _shard, _seq, ...event }) => {
    for (const id of ["id", "trace_id", "session_id", "actor_id"]) event[id] &&= [...event[id]].reverse().join("");
    for (const name of PAYLOADS) event[name] &&= JSON.parse(event[name]);
    return { ...event, resource_ns: "it's staging" };
  });
  await server.json("/v1/native", copies, DEMO);
  assert(ofProduction.size >= 19);
  for (const [{ view, more }, before] of ofProduction) {
    await open(view, { ...more, environment: "production" });
    assert.equal(await content(), before, page.url());
    await open(view, more);
    assert.notEqual(await content(), before, page.url());
  }
});

test("the environment is chosen from a list, and stays with a search, a rule and a panel", async () => {
  await open("session", { q: "event_type:page error_type:PoolTimeout" });
  const sessions = await page.locator("tbody tr").count();
  await click(page.locator("#environment"));
  await press(page, "it's staging");
  await page.waitForURL(/staging/);
  await settled(page);
  assert.equal(2 * (await page.locator("tbody tr").count()), sessions || "some sessions");
  for (const q of ["resource_ns:production", "env:production", "absent OR resource_ns:prod*"]) {
    await open("logs", { environment: "it's staging", q });
    assert.deepEqual(await texts(".summary h2"), ["0 lines"], q);
  }
  await open("dashboards", { environment: "production", name: "runtime" });
  assert.match(await content(), /environment does not apply/);
  await open("overview", { environment: "absent" });
  await press(page, "Show all environments");
  await open("overview", { environment: "production" });
  await press(page, "Alert on this");
  assert.match(JSON.parse(param(page, "panel")).query.search, /^resource_ns:production /);
});

test("the list of rules and the editor say how to add a destination", async () => {
  for (const tab of ["", "new"]) {
    await open("alerts", { tab });
    guides.set(tab, await page.getByRole("link", { name: "How to add a destination" }).evaluate(({ href }) => href));
  }
});

test("the node serves the guide of each view, with the section that its link names", async () => {
  assert.equal(guides.size, VIEWS.length + 2);
  for (const url of guides.values()) {
    await page.goto(url);
    await settled(page);
    const section = new URL(url).hash.slice(1);
    assert.equal(await page.locator(section ? `[data-anchor="${section}"]` : ".manual h1").count(), 1, url);
  }
});

test("each page that guides link to keeps its words, and shows no markup", async () => {
  const words = (/** @type {string} */ text) => text.replace(/[^a-z]/gi, "");
  const ids = new Set(["use/console"]);
  for (const id of ids) {
    await open("guide", { id });
    const shown = await page.locator(".manual").evaluate((manual) => {
      const links = [...manual.querySelectorAll("a:not([target])")].map(({ search }) => search);
      const without = (/** @type {string} */ selector) => {
        for (const element of manual.querySelectorAll(selector)) element.remove();
        return manual.textContent;
      };
      return { links, all: without(".muted"), prose: without("code, pre") };
    });
    for (const query of shown.links) ids.add(new URLSearchParams(query).get("id"));
    const source = await (await server.request(`/console/docs/${id}.md`)).text();
    assert.equal(words(shown.all), words(source.replace(/^(!\[|<!--| *```).*|\]\([^)]+\)/gm, "")), id);
    assert.equal(/.{0,40}(`|\*\*|\]\(|\|-|## ).{0,40}/.exec(shown.prose)?.[0], undefined, id);
  }
  assert(ids.size > 50);
});

test("a figure of Overview has the same value in the view that it links to, and on the dashboard", async () => {
  const events = [
    { event_type: "track", event_name: "identify", actor_id: "u" },
    { event_type: "snippet", event_name: "console", log_message: "a line of a page" },
  ];
  await server.json(
    "/v1/native",
    events.map((event) => ({ ...event, timestamp: iso(-3_600_000) })),
    DEMO,
  );
  const figure = (/** @type {string} */ name) => page.locator(`.volume dt:text-is("${name}") + dd a`);
  const number = async (target) => Number((await target.first().innerText()).replace(/\D/g, "")) || assert.fail();
  const places = { Events: ".summary h2", "Log lines": ".summary h2", "Product events": ".figures dd" };
  for (const [name, selector] of Object.entries(places)) {
    await open("overview", {});
    const expected = await number(figure(name));
    await click(figure(name));
    assert.equal(await number(page.locator(selector)), expected, name);
  }
  for (const name of ["Product events", "Page views"]) {
    await open("overview", {});
    const expected = await number(figure(name));
    await open("dashboards", { name: "product" });
    assert.equal(await number(tile(page, name)), expected, name);
  }
});

test("a line shows an exception once, and JSON as its message and members", async () => {
  const error = { error_type: "KeyError", error_message: "WINTER" };
  const lines = [
    [{ ...error, log_message: "KeyError: WINTER" }, "KeyError: WINTER"],
    [{ ...error, log_message: "no coupon WINTER" }, "no coupon WINTER KeyError"],
    [{ ...error, log_message: "failed" }, "failed KeyError: WINTER"],
    [{ log_message: '{"id":12345678901234567890,"msg":"paid","by":"a b"}' }, 'paid id=12345678901234567890 by="a b"'],
    [{ log_message: '{"cart":{"n":1}}' }, 'cart={"n":1}'],
    [{ log_message: '{"cut": ' }, '{"cut":'],
  ];
  const common = { event_type: "log", event_name: "line", timestamp: iso(-3_600_000) };
  await server.send(lines.map(([line]) => ({ ...common, ...line })));
  for (const view of ["logs", "explore"]) {
    await open(view, { tenant: "" });
    assert.deepEqual(
      (await texts("main .text")).map((text) => text.trim()).sort(),
      lines.map(([, text]) => text).sort(),
    );
  }
});

test("Usage has its periods in order, and the names of types that other views have", async () => {
  await open("usage", {});
  assert.deepEqual(await texts(".tabs:last-child button"), ["7 days", "30 days", "A year"]);
  const types = await texts("td:first-child");
  assert(types.includes("span") && !types.includes("trace"));
});

test("at 390 px each view shows its context, and its errors and p95 without scrolling sideways", async () => {
  await page.setViewportSize({ width: 390, height: 780 });
  const missing = [];
  for (const view of VIEWS) {
    await open(view, {});
    const columns = page.locator("th", { hasText: /^(Errors|p95|Count)$/ });
    for (const part of await page.locator("#context > :is(a, button)").or(columns).all()) {
      const box = await part.boundingBox();
      if (!box || box.x + box.width > 390) missing.push(`${view}: ${await part.textContent()}`);
    }
  }
  assert.deepEqual(missing, []);
});

test("no style sheet hides a column by its position", () => {
  const folder = join(ROOT, "console");
  for (const file of readdirSync(folder, { recursive: true }).filter((name) => name.endsWith(".css")))
    assert.doesNotMatch(
      readFileSync(join(folder, file), "utf8"),
      /\bt[rdh]\b[^{}]*-child[^{]*\{\s*display: none/,
      file,
    );
});
