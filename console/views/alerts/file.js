/** @file The page that tests and applies a pasted rule file. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { plural } from "../../lib/format.js";
import { link } from "../../lib/url.js";
import { button, toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { code } from "./fields.js";
import { periodTabs, testRules } from "./past.js";

const EXAMPLE = `groups:
  - name: shop
    rules:
      - alert: Errors
        search: level:>=error
        above: 10`;

/** @param {AbortSignal} signal */
export function filePage(signal) {
  const hint = "YAML or JSON, in the format of Prometheus. Each group replaces the stored one of the same name.";
  const field = code("Rule file", "", hint, { required: true, placeholder: EXAMPLE });
  const result = region("card past");
  let runs = 0;
  /** @param {(file: Blob, signal: AbortSignal) => Promise<Node | Node[]>} use */
  const run = (use) =>
    form.reportValidity() && result.load([runs++], (loading) => use(new Blob([field.read()]), loading));
  const form = h(
    "form",
    "card rule-form rule-file",
    field.element,
    h(
      "div",
      "row",
      button("Apply", () => run(apply), { class: "primary" }),
      button("Test", () => run(testRules)),
      h("a", { class: "button", href: link("alerts") }, "Cancel"),
    ),
  );
  return [toolbar("Rule file", h("span", "grow"), periodTabs(signal)), h("div", "rule-editor", form, result)];
}

/** @param {Blob} body */
async function apply(body) {
  /** @type {{ groups: string[], warnings: string[] }} */
  const { groups, warnings } = await json("rules", { body });
  return h(
    "div",
    { class: "stack applied", role: "status" },
    h("h2", {}, `Applied ${plural(groups.length, "group")}`),
    h("p", {}, groups.join(", ")),
    warnings.map((warning) => h("p", "alert warn", warning)),
    h("a", { href: link("alerts") }, "Show the rules"),
  );
}
