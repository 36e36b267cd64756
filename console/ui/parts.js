/** @file Small elements without state. */
import { h } from "../lib/dom.js";
import { colorOf } from "../lib/format.js";

/** @import { Attributes, Child } from "../lib/dom.js" */

/** @param {Child | Child[]} label @param {(event: MouseEvent) => void} onclick @param {Attributes} attributes */
export const button = (label, onclick, attributes = {}) =>
  h("button", { type: "button", onclick, ...attributes }, label);

/** Escape activates it. @param {() => void} close */
export const closeButton = (close) => button("Close", close, { class: "small", "data-close": true });

/** @param {string} label @param {string} href */
export const linkButton = (label, href) => h("a", { class: "button small", href }, label);

/** @param {string} title @param {...(Child | Child[])} controls */
export const toolbar = (title, ...controls) => h("header", "row", h("h1", {}, title), ...controls);

/** @param {Child} title @param {...(Child | Child[])} controls */
export const heading = (title, ...controls) => h("header", "row", h("h2", "", title), h("span", "grow"), ...controls);

/** @param {...(Child | Child[])} content */
export const card = (...content) => h("section", "card", ...content);

/** @param {string} title @param {string} hint */
export const empty = (title, hint) => h("div", "empty", h("h2", {}, title), h("p", "muted", hint));

/** @param {...Child} text */
export const muted = (...text) => h("span", "muted", text);

/** A name with its colour. @param {string} name */
export const swatch = (name, color = colorOf(name)) =>
  h("span", { class: "dot clip", style: { "--color": color } }, name);

/** @param {Record<string, Child>} values */
export const stats = (values) =>
  h(
    "dl",
    "stats",
    Object.entries(values).map(([name, value]) => h("div", {}, h("dt", "muted", name), h("dd", {}, value))),
  );

/** @param {Record<string, string>} labels by value @param {string} current @param {Attributes} attributes */
export const select = (labels, current, attributes) =>
  h(
    "select",
    attributes,
    Object.entries(labels).map(([value, label]) => h("option", { value, selected: value === current }, label)),
  );

/** @param {string | undefined} level */
export const levelLabel = (level) => h("span", { class: "level", "data-level": level }, level);
