/** @file Client of the Prometheus API. */
import { incomplete, request } from "./api.js";

/** @import { Range } from "./time.js" */
/** @typedef {Record<string, string>} Labels */
/** @typedef {{ data: any, warnings?: string[], infos?: string[] }} Response */

/** @param {string} path below `/api/v1/` @param {Range} range @param {Record<string, string | number>} values @param {AbortSignal} signal @returns {Promise<Response>} */
export async function prometheus(path, { from, to }, values, signal) {
  /** @type {[string, string | number][]} */
  const all = Object.entries({ start: from / 1000, end: to / 1000, ...values });
  const form = new URLSearchParams(all.filter(([, value]) => value !== "").map(([name, value]) => [name, `${value}`]));
  const url = `../prometheus/api/v1/${path}`;
  // A query may be too long for a URL.
  const sent = values.query ? request(url, { body: form, signal }) : request(`${url}?${form}`, { signal });
  return (await sent).json().catch(incomplete);
}

/** @param {string} label @param {string} selector empty for all series @param {Range} range @param {AbortSignal} signal @returns {Promise<string[]>} */
export async function labelValues(label, selector, range, signal, limit = 0) {
  /** @param {string} char */
  const code = (char) => (char === "_" ? "__" : `_${char.codePointAt(0)?.toString(16)}_`);
  const name =
    /^[a-z_]\w*$/i.test(label) && !label.startsWith("U__") ? label : `U__${label.replace(/^\d|[^a-zA-Z\d]/gu, code)}`;
  return (await prometheus(`label/${name}/values`, range, { "match[]": selector, limit: limit || "" }, signal)).data;
}
