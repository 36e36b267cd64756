/** @file What the list of errors and the page of a group share. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { dateTime } from "../../lib/format.js";
import { bounds, currentRange, DAY } from "../../lib/time.js";
import { param } from "../../lib/url.js";

/** Requests a path for the search and the range in the URL. @param {string} path @param {AbortSignal} signal */
export const load = (path, signal, more = {}) =>
  json(`${path}?${new URLSearchParams({ q: param("q"), ...bounds(currentRange()), ...more })}`, { signal });

/** @param {string} text RFC 3339 */
export function ago(text) {
  const time = Date.parse(text);
  const age = Date.now() - time;
  const [unit, ms] = age >= 2 * DAY ? ["d", DAY] : age >= 7_200_000 ? ["h", 3_600_000] : ["min", 60_000];
  return h("time", { title: dateTime(time) }, age < 60_000 ? "just now" : `${Math.floor(age / ms)} ${unit} ago`);
}
