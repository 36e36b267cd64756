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

/** The parameter that takes the environment. The test `docs_page_is_current` writes this from the routes. */
const PARAMETERS = {
  "/v1/histogram": "q",
  "/v1/services": "environment",
  "/v1/services/health": "environment",
  "/v1/services/map": "environment",
  "/v1/services/calls": "environment",
  "/v1/search/traces": "environment",
  "/v1/errors": "q",
  "/v1/errors/{fingerprint}": "q",
  "/v1/logs/patterns": "q",
  "/v1/outliers": "q",
  "/v1/web-vitals": "q",
  "/v1/persons": "q",
};

/** The same for the path of a report. Any other stays as it is. @param {string} path below `/v1/` */
export function pathInEnvironment(path) {
  if (!param("environment")) return path;
  const [name, text] = path.split("?");
  const query = new URLSearchParams(text);
  const matches = (/** @type {string} */ route) =>
    new RegExp(`^${route.replace(/{\w+}/g, "[^/]+")}$`).test(`/v1/${name}`);
  const [, parameter] = Object.entries(PARAMETERS).find(([route]) => matches(route)) ?? [];
  // A person is looked for in all environments.
  if (!parameter || query.has("who")) return path;
  query.set(parameter, parameter === "q" ? inEnvironment(query.get("q") ?? "") : param("environment"));
  return `${name}?${query}`;
}

/** SQL and PromQL run as they are written. @param {{ query: Record<string, any> }} panel */
export const isWritten = ({ query }) => Boolean(query.sql || query.promql);

/** @template {{ query: Record<string, any> }} Panel @param {Panel} panel @returns {Panel} */
export const panelInEnvironment = (panel) =>
  param("environment") && !isWritten(panel)
    ? { ...panel, query: { ...panel.query, search: inEnvironment(panel.query.search) } }
    : panel;
