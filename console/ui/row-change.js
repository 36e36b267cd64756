/** @file The difference that a change made to a database row. A value that the database did not send is not a change. */
import { h, loadStyle } from "../lib/dom.js";

/** @import { Row } from "../lib/api.js" */
/** @typedef {Map<string, string>} Values JSON texts by column */
/** @typedef {{ name: string, before?: string, after?: string, state: "changed" | "unknown" | "same" }} Difference */

const VALUE_CHARS_MAX = 2000;
/** What Debezium sends for a large value that did not change: as text, in a list or a map, as base64, or as numbers. */
const PLACEHOLDER =
  /^([[{]|"\{\\)?"(__debezium_unavailable_value\\?"|X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==")|^\[95,95,100,101,98,101,122,105,117,109,95,/;

/** Numbers keep their digits: two decimals may differ beyond the precision of a double. @param {string | undefined} text @returns {Values} */
function parseValues(text) {
  const { rawJSON } = /** @type {{ rawJSON?: (source: string) => object }} */ (JSON);
  /** @type {(key: string, value: unknown, context?: { source: string }) => unknown} */
  const revive = (_, value, context) =>
    typeof value === "number" && context && rawJSON ? rawJSON(context.source) : value;
  if (!text || text === "null") return new Map();
  try {
    const row = JSON.parse(text, revive);
    const entries = Object.entries(text.trimStart().startsWith("{") ? row : { value: row });
    return new Map(entries.map(([name, value]) => [name, JSON.stringify(value)]));
  } catch {
    return new Map([["value", JSON.stringify(text)]]);
  }
}

/** Whether a change modifies a row that existed before. @param {Row} event */
const isUpdate = (event) =>
  ["UPDATE", "UPSERT"].includes(event.db_operation) || Boolean(event.db_before && event.db_after);

/**
 * Compares the columns of a change.
 * @param {Row} event @param {Values} earlier the row as earlier changes left it @returns {Difference[]}
 */
export function differences(event, earlier = new Map()) {
  const [old, now] = [event.db_before, event.db_after].map(parseValues);
  // A document is sent whole, so a field that it lacks was added or removed.
  const isWhole = event.db_system === "mongodb" && old.size > 0;
  const sent = (/** @type {string | undefined} */ value) => (value && PLACEHOLDER.test(value) ? undefined : value);
  const isInsert = !isUpdate(event) && now.size > 0;
  // An update of a row leaves out the large values that it has not changed.
  const keepsOthers = now.size === 0 || (isUpdate(event) && event.db_system !== "mongodb");
  const names = new Set([...now.keys(), ...old.keys(), ...(keepsOthers ? earlier.keys() : [])]);
  return [...names].map((name) => {
    const after = sent(now.get(name));
    const before = isInsert ? undefined : (sent(old.get(name)) ?? (isWhole ? undefined : earlier.get(name)));
    if (isWhole || !isUpdate(event)) return { name, before, after, state: before === after ? "same" : "changed" };
    if (after === undefined) return { name, before, after: before, state: "same" };
    return { name, before, after, state: before === undefined ? "unknown" : before === after ? "same" : "changed" };
  });
}

/** The columns that an update changed; `null` for other operations, and if old values were not sent. @param {Row} event */
export function changedColumns(event) {
  const columns = differences(event);
  if (!isUpdate(event) || columns.length === 0 || columns.some(({ state }) => state === "unknown")) return null;
  return columns.filter(({ state }) => state === "changed").map(({ name }) => name);
}

/** @param {string | undefined} json @param {"del" | "ins" | "span"} tag */
export function cellValue(json, tag = "span") {
  if (json === undefined) return h("span", "muted", "not sent");
  const text = json === "null" ? "NULL" : json.length > 2 && json[0] === '"' ? JSON.parse(json) : json;
  const rest = text.length - VALUE_CHARS_MAX;
  const omitted = rest > 0 && h("span", "muted", ` … ${rest} more characters`);
  return h(tag, json === "null" ? "mono null" : "mono", text.slice(0, VALUE_CHARS_MAX), omitted);
}

/** Shows a change, changed columns first. @param {Row} event @param {Values} [earlier] see `differences` @returns {HTMLElement} */
export function rowChange(event, earlier) {
  loadStyle("ui/row-change.css");
  const columns = differences(event, earlier);
  const { changed = [], unknown = [], same = [] } = Object.groupBy(columns, ({ state }) => state);
  const line = (/** @type {Difference} */ { name, before, after, state }) => {
    const values =
      state === "changed"
        ? [before && cellValue(before, "del"), before && after && " → ", after && cellValue(after, "ins")]
        : [cellValue(after), " ", state === "unknown" && h("small", "muted", "old value not sent")];
    return h("div", state, h("dt", {}, name), h("dd", {}, values));
  };
  const hasHidden = same.some(({ after }) => after === '"[redacted]"');
  const isInferred = unknown.length < differences(event).filter(({ state }) => state === "unknown").length;
  return h(
    "div",
    "row-change",
    h("dl", {}, [...changed, ...unknown].map(line)),
    same.length === columns.length &&
      isUpdate(event) &&
      h("p", "muted", hasHidden ? "No visible value changed." : "No value changed."),
    same.length > 0 && h("details", {}, h("summary", "muted", `${same.length} unchanged`), h("dl", {}, same.map(line))),
    isInferred && h("p", "muted", "Old values not sent: compared with the previous stored change."),
    unknown.length > 0 && !earlier && identityHint(event),
  );
}

/** Says how to make the database send old values, if that is known. @param {Row} event */
export function identityHint(event) {
  const table = [event.db_name, event.db_table].filter(Boolean).join(".");
  const statement = h("span", "mono", `ALTER TABLE ${table} REPLICA IDENTITY FULL`);
  return event.db_system === "postgresql" && h("p", "muted", "PostgreSQL sends old values after ", statement);
}
