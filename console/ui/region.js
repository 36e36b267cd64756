/** @file A part of a page that loads its content: shows progress and errors, and cancels outdated requests. */
import { errorBox, fill, place } from "../lib/dom.js";
import { refreshes } from "../lib/url.js";

/** @import { Child } from "../lib/dom.js" */
/** @typedef {(content: Child | Child[]) => void} Show shows what there is so far */

export class Region extends HTMLElement {
  #key = "";
  #loading = new AbortController();

  /**
   * Renders again if the inputs changed. The signal aborts when the content is replaced or removed.
   * @param {unknown[]} inputs @param {(signal: AbortSignal, show: Show) => Promise<Child | Child[]>} render
   */
  async load(inputs, render) {
    const key = JSON.stringify([refreshes, inputs]);
    if (key === this.#key) return;
    this.#key = key;
    this.#loading.abort();
    this.#loading = new AbortController();
    const { signal } = this.#loading;
    this.ariaBusy = "true";
    this.classList.remove("growing");
    /** @type {Show} */
    const show = (some) => {
      if (signal.aborted) return;
      place(this, [some].flat());
      this.classList.add("growing");
    };
    const content = await render(signal, show).catch(errorBox);
    if (signal.aborted) return;
    place(this, [content].flat());
    this.ariaBusy = "false";
  }

  disconnectedCallback() {
    this.#loading.abort();
    this.#key = "";
  }
}
customElements.define("ws-region", Region);

export const region = (className = "") => fill(new Region(), className);
