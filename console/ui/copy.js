/** @file A button that copies a text. */
import { button } from "./parts.js";

/** @param {string} label @param {() => string} text @param {import("../lib/dom.js").Attributes} attributes */
export function copyButton(label, text, attributes = {}) {
  // The clipboard API does not exist on plain HTTP.
  function copy() {
    const oncopy = (/** @type {ClipboardEvent} */ event) => {
      event.clipboardData?.setData("text/plain", text());
      event.preventDefault();
    };
    addEventListener("copy", oncopy);
    element.textContent = document.execCommand("copy") ? "Copied" : "Not copied";
    removeEventListener("copy", oncopy);
    setTimeout(() => element.replaceChildren(label), 1500);
  }
  const element = button(label, copy, { class: "small", ...attributes });
  return element;
}

/** One word of a command to copy. @param {string} text */
export const shellQuote = (text) => `'${text.replaceAll("'", "'\\''")}'`;
