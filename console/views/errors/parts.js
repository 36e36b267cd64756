/** @file What the list of errors and the page of a group share. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { dateTime } from "../../lib/format.js";
import { bounds, currentRange, DAY } from "../../lib/time.js";
import { link, param } from "../../lib/url.js";
import { swatch } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

/** Requests a path for the search and the range in the URL. @param {string} path @param {AbortSignal} signal */
export const load = (path, signal, more = {}) =>
  json(`${path}?${new URLSearchParams({ q: param("q"), ...bounds(currentRange()), ...more })}`, { signal });

/** @type {Record<string, [string, string]>} */
const STATUSES = { regressed: ["bad", "Returned"], resolved: ["good", "Resolved"], ignored: ["muted", "Ignored"] };

/** @param {Row} group */
export function badge({ status, is_new }) {
  const [tone, label] = STATUSES[status] ?? (is_new ? ["warn", "New"] : []);
  return label && h("span", `badge ${tone}`, label);
}

/** @param {string} text RFC 3339 */
export function ago(text) {
  const time = Date.parse(text);
  const age = Date.now() - time;
  const [unit, ms] = age >= 2 * DAY ? ["d", DAY] : age >= 7_200_000 ? ["h", 3_600_000] : ["min", 60_000];
  return h("time", { title: dateTime(time) }, age < 60_000 ? "just now" : `${Math.floor(age / ms)} ${unit} ago`);
}

/** @param {Row} group */
export const title = (group) => [
  h(
    "a",
    { class: "clip", href: link("errors", { id: group.fingerprint, q: param("q") }) },
    h("b", {}, group.type ?? "Error"),
    " ",
    h("span", {}, group.message),
  ),
  h(
    "div",
    "row muted",
    badge(group),
    group.services.map((/** @type {string} */ name) => swatch(name)),
    group.culprit && h("span", "mono clip", group.culprit),
  ),
];
