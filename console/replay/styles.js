/** @file Applies recorded changes to style sheets. A rule's index is a path when the rule is nested, as in `@media`. */

/** @import { Data } from "./page.js" */

/** The recorded pointer cannot trigger `:hover`, so a class replaces it. */
export const HOVER_CLASS = ":hover";

/** @param {string} css */
export const withHoverClass = (css) => css.replace(/(?<!\\|\((?:any-)?hover):hover\b/g, ".\\:hover");

/** @param {CSSStyleSheet} sheet @param {number[]} path */
const ruleAt = (sheet, path) => path.reduce((/** @type {any} */ parent, index) => parent.cssRules[index], sheet);

/** @param {CSSStyleSheet} sheet @param {Data} change */
export function changeRules(sheet, { adds = [], removes = [], replace, replaceSync }) {
  for (const { rule, index = 0 } of adds) {
    const path = [index].flat();
    const parent = ruleAt(sheet, path.slice(0, -1));
    const position = Math.min(path.at(-1), parent.cssRules.length);
    try {
      parent.insertRule(withHoverClass(rule), position);
    } catch {
      // Only the recording browser knows this rule. A placeholder keeps the indexes of later changes right.
      parent.insertRule(":not(*) {}", position);
    }
  }
  for (const { index } of removes) {
    const path = [index].flat();
    ruleAt(sheet, path.slice(0, -1)).deleteRule(path.at(-1));
  }
  const text = replace ?? replaceSync;
  if (text !== undefined) sheet.replaceSync(withHoverClass(text));
}

/** @param {CSSStyleSheet} sheet @param {Data} change */
export function changeDeclaration(sheet, { index, set, remove }) {
  const { style } = ruleAt(sheet, index);
  if (set) style.setProperty(set.property, set.value, set.priority);
  if (remove) style.removeProperty(remove.property);
}

/** @param {any} host a document or a shadow host @param {Data} change @param {Map<number, CSSStyleSheet>} sheets */
export function adoptSheets(host, { styles = [], styleIds }, sheets) {
  for (const { styleId, rules } of styles) {
    const sheet = new (host.ownerDocument ?? host).defaultView.CSSStyleSheet();
    changeRules(sheet, { adds: rules });
    sheets.set(styleId, sheet);
  }
  (host.shadowRoot ?? host).adoptedStyleSheets = styleIds.flatMap((/** @type {number} */ id) => sheets.get(id) ?? []);
}
