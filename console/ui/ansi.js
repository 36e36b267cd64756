/** @file Terminal colour codes in log messages. */

import { h } from "../lib/dom.js";
import { COLOR_CODE } from "../lib/format.js";

/** Black and white are left to the theme, as one of them is unreadable in each. */
const COLORS = ["", "#d33", "#2a4", "#b80", "#37e", "#b4c", "#19a", ""];

/**
 * Shows bold and the 16 basic colours, and drops all other codes.
 * @param {string} text @returns {Node}
 */
export function colored(text) {
  const parts = text.split(COLOR_CODE);
  const result = document.createDocumentFragment();
  let color = "";
  let weight = "";
  for (let at = 0; at < parts.length; at += 3) {
    const style = { color: color && `color-mix(in srgb, ${color} 70%, currentcolor)`, "font-weight": weight };
    if (parts[at]) result.append(color || weight ? h("span", { style }, parts[at]) : parts[at]);
    const codes = parts[at + 2] === "m" ? parts[at + 1].split(";").map(Number) : [];
    while (codes.length) {
      const code = codes.shift() ?? 0;
      if (code === 0 || code === 22 || code === 1) weight = code === 1 ? "600" : "";
      if (code === 0 || code === 38 || code === 39) color = "";
      if (code === 38 || code === 48) codes.splice(0, codes[0] === 5 ? 2 : 4);
      if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97)) color = COLORS[code % 10];
    }
  }
  return result;
}
