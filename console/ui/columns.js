/** @file The columns that a reader has chosen for a list of events, and what such a list keeps of an event. */

import { fields } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { asText, flatten, parsePayload, SENT, SUMMARY_COLUMNS } from "../lib/event.js";
import { param, setParams, watch } from "../lib/url.js";
import { toggleButton } from "./controls.js";
import { readable } from "./message.js";
import { valueLabel } from "./names.js";
import { swatch } from "./parts.js";
import { titleOf } from "./title.js";

/** @import { Row } from "../lib/api.js" */

/** Columns that a line shows besides its text and the chosen ones. */
const KEPT =
  "_shard,_seq,timestamp,event_type,duration_ms,outcome,log_level,error_type,error_message,http_status,trace_id,actor_id".split(
    ",",
  );
const TEXT_CHARS_MAX = 2000;

export const chosenFields = () =>
  param("columns", "service_name")
    .split(",")
    .filter((name) => name && name !== "-");

/** @param {string[]} names */
export const chooseFields = (names) => setParams({ columns: names.filter(Boolean).join() || "-" });

/** The stored columns that `lineOf` needs, for a `SELECT`. */
export async function selectList() {
  const { columns } = await fields();
  const chosen = chosenFields().map((field) => {
    const [name, key] = field.split(".");
    const type = columns.find((column) => column.name === name)?.type;
    if (type && (!key || name === "log_message" || type === "json")) return name;
    throw new Error(`"${field}" is neither a stored column nor a path such as attributes.http.route.`);
  });
  return [...new Set([...SUMMARY_COLUMNS.split(","), ...KEPT, ...chosen]), `${SENT} AS _sent`].join(", ");
}

/** The clone frees a long text, which a slice would keep alive. @param {unknown} value */
const shortened = (value) =>
  typeof value === "string" && value.length > TEXT_CHARS_MAX ? structuredClone(value.slice(0, TEXT_CHARS_MAX)) : value;

/** The text of a column, or of a path in it. @param {Row} event @param {string} field */
export function fieldText(event, field) {
  const [name] = field.split(".");
  if (name === field) return asText(event[name]);
  return asText(flatten({ root: parsePayload(event[name] ?? "") }).get(`root${field.slice(name.length)}`));
}

/** Keeps only what a line shows. @param {Row} event @returns {Row} */
export function lineOf(event) {
  const { text, members } = readable(event.log_message || titleOf(event));
  return {
    ...Object.fromEntries(KEPT.map((name) => [name, shortened(event[name])])),
    _sent: event._sent,
    text: shortened(text),
    members: shortened(members),
    chosen: new Map(chosenFields().map((field) => [field, shortened(fieldText(event, field))])),
  };
}

/** @param {Row} line @param {string} field */
export function chosenValue(line, field) {
  const value = line.chosen.get(field);
  return field === "service_name" && value ? swatch(value) : valueLabel(field, value);
}

/** @param {HTMLElement} list gets the class `wraps` while long lines wrap @param {AbortSignal} signal */
export function columnControls(list, signal) {
  const input = h("input", {
    class: "mono",
    title: "Columns, or paths such as attributes.code.function",
    onchange: () => chooseFields(input.value.split(/[\s,]+/)),
  });
  watch(["columns", "wrap"], signal, () => {
    input.value = chosenFields().join(" ");
    list.classList.toggle("wraps", param("wrap") !== "");
  });
  return [h("label", "columns", "Columns", input), toggleButton("wrap", "Wrap", signal)];
}
