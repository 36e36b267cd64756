/** @file Suggestions below a text field. Arrows choose, Tab or Enter accepts, Escape closes. */
import { fill, h } from "../lib/dom.js";

/** @typedef {{ label: string, hint: string, insert: string }} Suggestion */
/** @typedef {{ start: number, suggestions: Suggestion[] }} Completion replaces the text from `start` to the caret */

const SHOWN_MAX = 10;

/** Returns the suggestions that contain the typed text, prefix matches first. @param {Suggestion[]} all @param {string} typed */
export function matching(all, typed) {
  const position = (/** @type {Suggestion} */ one) => one.label.toLowerCase().indexOf(typed.toLowerCase());
  return [...all.filter((one) => position(one) === 0), ...all.filter((one) => position(one) > 0)].slice(0, SHOWN_MAX);
}

/** @param {HTMLInputElement | HTMLTextAreaElement} field @param {(beforeCaret: string) => Promise<Completion>} suggest */
export function complete(field, suggest) {
  const menu = h("div", { id: "suggestions", role: "listbox", "aria-label": "Suggestions", hidden: true });
  /** @type {Completion} */
  const none = { start: 0, suggestions: [] };
  let current = none;
  let chosen = -1;
  let version = 0;

  /** @param {Completion} completion */
  function show(completion, index = -1) {
    version++;
    current = completion;
    chosen = index;
    menu.hidden = current.suggestions.length === 0;
    menu.replaceChildren(
      ...current.suggestions.map(({ label, hint }, at) =>
        h(
          "div",
          {
            id: `suggestion-${at}`,
            role: "option",
            "aria-selected": at === chosen,
            onmousedown: (event) => accept(event, at),
          },
          h("span", "mono clip", label),
          h("span", "muted clip grow number", hint),
        ),
      ),
    );
    field.setAttribute("aria-activedescendant", menu.children[chosen]?.id ?? "");
  }

  async function update() {
    const requested = ++version;
    // Completion is optional; running the search or statement reports what is wrong.
    const completion = await suggest(field.value.slice(0, field.selectionStart ?? 0)).catch(() => none);
    if (requested === version && document.activeElement === field) show(completion);
  }

  /** @param {Event} event @param {number} index */
  function accept(event, index) {
    event.preventDefault();
    const { insert } = current.suggestions[index];
    field.setRangeText(insert, current.start, field.selectionStart ?? 0, "end");
    show(none);
    if (insert.endsWith(":")) update();
  }

  /** @param {KeyboardEvent} event */
  function onkeydown(event) {
    const { length } = current.suggestions;
    if (length > 0 && (event.key === "ArrowDown" || event.key === "ArrowUp")) {
      event.preventDefault();
      show(current, (event.key === "ArrowDown" ? chosen + 1 : Math.max(chosen, 0) + length - 1) % length);
    } else if ((length > 0 && event.key === "Tab" && !event.shiftKey) || (chosen >= 0 && event.key === "Enter")) {
      accept(event, Math.max(chosen, 0));
    } else if (["Escape", "Enter", "ArrowLeft", "ArrowRight", "Home", "End"].includes(event.key)) {
      // A dialog around the field stays open.
      if (length > 0 && event.key === "Escape") event.preventDefault();
      show(none);
    }
  }

  fill(field, {
    "aria-autocomplete": "list",
    "aria-controls": menu.id,
    oninput: update,
    onkeydown,
    onblur: () => show(none),
    onclick: () => show(none),
  });
  field.after(menu);
  if (document.activeElement === field) update();
}
