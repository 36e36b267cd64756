/** @file A panel in its frame: the title, the menu, and the result that it has. */
import { h, place, svg } from "../../lib/dom.js";
import { button } from "../../ui/parts.js";
import { sizeOf, titleOf } from "./model.js";
import { PanelView } from "./panel.js";
import { eventsLink } from "./series.js";

/** @import { Child } from "../../lib/dom.js" */
/** @import { Data, Panel } from "./model.js" */

/** @param {string} d */
const dots = (d) => svg("svg", { viewBox: "0 0 16 16", "aria-hidden": true }, svg("path", { d }));

export class Tile {
  /** @type {Data | undefined} */
  data;
  /** The inputs and the query that the content belongs to. */
  key = "";
  /** Moves the tile. */
  grip = h("button", { type: "button", class: "grip" }, dots("M6 4h0m4 0h0M6 8h0m4 0h0m-4 4h0m4 0h0"));
  /** Resizes the tile by the pointer. */
  corner = h("div", "corner");
  #title = h("h2", "clip");
  #range = h("span", "badge muted");
  #menu = h("div", { class: "tile-menu", popover: "auto" });

  /** @param {Panel} panel @param {import("./panel.js").Options} options @param {(tile: Tile) => Child[]} actions the entries of the menu */
  constructor(panel, options, actions) {
    this.panel = panel;
    this.view = new PanelView(options);
    this.opener = button(dots("M3 8h0m5 0h0m5 0h0"), () => this.#fillMenu(actions(this)), { class: "opener" });
    this.opener.popoverTargetElement = this.#menu;
    this.#menu.addEventListener("click", () => this.#menu.hidePopover(), { capture: true });
    this.header = h("header", {}, this.grip, this.#title, this.#range, h("span", "grow"), this.opener, this.#menu);
    this.element = h("section", "card board-tile", this.header, this.view.element, this.corner);
    this.set(panel);
  }

  /** @param {Panel} panel */
  set(panel) {
    this.panel = panel;
    const title = titleOf(panel);
    this.#title.textContent = this.#title.title = this.element.ariaLabel = title;
    this.#range.textContent = `Last ${panel.range}`;
    this.#range.hidden = !panel.range;
    this.opener.ariaLabel = `Actions of ${title}`;
    this.grip.ariaLabel = `Move or resize ${title}`;
    this.grip.title = "Drag to move. Arrow keys move, and resize with Shift.";
    for (const [name, size] of Object.entries(sizeOf(panel))) this.element.style.setProperty(`--${name}`, `${size}`);
    this.element.classList.toggle("compact", panel.display === "number" && sizeOf(panel).width <= 6);
  }

  /** @param {string} key @param {{ data?: Data, error?: string }} result */
  receive(key, { data, error }) {
    [this.key, this.data, this.element.ariaBusy] = [key, data, "false"];
    if (data) this.view.show(this.panel, data);
    else this.view.fail(error);
  }

  /** @param {Child[]} entries */
  #fillMenu(entries) {
    const href = this.data && eventsLink(this.data.events, this.data.from_ms, this.data.to_ms);
    place(this.#menu, [href && h("a", { class: "button", href }, "Show the events"), ...entries]);
    const { right, top, bottom } = this.opener.getBoundingClientRect();
    const side = bottom > innerHeight - 260 ? `auto X ${innerHeight - top}px auto` : `${bottom}px X auto auto`;
    this.#menu.style.inset = side.replace("X", `${Math.min(innerWidth - right, innerWidth - 180)}px`);
  }
}
