/** @file Calls to language models, in each form of OpenTelemetry's conventions: conversations and the dashboard. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, press, rows, startBrowser, visit } from "./support/browser.mjs";
import { tile } from "./support/dashboards.mjs";
import { startServer } from "./support/server.mjs";
import { attributes, CLIENT, nanos, SERVER, span, spanId, traceId } from "./support/spans.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const MARKUP = "<img id=injected src=x>";
const texts = (/** @type {string} */ selector) => page.locator(selector).allTextContents();
/** @param {string} within */
const messages = (within) =>
  page
    .locator(`${within} .message`)
    .evaluateAll((all) => all.map((message) => [...message.children].map((part) => part.textContent).join(" | ")));

/** @param {number} trace @param {string} ids @param {number} from @param {Record<string, unknown>} values below `gen_ai.` */
function call(trace, ids, from, values, more = {}) {
  const pairs = Object.entries(values).map(([key, value]) => [
    `gen_ai.${key}`,
    typeof value === "string" ? value : JSON.stringify(value),
  ]);
  return span(trace, "bot", ids, CLIENT, from, from + 50, {
    attributes: attributes(Object.fromEntries(pairs)),
    ...more,
  });
}

/** An event of the span `c`. @param {[string, object]} event @param {number} at */
const record = ([name, body], at) => ({
  eventName: `gen_ai.${name}`,
  traceId: traceId(1),
  spanId: spanId("c"),
  timeUnixNano: nanos(100 + at),
  body: { stringValue: JSON.stringify(body) },
});

await server.json("/v1/traces", {
  resourceSpans: [
    span(1, "bot", "a", SERVER, 0, 200),
    call(1, "b<a", 10, {
      "request.model": "large",
      "usage.input_tokens": 1200,
      "usage.output_tokens": 7,
      system_instructions: [{ type: "text", content: "Be brief." }],
      "input.messages": [
        { role: "user", parts: [{ type: "text", content: MARKUP }] },
        { role: "tool", parts: [{ type: "tool_call_response", id: "c0", response: { stock: 3 } }] },
      ],
      "output.messages": [
        {
          role: "assistant",
          parts: [{ type: "tool_call", id: "c1", name: "order", arguments: { tea: 1 } }],
          finish_reason: "tool_call",
        },
      ],
    }),
    call(1, "c<a", 100, { "request.model": "small", "usage.prompt_tokens": 30, "usage.completion_tokens": 20 }),
    call(2, "d", 0, { "request.model": "small", "input.messages": '[{"role":"us' }, { status: { code: 2 } }),
    call(2, "e<d", 1, { "output.messages": [null, 1, { role: {}, parts: [null, [], { type: "text" }] }] }),
    call(3, "f", 0, { "operation.name": "invoke_agent", "request.model": "large", "usage.input_tokens": 1200 }),
    span(4, "bot", "a", SERVER, 0, 200),
  ],
});
/** @type {[string, object][]} */
const older = [
  ["user.message", { content: "Any tea?" }],
  ["assistant.message", { tool_calls: [{ id: "c2", type: "function", function: { name: "stock", arguments: "{}" } }] }],
  ["tool.message", { id: "c2", content: "3" }],
  ["choice", { index: 0, finish_reason: "stop", message: { content: "Three." } }],
];
await server.json("/v1/logs", { resourceLogs: [{ scopeLogs: [{ logRecords: older.map(record) }] }] });

const FROM_ATTRIBUTES = [
  "system | Be brief.",
  `user | ${MARKUP}`,
  'tool | Result (c0) | {"stock":3}',
  'assistant | Calls order (c1) | {"tea":1}',
];
const FROM_EVENTS = [
  "user | Any tea?",
  "assistant | Calls stock (c2) | {}",
  "tool | Result (c2) | 3",
  "assistant | Three.",
];

test("a trace shows its calls as a conversation, from attributes and from log events", async () => {
  await visit(page, server, "trace", { id: traceId(1) });
  await press(page, "Conversation");
  assert.deepEqual(await messages(".calls"), [...FROM_ATTRIBUTES, ...FROM_EVENTS]);
  assert.deepEqual(await texts(".calls dd"), ["large", "1,200", "7", "tool_call", "small", "30", "20", "stop"]);
  assert.equal(await page.locator("#injected").count(), 0);
  await press(page, "op b");
  assert.deepEqual(await messages(".details"), FROM_ATTRIBUTES);
  await press(page, "Waterfall");
  await click(rows(page).filter({ hasText: "Three." }));
  assert.deepEqual(await messages(".details"), FROM_EVENTS);
});

test("messages that are cut or malformed are shown as text, and other traces have no conversation", async () => {
  await visit(page, server, "trace", { id: traceId(2), mode: "conversation" });
  assert.deepEqual(await messages(".calls"), ['input | [{"role":"us', "assistant | 1", "{} | []"]);
  await visit(page, server, "trace", { id: traceId(4), mode: "conversation" });
  assert.deepEqual(await texts("main .tabs button"), ["Waterfall", "Flame graph"]);
  assert(await rows(page).first().isVisible());
});

test("the dashboard adds up both names of tokens, and leaves out the spans of agents", async () => {
  await visit(page, server, "dashboards", { name: "models" });
  await tile(page, "By model").scrollIntoViewIfNeeded();
  await tile(page, "By model").locator("td").first().waitFor();
  const cells = await tile(page, "By model").locator("td").allTextContents();
  assert.deepEqual(cells, ["small", "2", "1", "30", "20", "large", "1", "0", "1200", "7"]);
  assert.equal(await page.locator("ws-chart").count(), 5);
});
