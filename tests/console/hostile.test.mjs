/** @file Markup and SQL in every field stay text, and a hostile recording can neither run nor connect. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { after, test } from "node:test";
import { term } from "../../console/lib/conditions.js";
import { click, listLength, press, rows, startBrowser, visit } from "./support/browser.mjs";
import { pick } from "./support/charts.mjs";
import { points, resource } from "./support/metrics.mjs";
import { eventually, listen, startServer } from "./support/server.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const TEXT = `"><img id=injected src=x onerror=alert(1)></script>') or 1=1 -- \\ %_* ?#&/../ $1 \n😀`;

async function assertShownAsText() {
  assert((await page.locator("main").textContent())?.includes(TEXT), page.url());
  assert.equal(await page.locator("#injected").count(), 0);
}

test("hostile text in every field is shown as text, and filters and links still work", async () => {
  /** @type {{ columns: import("../../console/lib/api.js").Column[] }} */
  const { columns } = await server.json("/v1/fields");
  const payload = { [TEXT]: TEXT, ["__proto__"]: TEXT };
  const everyField = Object.fromEntries(
    columns
      .filter(({ type }) => type === "text" || type === "json")
      .map(({ name, type }) => [name, type === "text" ? TEXT : payload]),
  );
  await server.send(
    ["trace", "log", "cdc", "track", "page", "metric"].flatMap((event_type) => [
      { ...everyField, id: event_type + TEXT, event_type, duration_ms: 900, data: { ...payload, kind: 2 } },
      { event_type, event_name: "plain", service_name: "__proto__", duration_ms: 1 },
    ]),
  );
  await visit(page, server, "overview");
  await assertShownAsText();
  await visit(page, server, "explore");
  await click(page.getByLabel("service_name").getByText("injected"));
  await click(rows(page));
  await click(page.getByLabel('Filter by attributes."><img'));
  assert.equal(await listLength(page), 6);
  for (const action of ["Refresh", "Open trace", "Flame graph", "Watch session", "Sessions", "Services"]) {
    await press(page, action);
    await assertShownAsText();
  }
  await click(page.locator("td a", { hasText: "injected" }));
  await click(page.locator("td a"));
  await assertShownAsText();
  await press(page, "Outliers");
  await press(page, "Select the slowest 5%");
  await assertShownAsText();
  for (const [tab, part] of [
    ["", ".reached"],
    ["cohorts", ".retention button"],
    ["counts", "ws-chart"],
  ]) {
    await visit(page, server, "analytics", { tab, by: "geo_city", step: TEXT, q: term("geo_city", TEXT) });
    await (tab === "counts" ? pick(page.locator(part), TEXT) : click(page.locator(part)));
    assert.equal(await page.locator(".people td").first().textContent(), TEXT);
    await assertShownAsText();
  }
  await server.send([{ ...everyField, id: "vital", event_type: "vital", vital_name: "LCP", vital_value: 1 }]);
  const gauge = { dataPoints: points({ [TEXT]: TEXT }, () => ({ asDouble: 1 })) };
  await server.json("/v1/metrics", {
    resourceMetrics: [resource(TEXT, TEXT, [{ name: "plain", description: TEXT, gauge }])],
  });
  await click(page.locator(".people .person"));
  await assertShownAsText();
  await press(page, "People");
  await assertShownAsText();
  for (const [view, params] of /** @type {[string, Record<string, string | string[]>][]} */ ([
    ["vitals", { q: term("http_path", TEXT) }],
    ["metrics", {}],
    ["metrics", { id: "plain", where: `${JSON.stringify(TEXT)}=${JSON.stringify(TEXT)}`, by: TEXT }],
    ["metrics", { tab: "series" }],
    [
      "metrics",
      { tab: "query", query: `label_replace(vector(1), "a", ${JSON.stringify(TEXT.replace("$", "$$$$"))}, "", "")` },
    ],
    ["rows", {}],
    ["rows", { table: TEXT }],
    ["rows", { table: TEXT, schema: TEXT, id: TEXT }],
    ["people", { who: TEXT.slice(0, -3) }],
    ["analytics", { tab: "sessions", by: `properties.${TEXT}` }],
    ["analytics", { tab: "paths", around: TEXT }],
    ["analytics", { step: [TEXT, `${TEXT}?`], where: `0:${term("geo_city", TEXT)}`, why: "1" }],
  ])) {
    await visit(page, server, view, params);
    await assertShownAsText();
  }
  await visit(page, server, "sql", { sql: "SELECT event_name, trace_id, duration_ms FROM events" });
  await assertShownAsText();
  await press(page, "Chart");
  await assertShownAsText();
});

