/** @file Updates elements in place, so that a refresh keeps the focus, the selection and what is unfolded. */
import { place } from "../../lib/dom.js";

/** @param {Node} node */
const keyOf = (node) => node.nodeName + (node instanceof HTMLElement ? (node.dataset.key ?? node.className) : "");

/**
 * Makes the children equal to new ones. Those with the same tag and `data-key`, or else class, are kept.
 * Of listeners, only the property `onclick` is taken over.
 * @param {Element} parent @param {import("../../lib/dom.js").Child[]} children
 */
export function patch(parent, children) {
  const known = Map.groupBy(parent.childNodes, keyOf);
  const updated = children.map((fresh) => {
    const old = fresh instanceof Node && known.get(keyOf(fresh))?.shift();
    if (!old) return fresh;
    if (old instanceof HTMLElement && fresh instanceof HTMLElement) {
      for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
        const value = fresh.getAttribute(name);
        if (name === "open" || value === old.getAttribute(name)) continue;
        if (value === null) old.removeAttribute(name);
        else old.setAttribute(name, value);
      }
      old.onclick = fresh.onclick;
      patch(old, [...fresh.childNodes]);
    } else if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return old;
  });
  place(parent, updated);
}
