/** @file The legend of a time chart. It assigns colours and knows which series are hidden, both by name. */
import { h, place } from "../../lib/dom.js";
import { count, PALETTE } from "../../lib/format.js";
import { button, swatch } from "../../ui/parts.js";

/** Further entries are behind a button, and can be filtered. */
const ENTRIES_MAX = 12;

export class Legend {
  element = h("div", { class: "row legend", role: "group", "aria-label": "Legend" });
  /** @type {Map<string, { slot: number, color: string, element: HTMLElement }>} */
  #entries = new Map();
  /** @type {Set<string>} */
  #hidden = new Set();
  #isExpanded = false;
  #filter = h("input", { "aria-label": "Filter series", placeholder: "Filter series", oninput: () => this.#change() });
  #reset = button("Show all", () => this.#change([]), { class: "action" });
  #more = button("", () => this.#list(!this.#isExpanded), { class: "action" });

  /** @param {() => void} onChange @param {(name?: string) => void} onPoint */
  constructor(onChange, onPoint) {
    this.onChange = onChange;
    this.onPoint = onPoint;
  }

  /** A name keeps its colour and its state while it is in the data. @param {import("./chart.js").Series[]} series */
  set(series) {
    const taken = new Set(series.map(({ name }) => this.#entries.get(name)?.slot));
    let free = 0;
    const entries = series.map(({ name, color }) => {
      const old = this.#entries.get(name);
      if (old && (color ?? old.color) === old.color) return /** @type {const} */ ([name, old]);
      while (taken.has(free)) free++;
      const slot = free++;
      // The golden angle keeps consecutive hues apart.
      color ??= PALETTE[slot] ?? `oklch(${0.62 + (slot % 3) * 0.07} 0.13 ${45 + ((slot * 137.5) % 300)})`;
      return /** @type {const} */ ([name, { slot, color, element: this.#entry(name, color) }]);
    });
    this.#entries = new Map(entries);
    this.#hidden = new Set([...this.#hidden].filter((name) => this.#entries.has(name)));
    if (this.#hidden.size === entries.length) this.#hidden.clear();
    if (entries.length <= ENTRIES_MAX) this.#filter.value = "";
    this.#list();
  }

  colorOf = (/** @type {string} */ name) => this.#entries.get(name)?.color ?? "";

  shows = (/** @type {string} */ name) => !this.#hidden.has(name) && this.#matches(name);

  #matches = (/** @type {string} */ name) => name.toLowerCase().includes(this.#filter.value.toLowerCase());

  /** @param {string} name @param {string} color */
  #entry(name, color) {
    /** @param {MouseEvent} click */
    const toggle = ({ shiftKey, altKey, detail }) => {
      const others = [...this.#entries.keys()].filter((other) => other !== name);
      const isAlone = others.every((other) => this.#hidden.has(other));
      if (shiftKey || altKey || detail === 2) this.#change(isAlone ? [] : others);
      else this.#change(this.#hidden.delete(name) ? this.#hidden : this.#hidden.add(name));
    };
    return button(swatch(name, color), toggle, {
      title: `${name}\nClick to hide, double-click or Shift-click to show alone`,
      onpointerenter: () => this.onPoint(name),
      onpointerleave: () => this.onPoint(),
    });
  }

  /** @param {Iterable<string>} hidden */
  #change(hidden = this.#hidden) {
    this.#hidden = new Set(hidden);
    this.#list();
    this.onChange();
  }

  #list(isExpanded = this.#isExpanded) {
    this.#isExpanded = isExpanded;
    const found = [...this.#entries].filter(([name]) => this.#matches(name));
    for (const [name, { element }] of found) element.ariaPressed = `${!this.#hidden.has(name)}`;
    this.#more.textContent = isExpanded ? "Fewer" : `${count(found.length - ENTRIES_MAX)} more`;
    place(this.element, [
      this.#entries.size > ENTRIES_MAX && this.#filter,
      ...found.slice(0, isExpanded ? Infinity : ENTRIES_MAX).map(([, { element }]) => element),
      found.length > ENTRIES_MAX && this.#more,
      this.#hidden.size > 0 && this.#entries.size > 3 && this.#reset,
    ]);
  }
}
