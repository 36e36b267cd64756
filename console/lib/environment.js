/** @file Limits requests to the environment in the URL. */
import { term } from "./conditions.js";
import { outerTerms, searchSql } from "./search.js";
import { param } from "./url.js";

/** The terms of the search stay apart, because different events of a session may meet them. @param {string} search */
export function inEnvironment(search = "") {
  if (!param("environment")) return search;
  const own = term("resource_ns", param("environment"));
  const needsBrackets = outerTerms(search).some(
    ({ text, field }) => text === "OR" || ["env", "resource_ns"].includes(field),
  );
  return `${own} ${needsBrackets ? `(${search})` : search}`.trim();
}

/** The same for a condition in SQL. @param {string} condition */
export const inEnvironmentSql = (condition) =>
  param("environment") ? `(${condition}) AND ${searchSql(inEnvironment())}` : condition;

/** The same for the path of a report. Any other stays as it is. @param {string} path below `/v1/` */
export function pathInEnvironment(path) {
  if (!param("environment")) return path;
  const [name, text] = path.split("?");
  const query = new URLSearchParams(text);
  if (/^(services(\/map|\/health)?|search\/traces)$/.test(name)) query.set("environment", param("environment"));
  else if (/^(errors(\/\w+)?|histogram|logs\/patterns|outliers|web-vitals|persons)$/.test(name) && !query.has("who"))
    query.set("q", inEnvironment(query.get("q") ?? ""));
  else return path;
  return `${name}?${query}`;
}

/** SQL and PromQL run as they are written. @param {{ query: Record<string, any> }} panel */
export const isWritten = ({ query }) => Boolean(query.sql || query.promql);

/** @template {{ query: Record<string, any> }} Panel @param {Panel} panel @returns {Panel} */
export const panelInEnvironment = (panel) =>
  param("environment") && !isWritten(panel)
    ? { ...panel, query: { ...panel.query, search: inEnvironment(panel.query.search) } }
    : panel;
