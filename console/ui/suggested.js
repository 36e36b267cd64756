/** @file A text field that suggests the names of fields, or the values of one. */
import { h } from "../lib/dom.js";
import { currentRange } from "../lib/time.js";
import { names, values } from "./search-completion.js";

let lists = 0;

/** Returns an element with the input. Names can be a list with commas. @param {HTMLInputElement} input @param {string} [field] */
export function suggested(input, field) {
  const list = h("datalist", { id: `suggested-${lists++}` });
  /** @type {Promise<import("./completion.js").Suggestion[]> | undefined} */
  let all;
  async function offer() {
    const range = currentRange("1d");
    // Suggestions are optional; the preview reports what is wrong.
    all ??= (field ? values(field, range) : names(range, true)).catch(() => []);
    const [before = ""] = field ? [] : (/^.*,\s*/.exec(input.value) ?? []);
    if (list.dataset.before === before) return;
    list.dataset.before = before;
    list.replaceChildren(...(await all).map(({ label }) => h("option", { value: before + label })));
  }
  input.setAttribute("list", list.id);
  for (const name of ["focus", "input"]) input.addEventListener(name, offer);
  return h("div", { style: { display: "grid" } }, input, list);
}
