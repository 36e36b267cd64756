/** @file Alerts in the console: the editor, the list of rules, history, silences and rule files. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { after, test } from "node:test";
import { idle, press, settled, startBrowser, visit } from "./support/browser.mjs";
import { logs } from "./support/data.mjs";
import { settingsFile } from "./support/receivers.mjs";
import { eventually, listen, startServer } from "./support/server.mjs";
import { SERVER, span } from "./support/spans.mjs";

/** @import { Row } from "../../console/lib/api.js" */

const TEXT = `"><img id=injected src=x onerror=alert(1)></script>') or 1=1 -- \\ %_* ?#&/../ 😀`;
const hook = await listen(
  createServer((request, response) => response.writeHead(request.url === "/ok" ? 200 : 500).end()),
);
const server = await startServer({
  config: settingsFile(`[alerts.destinations]
team.webhook = "http://${hook}/ok"
broken.webhook = "http://${hook}/broken"`),
});
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const ago = (/** @type {number} */ hours) => new Date(Date.now() - hours * 3_600_000).toISOString();
await server.send([
  ...logs("old", 5, { service_name: "cart", log_level: "error", timestamp: ago(50), workflow_id: "import:past" }),
  ...logs("older", 2, { service_name: "cart", log_level: "error", timestamp: ago(100), workflow_id: "import:past" }),
  ...logs("now", 4, { service_name: "mail", log_level: "error", timestamp: ago(0.01) }),
]);

const field = (/** @type {string} */ label) => page.getByLabel(label, { exact: true });
const texts = (/** @type {string} */ selector) => page.locator(selector).allInnerTexts();
/** @param {string} list @param {string} text */
const row = (list, text) => page.locator(`.${list} article`, { hasText: text });
/** @param {string} name @param {object[]} rules */
const apply = (name, rules) => server.json("/v1/rules", { groups: [{ name, interval: "1s", rules }] });

/** @param {string} name @returns {Promise<Row | undefined>} */
async function stored(name) {
  const group = (await server.json("/v1/rules")).groups.find((/** @type {Row} */ one) => one.name === name);
  return group && JSON.parse(group.definition);
}

/** @param {Record<string, string>} values by label */
async function fill(values) {
  for (const [label, value] of Object.entries(values)) {
    if (["Kind", "Groups that are"].includes(label)) await field(label).selectOption(value);
    else await field(label).last().fill(value);
  }
}

async function save() {
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByRole("link", { name: "New rule" }).waitFor();
}

/** Presses the button of a dialog, and waits for it to close. @param {string} name */
async function confirm(name) {
  await page.getByRole("dialog").getByRole("button", { name, exact: true }).click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await settled(page);
}

test("a search becomes a rule that is tested on the past week, fires, and leads to its events", async () => {
  await visit(page, server, "explore", { q: "level:error" });
  await press(page, "Alert on this");
  assert.equal(await field("Search").inputValue(), "level:error");
  await fill({ Name: "Errors", "Split by": "service_name", Window: "1h", "Interval of the group": "1s", Above: "3" });
  await field("Above").blur();
  await page.getByText("This rule would have fired 2 times in the past week").waitFor();
  assert.deepEqual(await texts(".past .alert-label"), ["service_name=mail", "service_name=cart"]);
  assert.deepEqual(await texts(".past td.number"), ["4", "5"]);
  await press(page, "day");
  assert.deepEqual(await texts(".past h2"), ["This rule would have fired 1 time in the past day"]);
  await page.getByRole("button", { name: "Add label" }).click();
  await fill({ "Label name": "severity", "Label value": "page" });
  await page.getByRole("button", { name: "Add annotation" }).click();
  await fill({ "Annotation name": "summary", "Annotation value": "{{ $value }} in {{ $labels.service_name }}" });
  await field("team").check();
  await save();
  assert.deepEqual((await stored("console"))?.rules[0].notify, ["team"]);

  const alert = row("active", "Errors");
  assert.match(
    await alert.innerText(),
    /^firing\s+Errors\s+service_name=mail\s+severity=page\s+summary: 4 in mail\s+Value 4,/,
  );
  await alert.getByRole("link", { name: "Events" }).click();
  await page.getByRole("heading", { name: "4 events" }).waitFor();
  await visit(page, server, "alerts");
  await row("group", "Errors").getByRole("link", { name: "History" }).click();
  await eventually(async () => {
    await press(page, "Refresh");
    assert.deepEqual((await texts("tbody td")).slice(1, 3), ["firing", "Errors"]);
  });
});

