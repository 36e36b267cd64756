/** @file The offer to add the first rules. */

import { json } from "../../lib/api.js";
import { errorBox, h } from "../../lib/dom.js";
import { submit } from "../../lib/url.js";
import { button, heading } from "../../ui/parts.js";

export const FIRST_GROUP = "first-rules";

/** The button never replaces a group of the same name. @param {string} title */
export function firstRules(title) {
  const add = button("Add the first rules", apply, { class: "primary" });
  const text = h(
    "p",
    "pad muted",
    "They report failing, slow and silent services, new errors, and lost database changes.",
  );
  async function apply() {
    add.toggleAttribute("disabled", true);
    try {
      const file = await fetch(new URL("../../first-rules.yml", import.meta.url));
      await json("rules?version=0", { body: await file.blob() });
      submit();
    } catch (error) {
      add.toggleAttribute("disabled", false);
      text.replaceChildren(errorBox(error));
    }
  }
  return [heading(title, add), text];
}
