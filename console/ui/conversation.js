/** @file Calls to language models as conversations. */
import { quote, sql } from "../lib/api.js";
import { h, loadStyle } from "../lib/dom.js";
import { exceptionOf, refOf } from "../lib/event.js";
import { count, duration } from "../lib/format.js";
import { callsOf } from "../lib/model-calls.js";
import { linkWith } from "../lib/url.js";
import { muted } from "./parts.js";

/** @import { Row } from "../lib/api.js" */
/** @import { Call, Part } from "../lib/model-calls.js" */

const EVENTS_MAX = 500;
const MESSAGES_MAX = 200;
const PARTS_MAX = 50;
const TEXT_CHARS_MAX = 20_000;

/** @param {string} trace */
const inTrace = (trace) =>
  `trace_id = ${quote(trace)} AND event_type IN ('trace', 'log') AND (attributes LIKE '%"gen_ai.%' OR event_name LIKE 'gen_ai.%')`;

/** @param {string} trace @param {AbortSignal} signal */
export const hasModelCalls = async (trace, signal) =>
  (await sql(`SELECT 1 FROM events WHERE ${inTrace(trace)} LIMIT 1`, signal).catch(() => [])).length > 0;

/** @param {string} where @param {AbortSignal} signal */
async function load(where, signal) {
  const statement = `SELECT _shard, _seq, timestamp, event_type, event_name, span_id, duration_ms, error_type,
    error_message, log_message, attributes, data FROM events WHERE ${where}
    ORDER BY timestamp, _shard, _seq LIMIT ${EVENTS_MAX}`;
  return (await Promise.all([sql(statement, signal), loadStyle("ui/conversation.css")]))[0];
}

/** @param {Row[]} events */
const cutNote = (events) =>
  events.length === EVENTS_MAX && h("p", "warn", `Only the first ${EVENTS_MAX} spans and messages are shown.`);

/** All calls of a trace, each with a link to its span. @param {string} trace @param {AbortSignal} signal */
export async function traceConversation(trace, signal) {
  const events = await load(inTrace(trace), signal);
  const calls = callsOf(events).map((call) => {
    const { span } = call;
    const title = span ? h("a", { href: linkWith({ event: refOf(span) }) }, span.event_name) : "Model call";
    const exception = span && exceptionOf(span);
    return conversation(call, [title, muted(` ${duration(span?.duration_ms) ?? ""}`)], exception);
  });
  return [...calls, calls.length === 0 && muted("This trace has no calls to a model."), cutNote(events)];
}

/** The call that an event is a part of, if any. @param {Row} event @param {AbortSignal} signal */
export async function eventConversation(event, signal) {
  const isPart = event.attributes?.includes('"gen_ai.') || event.event_name?.startsWith("gen_ai.");
  if (!isPart || !["trace", "log"].includes(event.event_type)) return [];
  const { trace_id, span_id } = event;
  const events =
    trace_id && span_id
      ? await load(`${inTrace(trace_id)} AND span_id = ${quote(span_id)}`, signal)
      : await loadStyle("ui/conversation.css").then(() => [event]);
  return [...callsOf(events).map((call) => conversation(call, ["Conversation"])), cutNote(events)];
}

/** @param {Call} call @param {import("../lib/dom.js").Child[]} title @param {string} [exception] */
function conversation({ model, tokensIn, tokensOut, finish, messages }, title, exception) {
  const facts = {
    Model: model,
    "Tokens in": tokensIn >= 0 && count(tokensIn),
    "Tokens out": tokensOut >= 0 && count(tokensOut),
    "Finish reason": finish,
  };
  return h(
    "section",
    "conversation",
    h("h3", {}, title),
    h(
      "dl",
      "row",
      Object.entries(facts).map(([name, value]) => value && h("div", {}, h("dt", "muted", name), h("dd", {}, value))),
    ),
    messages.length === 0 && muted("The instrumentation did not record the messages."),
    messages.length > MESSAGES_MAX && muted(`${count(messages.length - MESSAGES_MAX)} earlier messages are left out.`),
    messages
      .slice(-MESSAGES_MAX)
      .map(({ role, parts }) =>
        h(
          "div",
          { class: "message", "data-role": role },
          h("b", {}, role),
          parts.slice(0, PARTS_MAX).flatMap(part),
          parts.length > PARTS_MAX && muted(`${count(parts.length - PARTS_MAX)} more parts`),
          parts.length === 0 && muted("The content was not recorded."),
        ),
      ),
    exception && h("p", "alert bad", exception.slice(0, TEXT_CHARS_MAX)),
  );
}

/** @param {Part} part */
function part({ label, text, isCode }) {
  const omitted = text.length > TEXT_CHARS_MAX && muted(` … ${count(text.length - TEXT_CHARS_MAX)} more characters`);
  return [label && muted(label), text && h(isCode ? "pre" : "p", {}, text.slice(0, TEXT_CHARS_MAX), omitted)];
}
