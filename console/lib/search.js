/** @file Edits the text of a search. The server decides what it means. */
import { quote, term } from "./conditions.js";

/** @typedef {{ text: string, start: number, negated: boolean, field: string, operator: string, value: string, quoted: boolean }} Term */

const TERM = /(?=\S)(-?)(?:([a-z_][^\s:"(]*|"(?:[^"\\]|\\.)*"):([<>]=?)?)?("(?:[^"\\]|\\.)*"?|\S*)/gs;
/** The computed columns that describe visitors, by type. */
const COMPUTED = Object.entries({
  text: ["person_id", "group_id", "referrer_host", "browser_name", "browser_version", "http_route"],
  json: ["person", "group"],
  boolean: ["is_crawler"],
}).flatMap(([type, names]) => names.map((name) => ({ name, type, description: "" })));

/** The computed columns, and the traits of persons. @param {string[]} paths into the payloads of stored events */
export const computedFields = (paths) => [
  ...COMPUTED.filter(({ type }) => type !== "json").map(({ name }) => name),
  ...paths.filter((path) => path.startsWith("traits.")).map((path) => path.replace("traits", "person")),
];

/** @param {string} field */
export const isComputed = (field) => COMPUTED.some(({ name }) => name === field.split(".")[0]);

/** @param {string} text */
const unquote = (text) =>
  text[0] === '"'
    ? text.replace(/\\(.)|"/gs, (_, char = "") => (char === "n" ? "\n" : char === "r" ? "\r" : char))
    : text;

/** @param {string} query @returns {Term[]} */
export const parse = (query) =>
  [...query.matchAll(TERM)].map((match) => {
    const [text, minus, field = "", operator = "", value] = match;
    return {
      text,
      start: match.index,
      negated: minus === "-",
      field: unquote(field),
      operator,
      value: unquote(value),
      quoted: value[0] === '"',
    };
  });

/** The terms outside brackets. @param {string} query */
export function outerTerms(query) {
  let depth = 0;
  return parse(query).filter(({ text }) => {
    const brackets = text.replace(/"(?:[^"\\]|\\.)*"/gs, "").match(/[()]/g) ?? [];
    for (const bracket of brackets) depth += bracket === "(" ? 1 : -1;
    return depth === 0 && brackets.length === 0;
  });
}

/** The same, or none if operators join them. @param {string} query */
export function filters(query) {
  const outer = outerTerms(query);
  return outer.some(({ text }) => ["AND", "OR", "NOT"].includes(text)) ? undefined : outer;
}

/** Adds a filter, or removes it if the query has it. @param {string} query @param {string} field @param {string} value */
export function toggle(query, field, value, negated = false) {
  const terms = filters(query);
  const existing = terms?.find((one) => one.field === field && one.value === value && !one.operator);
  const parts = existing
    ? [query.slice(0, existing.start), query.slice(existing.start + existing.text.length)]
    : [terms ? query : `(${query.trim()})`];
  if (existing?.negated !== negated) parts.push(term(field, value, negated));
  return parts
    .map((part) => part.trim())
    .filter(Boolean)
    .join(" ");
}

/** The search for events that match all of these. @param {...(string | undefined)} searches */
export function allOf(...searches) {
  const given = searches.flatMap((search) => search?.trim() || []);
  return given.map((search) => (given.length > 1 && /\s/.test(search) ? `(${search})` : search)).join(" AND ");
}

/** Returns the SQL condition of a search. @param {string} query */
export const searchSql = (query) => (query.trim() ? `search(${quote(query)})` : "true");

/** Searches that indexes answer at once, for some of the matches of one with free text. @param {string} query */
export function quickSearches(query) {
  const isText = (/** @type {Term} */ { field, negated, quoted, value }) =>
    !field && !negated && /[\p{L}\p{N}]/u.test(value) && (quoted || !/[*:]/.test(value));
  const texts = (filters(query) ?? []).filter(isText);
  const withField = (/** @type {string} */ search, /** @type {Term} */ { start }) =>
    `${search.slice(0, start)}word:${search.slice(start)}`;
  const trace = texts.find(({ value }) => /^[\da-f]{32}$/i.test(value));
  const ofTrace = trace ? [allOf(query, term("trace_id", trace.value.toLowerCase()))] : [];
  return texts.length > 0 ? [texts.reduceRight(withField, query), ...ofTrace] : [];
}
