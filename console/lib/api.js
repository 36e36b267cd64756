/** @file Client of the HTTP API. Sends the tenant and the API key, and prompts for a key when the server requires one. */
import { param } from "./url.js";

/** @typedef {Record<string, any>} Row a result row; null columns are absent */
/** @typedef {{ name: string, type: string, description: string }} Column */
/** @typedef {{ field: string, values: { value: string, count: number }[], total: number, max_error: number }} Facet */
/** @typedef {{ body?: object, signal?: AbortSignal, headers?: Record<string, string> }} Options */

export class ApiError extends Error {
  /** @param {string} message @param {number} status 0 when there was no response */
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

/** @param {string} path below `/v1/` @param {Options} options @returns {Promise<Response>} */
export async function request(path, options = {}) {
  const { body, signal } = options;
  const key = sessionStorage.getItem("key");
  const headers = new Headers(options.headers);
  if (body) headers.set("content-type", "application/json");
  if (key) headers.set("authorization", `Bearer ${key}`);
  if (param("tenant")) headers.set("x-scope-orgid", param("tenant"));
  const init = { method: body ? "POST" : "GET", body: JSON.stringify(body), headers, signal };
  const response = await fetch(`../v1/${path}`, init).catch(() => {
    throw new ApiError("The server cannot be reached.", 0);
  });
  if (response.ok) return response;
  const { message = `HTTP status ${response.status}` } = await response.json().catch(() => ({}));
  if (response.status === 401) {
    const { promptForKey } = await import("../ui/dialogs.js");
    if (key !== sessionStorage.getItem("key") || (await promptForKey(key ? message : "")))
      return request(path, options);
  }
  throw new ApiError(message, response.status);
}

/** The server aborts the body when a query fails after its first rows. @returns {never} */
export function incomplete() {
  throw new ApiError("The response is incomplete: the query failed or the connection broke.", 0);
}

/** @param {string} path @param {Options} [options] */
export const json = async (path, options) => (await request(path, options)).json().catch(incomplete);

/** @param {string} statement @param {AbortSignal} [signal] @returns {Promise<Row[]>} */
export const sql = (statement, signal) => json("sql", { body: { sql: statement }, signal });

/** @param {object} body @param {AbortSignal} [signal] @returns {Promise<{ total: number, facets: Facet[], histogram: Row[] }>} */
export const facets = (body, signal) => json("facets", { body, signal });

/** @type {{ columns: Column[], functions: string[] }} */
let schema;

export async function fields() {
  schema ??= await json("fields");
  return schema;
}

/** Returns a SQL string literal. @param {string} text */
export const quote = (text) => `'${text.replaceAll("'", "''")}'`;
