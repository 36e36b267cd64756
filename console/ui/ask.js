/** @file A dialog whose action may fail: it then stays open, with what was typed and the reason. */
import { errorBox, h } from "../lib/dom.js";
import { showForm } from "./dialogs.js";

/**
 * Resolves to whether the action was done.
 * @param {string} title @param {string} action @param {import("../lib/dom.js").Child[]} content @param {() => Promise<unknown>} act
 */
export function askUntilDone(title, action, content, act) {
  const failure = h("div", { hidden: true });
  const closed = showForm(title, action, [...content, failure]);
  const dialog = /** @type {HTMLDialogElement} */ (failure.closest("dialog"));
  dialog.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (dialog.ariaBusy === "true") return;
    dialog.ariaBusy = "true";
    try {
      await act();
      dialog.close("submit");
    } catch (error) {
      failure.hidden = false;
      failure.replaceChildren(errorBox(error));
    }
    dialog.ariaBusy = "false";
  });
  return closed;
}
