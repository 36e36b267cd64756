/** @file The title of an error group, with its status. */
import { h } from "../../lib/dom.js";
import { link, param } from "../../lib/url.js";
import { swatch } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

/** @type {Record<string, [string, string]>} */
const STATUSES = { regressed: ["bad", "Returned"], resolved: ["good", "Resolved"], ignored: ["muted", "Ignored"] };

/** @param {Row} group */
export function badge({ status, is_new }) {
  const [tone, label] = STATUSES[status] ?? (is_new ? ["warn", "New"] : []);
  return label && h("span", `badge ${tone}`, label);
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