test("hostile text in a dashboard, its variables and its results is shown as text", async () => {
  const headers = { "x-scope-orgid": "boards" };
  const event = { event_type: "track", event_name: TEXT, service_name: TEXT, actor_id: TEXT, geo_city: TEXT };
  await server.json(
    "/v1/native",
    [event, { event_type: "track", event_name: "a", service_name: "__proto__" }],
    headers,
  );
  const query = { search: "service_name:$v", by: "geo_city" };
  const panels = [
    ...["lines", "bars", "number", "table", "heatmap", "events"].map((display) => ({ query, display })),
    { query: { funnel: { steps: [{ event: TEXT }], within: "1h", by: "geo_city" } }, display: "bars" },
    { query: { sql: "SELECT $v AS value" }, display: "table" },
  ].map((panel) => ({ ...panel, title: TEXT }));
  const name = TEXT.replace("\n", "");
  const variables = [{ name: "v", field: "service_name", default: TEXT }];
  const dashboard = { title: TEXT, description: TEXT, variables, panels };
  await server.json(`/v1/dashboards/${encodeURIComponent(name)}`, dashboard, headers);
  await visit(page, server, "dashboards", { tenant: "boards" });
  await assertShownAsText();
  await click(page.locator("li a", { hasText: "injected" }));
  await assertShownAsText();
  const bodies = await page.locator(".panel-body").allTextContents();
  // The axis of the heat map has only the start of a name.
  assert.deepEqual(
    bodies.filter((body) => !body.includes(TEXT)),
    [bodies[4]],
  );
  await click(page.locator(".panel-numbers a"));
  assert.equal(await listLength(page), 1);
  await page.goBack();
  await page.getByLabel("v", { exact: true }).selectOption("__proto__");
  await page.locator(".panel-numbers", { hasText: /^1$/ }).waitFor();
  await visit(page, server, "dashboards", { tenant: "boards", panel: JSON.stringify(panels[7]), "var-v": TEXT });
  await assertShownAsText();
  const href = await page.getByRole("link", { name: "Alert on this" }).getAttribute("href");
  const copy = JSON.parse(new URL(href ?? "", page.url()).searchParams.get("panel") ?? "");
  assert.deepEqual(await server.sql(copy.query.sql), [{ value: TEXT }]);
});

test("a recording runs no script, and contacts its site only when the viewer allows it", async () => {
  const requested = new Set();
  let connections = 0;
  const recordedSite = createServer((request, response) => {
    requested.add(request.url);
    response.end();
  }).on("connection", () => connections++);
  const site = `http://${await listen(recordedSite)}`;
  const script = "top.document.title = 'injected'";
  let id = 1;
  /** @param {string} tagName @param {object} attributes @param {object[]} childNodes */
  const element = (tagName, attributes, childNodes = []) => ({ type: 2, id: ++id, tagName, attributes, childNodes });
  const text = (/** @type {string} */ textContent) => [{ type: 3, id: ++id, textContent }];
  const body = element("body", { onload: script }, [
    element("SCRIPT", { src: `${site}/script` }, text(script)),
    element("img", { src: `${site}/image`, onerror: script, name: "createElement" }),
    element("iframe", { src: `${site}/frame`, srcdoc: `<script>${script}</script>` }),
    element("meta", { "http-equiv": "refresh", content: `0;url=${site}/refresh` }),
    element("link", { rel: "preconnect", href: site }),
    element("a", { href: ` java\tscript:${script}`, style: "color: rgb(1, 2, 3)" }, text(TEXT)),
  ]);
  const timestamp = Date.now();
  await server.json("/v1/replay", {
    sessionId: "hostile",
    events: [
      { type: 4, timestamp, data: { href: TEXT, width: 800, height: 600 } },
      { type: 2, timestamp, data: { node: { type: 0, id: 1, childNodes: [element("html", {}, [body])] } } },
      { type: 3, timestamp, data: { source: 0, adds: [{ parentId: 99, node: { type: 3, id: 99 } }] } },
      { type: 3, timestamp, data: { source: 9 }, sequence: 5 },
    ],
  });
  await visit(page, server, "session", { id: "hostile" });
  await assertShownAsText();
  const frame = page.frameLocator("iframe");
  assert.equal(await frame.locator("a").evaluate((anchor) => getComputedStyle(anchor).color), "rgb(1, 2, 3)");
  assert.equal(await frame.locator("script, [onerror], [onload], [srcdoc], a[href]").count(), 0);
  assert.match(
    await page.locator(".notes").innerText(),
    /2 events .* never arrived.*canvas.*1 event could not be applied.*1 file/s,
  );
  await page.locator(".notes summary").click();
  assert.equal(connections, 0);
  await press(page, "Load them from their sites");
  await eventually(() => assert.deepEqual([...requested], ["/image"]));
  assert.notEqual(await page.title(), "injected");
});
