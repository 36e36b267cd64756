/** @file The template of a log pattern, as a link to its lines. */
import { h } from "../../lib/dom.js";
import { withoutColors } from "../../lib/format.js";
import { link, param } from "../../lib/url.js";

/** @param {import("../../lib/api.js").Row} pattern `within` replaces the search in the URL */
export function template({ template, search, example, is_new, within = param("q") }) {
  const parts = `${template}`.split("<*>").flatMap((text, at) => [at > 0 && h("var", {}, "*"), text]);
  const href = link("logs", {
    columns: param("columns"),
    wrap: param("wrap"),
    q: within ? `(${within}) ${search}` : search,
  });
  const absent = "Absent in the preceding range of the same length";
  return h(
    "div",
    "template",
    is_new && h("span", { class: "badge warn", title: absent }, "New"),
    h("a", { class: "mono", href, title: withoutColors(example) }, template ? parts : "(empty)"),
  );
}