test("a refresh keeps the focus while alerts come, and a silence covers one until it is ended", async () => {
  await visit(page, server, "alerts");
  await row("active", "mail").getByRole("button", { name: "Silence" }).focus();
  await server.send(logs("more", 4, { service_name: "web", log_level: "error" }));
  await row("active", "web").waitFor();
  await page.keyboard.press("Enter");
  assert.equal(await field("Labels").inputValue(), '{alertname="Errors", service_name="mail", severity="page"}');
  await fill({ Labels: "{service_name=", Comment: TEXT });
  await page.getByRole("dialog").getByRole("button", { name: "Silence" }).click();
  assert.match(await page.getByRole("alert").innerText(), /^matchers: /);
  await fill({ Labels: '{service_name="mail"}' });
  await confirm("Silence");
  await row("active", "silenced").waitFor();
  assert.deepEqual(await row("active", "silenced").locator(".alert-label").first().allInnerTexts(), [
    "service_name=mail",
  ]);
  await field("Filter").fill("WEB severity=page");
  assert.deepEqual(await texts(".active h2"), ["1 firing, 0 pending"]);

  await press(page, "Silences");
  const [state, matchers, , comment] = await texts("tbody td");
  assert.deepEqual([state, matchers, comment], ["active", '{service_name="mail"}', TEXT]);
  await press(page, "End");
  await confirm("End");
  await page.getByText("No silences").waitFor();
});

test("each kind of rule is stored as it was entered, and saving it again changes nothing", async () => {
  const panel = { query: { count: { event: "Bought" } }, display: "bars" };
  const sql = "SELECT service_name, count(*) AS value\nFROM events GROUP BY 1";
  /** @type {[Record<string, string>, Row][]} */
  const kinds = [
    [
      { Kind: "sql", Statement: sql, Above: "0", Below: "-1.5", For: "1h" },
      { sql, above: 0, below: -1.5, for: "1h" },
    ],
    [
      { Kind: "promql", Expression: "up == 0", "Keep firing for": "2m" },
      { expr: "up == 0", keep_firing_for: "2m" },
    ],
    [
      { Kind: "errors", "Groups that are": "returned" },
      { search: "", errors: "returned" },
    ],
    [
      { Kind: "missing", Search: "level:*", "Split by": "service_name, host_name", "Look back": "2h" },
      { search: "level:*", by: ["service_name", "host_name"], absent: true, lookback: "2h" },
    ],
    [
      { Kind: "panel", "Panel as JSON": JSON.stringify(panel), Below: "1" },
      { panel, below: 1 },
    ],
  ];
  await visit(page, server, "alerts");
  for (const [values] of kinds) {
    await page.getByRole("link", { name: "New rule" }).click();
    await fill({ Name: "Same", Group: "kinds", "Interval of the group": "1d", ...values });
    await save();
  }
  const group = { name: "kinds", interval: "1d", rules: kinds.map(([, rule]) => ({ alert: "Same", ...rule })) };
  assert.deepEqual(await stored("kinds"), group);
  for (const [at, [{ Kind }]] of kinds.entries()) {
    await row("group", "Same").nth(at).getByRole("link", { name: "Edit" }).click();
    assert.equal(await field("Kind").inputValue(), Kind);
    await save();
  }
  assert.deepEqual(await stored("kinds"), group);
});

test("a rule of a chart needs a threshold, and a mistake keeps what was typed", async () => {
  const panel = { title: "Load", query: { promql: ["sum(rate(calls_total[$window]))"] } };
  await visit(page, server, "alerts", { panel: JSON.stringify(panel) });
  assert.equal(await field("Expression").inputValue(), "sum(rate(calls_total[5m]))");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("Give a threshold, or the rule would fire at all times.").waitFor();
  await fill({ Expression: "sum(", Above: "1" });
  await page.getByRole("button", { name: "Save" }).click();
  await page
    .locator("form")
    .getByText(/rule 2 \(Load\): expr: /)
    .waitFor();
  assert.equal(await field("Name").inputValue(), "Load");
  await visit(page, server, "sql", { sql: "SELECT id FROM events LIMIT 0" });
  await press(page, "Alert on this");
  assert.equal(await field("Statement").inputValue(), "SELECT id FROM events LIMIT 0");
  await page.goto(`${server.http}/console/alerts?panel=null`);
  await idle(page);
  assert.match(await page.getByRole("alert").innerText(), /^A panel is JSON/);
});

test("the rule of a chart of requests has one value for its whole window", async () => {
  const resourceSpans = [1, 2, 3].map((trace) => span(trace, "web", "1", SERVER, 100_000 * trace, 100_000 * trace + 5));
  await server.json("/v1/traces", { resourceSpans });
  await visit(page, server, "services", { id: "web" });
  await press(page, "Alert on this");
  await fill({ Group: "requests", "Interval of the group": "1s", Window: "1h", Threshold: "0.04" });
  await field("For").selectOption("");
  await save();
  assert.match(await row("active", "web: Requests per minute").innerText(), /Value 0.05\/min,/);
});

