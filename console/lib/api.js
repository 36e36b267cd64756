/** @file Client of the HTTP API. Sends the tenant and the API key, and prompts for a key when the server requires one. */
import { pathInEnvironment } from "./environment.js";
import { inTab, onDevice } from "./storage.js";
import { param } from "./url.js";
import { DeadlineError, resumable } from "./work.js";

/** @typedef {Record<string, any>} Row a result row; null columns are absent */
/** @typedef {{ name: string, type: string, description: string }} Column */
/** @typedef {{ field: string, values: { value: string, count: number }[], total: number, max_error: number }} Facet */
/**
 * A request with a signal only reads. It can be stopped and continued, unless it `isPlain`. One that
 * `isBackground` never asks for a key.
 * @typedef {{ body?: object, signal?: AbortSignal, headers?: Record<string, string>, isPlain?: boolean, isBackground?: boolean }} Options
 */
/** @import { Job } from "./work.js" */

const DEADLINE_EXCEEDED = 4;
const PERMISSION_DENIED = 7;
const UNAUTHENTICATED = 16;
const REASON = "x-watershed-reason";

export class ApiError extends Error {
  /** @param {string} message @param {number} status 0 when there was no response */
  constructor(message, status, code = 0, reason = "") {
    super(message);
    this.status = status;
    /** The server's name for the cause, such as `scope` or `too_large`. */
    this.reason = reason;
    /** Whether the key is valid, but lacks a right. */
    this.isDenied = code === PERMISSION_DENIED;
  }
}

/** Consoles under different paths of one host may belong to different clusters. */
const rememberedName = () => `key ${new URL(".", location.href).pathname}`;

export const isKeyRemembered = () => onDevice.get(rememberedName()) !== null;

/** The key of this tab, or an empty text. A new tab starts with the remembered one. */
export function apiKey() {
  const key = inTab.get("key") || (onDevice.get(rememberedName()) ?? "");
  inTab.set("key", key);
  return key;
}

/** Returns whether the key outlasts a reload. @param {string} key empty to sign out @param {boolean} remembers */
export function setApiKey(key, remembers) {
  onDevice.set(rememberedName(), key && remembers ? key : null);
  return inTab.set("key", key);
}

/** @param {string} path below `/v1/` @param {Options} options @returns {Promise<Response>} */
export function request(path, options = {}) {
  if (!options.signal || options.isPlain) return send(path, options);
  return resumable(options.signal, (signal, job) => send(path, { ...options, signal }, job));
}

/** @param {string} path @param {Options} options @param {Job} [job] @returns {Promise<Response>} */
async function send(path, options, job) {
  const { body, signal } = options;
  const key = apiKey();
  const headers = new Headers(options.headers);
  const isRaw = body instanceof URLSearchParams || body instanceof Blob;
  if (body && !isRaw) headers.set("content-type", "application/json");
  // `Authorization` may carry the password of a proxy, which the browser would forget after a 401.
  if (key) headers.set("x-api-key", key);
  headers.set("x-no-challenge", "1");
  // The list of tenants must also lead away from one that the key may not read.
  if (param("tenant") && path !== "tenants") headers.set("x-scope-orgid", param("tenant"));
  if (job) headers.set("prefer", job.isLong ? "progress, long" : "progress");
  const init = { method: body ? "POST" : "GET", body: isRaw ? body : JSON.stringify(body), headers, signal };
  let response = await fetch(`../v1/${pathInEnvironment(path)}`, init).catch(() => {
    throw new ApiError("The server cannot be reached.", 0);
  });
  if (job && response.headers.get("content-type") === "application/x-watershed-progress")
    response = await afterProgress(response, job).catch(incomplete);
  if (response.ok) return response;
  const failure = await response.json().catch(() => ({}));
  const { code, error, message = error ?? `HTTP status ${response.status}` } = failure;
  if (job && (code === DEADLINE_EXCEEDED || failure.errorType === "timeout")) throw new DeadlineError(message);
  if (!options.isBackground && (code === UNAUTHENTICATED || (error && response.status === 401))) {
    const { promptForKey } = await import("../ui/dialogs.js");
    if (key !== apiKey() || (await promptForKey(key ? message : ""))) return send(path, options, job);
  }
  throw new ApiError(message, response.status, code, response.headers.get(REASON) ?? "");
}

/** Reads the lines that a slow response begins with, and returns the rest. @param {Response} slow @param {Job} job */
async function afterProgress(slow, job) {
  const reader = /** @type {ReadableStream<Uint8Array>} */ (slow.body).getReader();
  for (let line = ""; ;) {
    const chunk = (await reader.read()).value ?? incomplete();
    for (const [at, byte] of chunk.entries()) {
      line += String.fromCharCode(byte);
      if (!line.endsWith("\n")) continue;
      const { status, reason = "", ...events } = JSON.parse(line);
      if (status) {
        const rest = new ReadableStream({
          start: (out) => out.enqueue(chunk.subarray(at + 1)),
          pull: (out) => reader.read().then(({ value }) => (value ? out.enqueue(value) : out.close())),
          cancel: () => reader.cancel(),
        });
        return new Response(rest, { status, headers: { [REASON]: reason } });
      }
      [job.events, line] = [events, ""];
    }
  }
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

/** The number of `events` by the `time_ms` of their bucket and a `key`. @param {Record<string, string>} query @param {AbortSignal} signal @returns {Promise<Row[]>} */
export const histogram = (query, signal) => json(`histogram?${new URLSearchParams(query)}`, { signal });

/** @type {{ columns: Column[], functions: string[] }} */
let schema;

export async function fields() {
  schema ??= await json("fields");
  return schema;
}

export { quote } from "./conditions.js";
