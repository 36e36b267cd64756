/** @file The variables of a dashboard. `var-NAME=VALUE` in the URL chooses a value, and `all=NAME` every value. */
import { facets, quote } from "../../lib/api.js";
import { term } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { labelValues } from "../../lib/prometheus.js";
import { filters, parse, searchSql } from "../../lib/search.js";
import { bounds, currentRange, rangeKey } from "../../lib/time.js";
import { param, params, refreshes, setParams } from "../../lib/url.js";
import { muted } from "../../ui/parts.js";
import { listOf, withoutEmpty } from "./model.js";

/** @import { Panel, Variable } from "./model.js" */
/** @typedef {Record<string, string>} Values an empty one matches everything */

const OFFERED_MAX = 500;
const TOO_MANY = `Only ${OFFERED_MAX} values are offered. Choose a shorter time range.`;
const PREFIX = "var-";

/** @param {Variable} variable */
const chosen = ({ name, default: fallback }) => (params("all").includes(name) ? "" : param(PREFIX + name, fallback));

/** @param {Variable[]} variables @returns {Values} */
export const currentValues = (variables) => Object.fromEntries(variables.map((one) => [one.name, chosen(one)]));

/** The variables that a link to a single panel has. @returns {Variable[]} */
export function variablesInUrl() {
  const keys = [...new URLSearchParams(location.search).keys()].filter((key) => key.startsWith(PREFIX));
  const names = new Set([...keys.map((key) => key.slice(PREFIX.length)), ...params("all")]);
  return [...names].sort().map((name) => ({ name }));
}

/** @param {Values} values */
export const valueParams = (values) => ({
  ...Object.fromEntries(Object.entries(values).map(([name, value]) => [PREFIX + name, value])),
  all: Object.keys(values).filter((name) => values[name] === ""),
});

/** A list if the variable names its values, and else a text field. `update` applies the URL. @param {Variable} variable @param {string} search for the events whose values are offered @param {AbortSignal} signal */
export function variableControl(variable, search, signal) {
  const { name, field, label, values = [] } = variable;
  const isList = field || label || values.length > 0;
  const control = isList ? h("select", { "aria-label": name }) : h("input", { placeholder: "All", size: 14 });
  const failure = h("span", "bad clip");
  control.onchange = () => {
    const others = params("all").filter((other) => other !== name);
    setParams({ [PREFIX + name]: control.value, all: control.value ? others : [...others, name] });
  };
  /** @type {{ key: string, found: string[], options: string, value?: string }} */
  const shown = { key: "", found: [], options: "" };
  function draw() {
    const value = chosen(variable);
    const offered = [...new Set(["", ...values, ...shown.found, value])];
    const isSame = JSON.stringify(offered) === shown.options;
    if (isList && !isSame) control.replaceChildren(...offered.map((one) => h("option", { value: one }, one || "All")));
    if (isList || value !== shown.value) control.value = value;
    Object.assign(shown, { options: JSON.stringify(offered), value });
  }
  /** @param {string} fallback the dashboard's range */
  async function update(fallback) {
    draw();
    const key = JSON.stringify([rangeKey(), fallback, refreshes]);
    if (key === shown.key || !(field || label)) return;
    shown.key = key;
    control.ariaBusy = "true";
    const found = await offers(variable, search, fallback, signal).catch((/** @type {Error} */ error) => error);
    if (key !== shown.key) return;
    failure.textContent = failure.title =
      found instanceof Error ? found.message : found.length >= OFFERED_MAX ? TOO_MANY : "";
    if (!(found instanceof Error)) shown.found = found.sort((a, b) => a.localeCompare(b));
    control.ariaBusy = "false";
    draw();
  }
  return { element: h("label", "variable", muted(name), control, failure), update };
}

/** @param {Variable} variable @param {string} search @param {string} fallback @param {AbortSignal} signal */
async function offers({ field, label = "" }, search, fallback, signal) {
  const range = currentRange(fallback);
  if (!field) return labelValues(label, "", range, signal, OFFERED_MAX);
  const found = await facets(
    { fields: [field], filters: [searchSql(search)], limit: OFFERED_MAX, ...bounds(range) },
    signal,
  );
  return found.facets[0].values.map(({ value }) => value);
}

const SQL_TOKEN = /--.*|\/\*[\s\S]*?\*\/|'[^']*'|"[^"]*"|\$(\w+)/g;
const PROMQL_TOKEN = /(=~|!~|!=|=)\s*(["'`])\$(\w+)\2|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`/g;

/**
 * A copy for a rule or another dashboard, where these variables do not exist. Their values become quoted constants.
 * @param {Panel} panel @param {Values} values @returns {Panel}
 */
export function withConstants(panel, values) {
  const { search, sql, promql } = panel.query;
  const has = (/** @type {string} */ name) => Object.hasOwn(values, name);
  const query = {
    ...panel.query,
    sql: sql?.replace(SQL_TOKEN, (text, name = "") =>
      !has(name) ? text : values[name] ? quote(values[name]) : "NULL",
    ),
    promql: listOf(promql).map((text) =>
      text.replace(PROMQL_TOKEN, (whole, operator, _quote, name = "") => {
        if (!has(name)) return whole;
        return values[name] ? `${operator[0] === "!" ? "!=" : "="}${JSON.stringify(values[name])}` : '=~".*"';
      }),
    ),
  };
  return { ...panel, query: { ...withoutEmpty(query), search: search && searchWith(search, values) } };
}

/** @param {string} search @param {Values} values */
function searchWith(search, values) {
  const outer = filters(search)?.map(({ start }) => start) ?? [];
  const replaced = parse(search).reduceRight((result, { text, start }) => {
    const [, head, name, tail] = /^(|.*[:(<>=-])\$(\w+)(\)*)$/s.exec(text) ?? [];
    if (!name || !Object.hasOwn(values, name)) return result;
    const constant = values[name] ? term("x", values[name]).slice(2) : "*";
    const own = !values[name] && outer.includes(start) ? "" : head + constant + tail;
    return result.slice(0, start) + own + result.slice(start + text.length);
  }, search);
  return replaced.trim();
}