test("an edit keeps a concurrent change of another rule, refuses one of its own, and deletes", async () => {
  const [a, b, c] = ["A", "B", "C"].map((alert) => ({ alert, search: alert }));
  await apply("shared", [a, b]);
  await visit(page, server, "alerts", { id: "shared", rule: "B" });
  let writes = 0;
  await page.route(/rules\?version/, async (route) => {
    if (writes++ === 0) await apply("shared", [c, a, b]);
    await route.continue();
  });
  await fill({ Above: "1" });
  await save();
  assert.deepEqual((await stored("shared"))?.rules, [c, a, { ...b, above: 1 }]);

  await visit(page, server, "alerts", { id: "shared", rule: "B" });
  await apply("shared", [a, { ...b, above: 2 }]);
  await fill({ Above: "3" });
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("has been changed or deleted since you opened it").waitFor();
  assert.equal((await stored("shared"))?.rules[1].above, 2);
  await press(page, "Discard my changes and load the current rule");
  assert.equal(await field("Above").inputValue(), "2");
  await press(page, "Delete rule");
  await confirm("Delete");
  assert.deepEqual((await stored("shared"))?.rules, [a]);
  await page.locator(".group", { hasText: "shared" }).getByRole("button", { name: "Delete group" }).click();
  await confirm("Delete");
  assert.equal(await stored("shared"), undefined);
});

test("a pasted file is tested and applied, and its rules show errors and warnings", async () => {
  await visit(page, server, "alerts");
  await press(page, "Paste a rule file");
  await fill({ "Rule file": "groups:\n- name: pasted\n  rulez: []" });
  await page.getByRole("button", { name: "Apply" }).click();
  assert.match(await page.getByRole("alert").innerText(), /rulez/);
  await fill({
    "Rule file": `groups:
- name: pasted
  interval: 1s
  rules:
  - {alert: Undelivered, expr: vector(1), notify: broken}
  - {alert: Waiting, expr: vector(1), for: 30d}
  - {alert: Failing, sql: SELECT CAST(service_name AS INT) AS value FROM events, window: 1h}
  - {record: one, expr: vector(1)}`,
  });
  await press(page, "Test");
  assert.deepEqual(await texts(".past h2"), [
    "Undelivered would have fired 1 time in the past week",
    "Waiting would not have fired in the past week",
    "Failing could not be tested to the end",
  ]);
  assert.equal(await stored("pasted"), undefined);
  await press(page, "Apply");
  await press(page, "Show the rules");
  await row("group", "Undelivered").getByText("the destination broken fails").waitFor();
  await row("group", "Failing").getByText(/cast/i).last().and(page.locator(".alert")).waitFor();
  await row("active", "Waiting").getByText("pending").waitFor();
  await page.getByText("1 rule cannot be evaluated").waitFor();
});

test("hostile text in rules, alerts and forged transitions stays text", async () => {
  async function assertShownAsText() {
    assert((await page.locator("main").textContent())?.includes(TEXT), page.url());
    assert.equal(await page.locator("#injected, a[href^=javascript]").count(), 0);
  }
  const forged = { event_type: "log", event_name: "watershed.alert" };
  await server.send([
    ...logs("hostile", 1, { service_name: TEXT }),
    { ...forged, attributes: { group: TEXT, rule: TEXT, state: "constructor" }, data: { link: "javascript:alert(1)" } },
    { ...forged, attributes: { rule: [1] }, labels: { a: { b: 1 } }, data: { value: TEXT, link: 5 } },
    forged,
  ]);
  const rule = {
    alert: TEXT,
    search: "event_name:hostile-0",
    by: ["service_name"],
    annotations: { note: `${TEXT}\n` },
  };
  await apply(TEXT, [rule]);
  await visit(page, server, "alerts", { q: "injected" });
  await row("active", TEXT).getByRole("button", { name: "Silence" }).click();
  await confirm("Silence");
  await row("active", "silenced").waitFor();
  await assertShownAsText();
  await row("active", TEXT).getByRole("link", { name: "Events" }).click();
  await page.getByRole("heading", { name: "1 event" }).waitFor();
  await page.goBack();
  await press(page, "Edit");
  await assertShownAsText();
  await save();
  assert.deepEqual((await stored(TEXT))?.rules, [rule]);
  await row("group", TEXT).getByRole("link", { name: "History" }).click();
  await page.getByText("constructor").waitFor();
  await press(page, "All rules");
  await assertShownAsText();
  await visit(page, server, "alerts", { id: TEXT, rule: TEXT });
  await press(page, "Delete rule");
  await confirm("Delete");
  assert.equal(await stored(TEXT), undefined);
});

test("an alert that has lost its data is in the navigation and on Overview until it is dismissed", async () => {
  const rule = { alert: "Dead", measure: "error_rate", search: "service:dead", window: "3s", above: "5%" };
  await apply("dead", [rule]);
  const timestamp = new Date(Date.now() + 5000).toISOString();
  const ids = { trace_id: "d".repeat(32), span_id: "d".repeat(16) };
  await server.send([
    { event_type: "trace", event_name: "GET /", service_name: "dead", http_status: 500, timestamp, ...ids },
  ]);
  await visit(page, server, "alerts");
  const alert = row("active", "Dead");
  await alert.getByText(/^No data since .*The last value was 100%, above 5%$/).waitFor();
  await visit(page, server, "overview");
  assert.match(await page.locator(".firing tr", { hasText: "Dead" }).innerText(), /^no data\s+Dead\s+No data since/);
  await page.locator("#views a[data-firing]", { hasText: "Alerts" }).waitFor();
  await visit(page, server, "alerts");
  await alert.getByRole("button", { name: "Dismiss" }).click();
  await confirm("Dismiss");
  await alert.waitFor({ state: "detached" });
});
