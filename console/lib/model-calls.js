/** @file Reads calls to language models from events that follow OpenTelemetry's GenAI conventions. */
import { asText, parsePayload } from "./event.js";

/** @import { Row } from "./api.js" */
/** @typedef {{ label?: string, text: string, isCode?: boolean }} Part */
/** @typedef {{ role: string, parts: Part[], finish?: string }} Message */
/** @typedef {ReturnType<typeof callOf>} Call */

/** The events of the conventions up to version 1.36: one for each message. */
const MESSAGE_EVENT = /^gen_ai\.(?:(system|user|assistant|tool)\.message|choice)$/;

/** Structured values are JSON text where an SDK has no others. @param {unknown} value @returns {any} */
const parsed = (value) => (typeof value === "string" ? parsePayload(value) : value);

/** @param {unknown} value @returns {any[]} */
const listOf = (value) => [value].flat().filter((one) => one !== undefined && one !== null && one !== "");

/** @param {unknown[]} words */
const phrase = (...words) => listOf(words).map(asText).join(" ");

/** @param {any} part of a message, or a tool call of the older events @returns {Part} */
function partOf(part) {
  if (typeof part !== "object") return { text: asText(part) };
  const { type, id, content = part.text } = part;
  if (type === "text") return { text: asText(content) };
  if (type === "reasoning") return { label: "Reasoning", text: asText(content) };
  if (type === "tool_call" || part.function) {
    const call = part.function ?? part;
    return { label: phrase("Calls", call.name, id && `(${asText(id)})`), text: asText(call.arguments), isCode: true };
  }
  if (type === "tool_call_response")
    return {
      label: phrase("Result", id && `(${asText(id)})`),
      text: asText(part.response ?? part.result),
      isCode: true,
    };
  if (type === "blob") return { label: phrase("Attachment", part.mime_type ?? part.modality), text: "" };
  return { label: asText(type), text: asText(part.uri ?? part), isCode: true };
}

/** Text that was cut, and so is no JSON, becomes one part. @param {any} message @param {string} role if it names none @returns {Message} */
function messageOf(message, role) {
  const parts = typeof message === "object" ? listOf(message.parts ?? message.content) : [message];
  return {
    role: asText(message.role ?? role),
    parts: [...parts, ...listOf(message.tool_calls)].map(partOf),
    finish: asText(message.finish_reason ?? ""),
  };
}

/** @param {{ name: string, body: any }} event @returns {Message} */
function olderMessage({ name, body }) {
  const role = MESSAGE_EVENT.exec(name)?.[1];
  if (role === "tool" && body.id)
    return messageOf({ parts: { type: "tool_call_response", id: body.id, response: body.content } }, role);
  if (role) return messageOf(body, role);
  return { ...messageOf(parsed(body.message) ?? body, "assistant"), finish: asText(body.finish_reason ?? "") };
}

/** @param {Row[]} events a span and its log records, by time */
function callOf(events) {
  const span = events.find(({ event_type }) => event_type === "trace");
  const records = [
    ...listOf(parsed(span?.data)?.events).map(({ name, attributes }) => ({
      name: asText(name),
      attributes,
      body: parsed(attributes?.["gen_ai.event.content"]) ?? attributes ?? {},
    })),
    ...events.map((event) => ({
      name: event.event_name,
      attributes: parsed(event.attributes),
      body: parsed(event.data)?.body ?? parsed(event.log_message) ?? {},
    })),
  ];
  /** @param {...string} names */
  const value = (...names) =>
    names
      .flatMap((name) => records.map(({ attributes }) => attributes?.[`gen_ai.${name}`]))
      .find((one) => one !== undefined && one !== null);
  const older = records.filter(({ name }) => MESSAGE_EVENT.test(name));
  /** @param {string} name @param {boolean} isOutput */
  function messages(name, isOutput) {
    const own = listOf(parsed(value(name))).map((message) => messageOf(message, isOutput ? "assistant" : "input"));
    return own.length > 0 ? own : older.filter((one) => (one.name === "gen_ai.choice") === isOutput).map(olderMessage);
  }
  const parts = listOf(parsed(value("system_instructions")));
  const output = messages("output.messages", true);
  return {
    span,
    model: asText(value("response.model", "request.model")),
    tokensIn: Number.parseFloat(asText(value("usage.input_tokens", "usage.prompt_tokens"))),
    tokensOut: Number.parseFloat(asText(value("usage.output_tokens", "usage.completion_tokens"))),
    finish: listOf(parsed(value("response.finish_reasons")) ?? output.map(({ finish }) => finish))
      .map(asText)
      .join(", "),
    messages: [
      ...(parts.length > 0 ? [messageOf({ parts }, "system")] : []),
      ...messages("input.messages", false),
      ...output,
    ],
  };
}

/** One call for each span that names a model or has messages. @param {Row[]} events by time */
export const callsOf = (events) =>
  [...new Set(events.map(({ span_id }) => span_id))]
    .map((id) => callOf(events.filter(({ span_id }) => span_id === id)))
    .filter(({ model, messages }) => model || messages.length > 0);
