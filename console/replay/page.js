/**
 * @file Rebuilds a recorded page from rrweb's snapshots and increments.
 *
 * A recording is untrusted. The frame's sandbox and content security policy stop scripts and requests; in addition,
 * scripts, event handlers and everything that navigates or connects are left out here.
 */
import { Source } from "./recording.js";
import { adoptSheets, changeDeclaration, changeRules, HOVER_CLASS, withHoverClass } from "./styles.js";

/** @typedef {Record<string, any>} Data a part of an rrweb event */

const NodeType = { document: 0, doctype: 1, element: 2, text: 3, cdata: 4, comment: 5 };
const SVG = "http://www.w3.org/2000/svg";
/** The recorder lowers the case of tag names, but SVG's are case-sensitive. */
const SVG_TAGS = new Map(
  `animateMotion animateTransform clipPath feBlend feColorMatrix feComponentTransfer feComposite
    feDisplacementMap feDropShadow feFlood feFuncA feFuncB feFuncG feFuncR feGaussianBlur feImage feMerge feMergeNode
    feMorphology feOffset feTile feTurbulence foreignObject linearGradient radialGradient textPath`
    .split(/\s+/)
    .map((tag) => [tag.toLowerCase(), tag]),
);
const DROPPED_ATTRIBUTES = /^(on.+|srcdoc|sandbox|http-equiv|autofocus|autoplay|ping|rr_.+|_cssText)$/i;
/** Separates the text nodes of a style element in `_cssText`. */
const CSS_SPLIT = "/* rr_split */";

export class RecordedPage {
  /** Addresses of images, fonts and style sheets that are not part of the recording. @type {Set<string>} */
  assets = new Set();
  /** Nodes by recorded id. They belong to the frame's realm, where `instanceof` cannot narrow them. @type {Map<number, any>} */
  #nodes = new Map();
  /** @type {Map<number, CSSStyleSheet>} */
  #sheets = new Map();
  /** Steps that need their element to be in the document. @type {(() => void)[]} */
  #afterInsert = [];
  /** @type {Element[]} */
  #hovered = [];
  /** Text nodes of style elements that have no recorded id. @type {WeakSet<Node>} */
  #placeholders = new WeakSet();
  #document;
  #window;

  /** @param {Document} frameDocument */
  constructor(frameDocument) {
    this.#document = frameDocument;
    this.#window = /** @type {typeof window} */ (frameDocument.defaultView);
  }

  /** @param {Data} snapshot */
  rebuild({ node, initialOffset }) {
    this.#nodes.clear();
    this.#sheets.clear();
    this.#fillDocument(this.#document, node);
    this.#finishInserts();
    this.#document.defaultView?.scrollTo({ ...initialOffset, behavior: "instant" });
  }

  /** Throws if the increment does not fit the page. @param {Data} data */
  apply(data) {
    const node = this.#nodes.get(data.id);
    const sheet = () => this.#sheets.get(data.styleId) ?? node.sheet;
    switch (data.source) {
      case Source.mutation:
        return this.#mutate(data);
      case Source.scroll:
        return (node?.defaultView ?? node)?.scrollTo({ left: data.x, top: data.y, behavior: "instant" });
      case Source.input:
        return node && node.type !== "file" && Object.assign(node, { checked: data.isChecked, value: data.text });
      case Source.styleRule:
        return changeRules(sheet(), data);
      case Source.styleDeclaration:
        return changeDeclaration(sheet(), data);
      case Source.adoptedStyles:
        return adoptSheets(node, data, this.#sheets);
    }
  }

  /** Marks the element under the recorded pointer and its ancestors. @param {number} id */
  hover(id) {
    if (
      this.#hovered[0] === this.#nodes.get(id) &&
      this.#hovered.every((element) => element.classList?.contains?.(HOVER_CLASS))
    )
      return;
    for (const element of this.#hovered.splice(0)) element.classList?.remove?.(HOVER_CLASS);
    // A form field named `parentElement` would otherwise make this loop endless.
    for (let node = this.#nodes.get(id); node; node = Reflect.get(Node.prototype, "parentElement", node)) {
      node.classList?.add?.(HOVER_CLASS);
      this.#hovered.push(node);
    }
  }

  /** @param {Document} target @param {Data} recorded */
  #fillDocument(target, recorded) {
    // Through the prototype, because a named element of the recorded page can shadow a method of its document.
    Document.prototype.replaceChildren.call(target);
    target.adoptedStyleSheets = [];
    this.#nodes.set(recorded.id, target);
    for (const child of recorded.childNodes) this.#insert(target, child, null);
  }

  /** @param {any} parent @param {Data} recorded @param {Node | null} next */
  #insert(parent, recorded, next) {
    if (recorded.type === NodeType.document) {
      this.#afterInsert.push(() => parent.contentDocument && this.#fillDocument(parent.contentDocument, recorded));
      return;
    }
    const container = recorded.isShadow ? (parent.shadowRoot ?? parent.attachShadow({ mode: "open" })) : parent;
    const node = this.#build(recorded);
    if (parent.localName === "noscript" && recorded.type === NodeType.text) node.data = "";
    if (parent.localName === "style" && recorded.type === NodeType.text) {
      // An added style element brings its rules as `_cssText`, and its first text node follows empty.
      if (this.#placeholders.has(parent.firstChild)) {
        node.data ||= parent.firstChild.data;
        parent.firstChild.remove();
      }
      node.data = withHoverClass(node.data);
    }
    Node.prototype.insertBefore.call(container, node, next?.parentNode === container ? next : null);
  }

  /** A known id is a node that moved; it keeps its children and its state. @param {Data} recorded */
  #build(recorded) {
    const known = this.#nodes.get(recorded.id);
    const node = known ?? this.#create(recorded);
    this.#nodes.set(recorded.id, node);
    if (recorded.type !== NodeType.element) {
      if (known) node.textContent = recorded.textContent;
      return node;
    }
    const { attributes = {}, childNodes = [] } = recorded;
    for (const name of known?.getAttributeNames() ?? []) if (!(name in attributes)) node.removeAttribute(name);
    if (recorded.isShadowHost && !node.shadowRoot) node.attachShadow({ mode: "open" });
    for (const child of childNodes) this.#insert(node, child, null);
    for (const [name, value] of Object.entries(attributes)) this.#setAttribute(node, name, value);
    // Keeps the viewer's own data out of recorded forms.
    if (node.localName === "input" || node.localName === "textarea") node.autocomplete = "off";
    return node;
  }

  /** @param {Data} recorded @returns {Node} */
  #create({ type, tagName, isSVG, attributes, textContent, name, publicId, systemId }) {
    if (type === NodeType.doctype)
      return document.implementation.createDocumentType(name || "html", publicId, systemId);
    if (type === NodeType.comment) return new Comment(textContent);
    if (type !== NodeType.element) return new Text(textContent);
    let tag = tagName.toLowerCase();
    if (/(^|:)script$/.test(tag)) tag = "noscript";
    if (tag === "link" && attributes?._cssText) tag = "style";
    if (!isSVG && tag.includes("-")) this.#define(tag);
    const { createElement, createElementNS } = Document.prototype;
    return isSVG
      ? createElementNS.call(this.#document, SVG, SVG_TAGS.get(tag) ?? tag)
      : createElement.call(this.#document, tag);
  }

  /** Pages hide custom elements until they are `:defined`. The class is empty. @param {string} tag */
  #define(tag) {
    const { customElements, HTMLElement } = this.#window;
    try {
      if (!customElements.get(tag)) customElements.define(tag, class extends HTMLElement {});
    } catch {
      // A reserved name, such as `color-profile`, is no custom element.
    }
  }

  /** @param {any} element @param {string} name @param {any} value */
  #setAttribute(element, name, value) {
    const tag = element.localName;
    if (value === null || value === false) element.removeAttribute(name);
    else if (name === "_cssText") this.#setCss(element, value);
    else if (name === "style" && typeof value === "object") {
      for (const [property, change] of Object.entries(value))
        element.style.setProperty(property, ...[change || ""].flat());
    } else if (name === "value" && tag === "textarea") element.textContent = value;
    else if (name === "rr_width" || name === "rr_height") element.style.setProperty(name.slice(3), value);
    else if (name === "rr_scrollLeft" || name === "rr_scrollTop")
      this.#afterInsert.push(() => Object.assign(element, { [name.slice(3)]: value }));
    else if (name === "rr_open_mode" && value === "modal") {
      this.#afterInsert.push(() => {
        element.close();
        element.showModal();
      });
    } else if (name === "rr_dataURL" && tag === "img") {
      this.assets.delete(element.src);
      Object.assign(element, { src: value, srcset: "" });
    } else if (isHarmless(tag, name.toLowerCase(), `${value}`))
      this.#setPlainAttribute(element, name, value === true ? "" : `${value}`);
  }

  /** @param {Element} element @param {string} name @param {string} value */
  #setPlainAttribute(element, name, value) {
    if (name === "xlink:href") element.setAttributeNS("http://www.w3.org/1999/xlink", name, value);
    // Templates leave names such as `@click`, which `setAttribute` refuses.
    else if (/^[a-z_:][\w:.-]*$/i.test(name)) element.setAttribute(name, value);
    if (name === "style") this.#findAssets(value);
    if (!["src", "href", "rel"].includes(name) || !element.matches("img, link[rel=stylesheet]")) return;
    const address = element.getAttribute("src") ?? element.getAttribute("href") ?? "";
    if (address.startsWith("http")) this.assets.add(address);
  }

  /** Keeps the text nodes, to which later mutations refer. @param {Element} style @param {string} css */
  #setCss(style, css) {
    const parts = withHoverClass(css).split(CSS_SPLIT);
    if (style.childNodes.length === 0) this.#placeholders.add(style.appendChild(new Text()));
    for (const text of style.childNodes) text.textContent = (text.nextSibling ? parts.shift() : parts.join("")) ?? "";
    this.#findAssets(css);
  }

  /** @param {string} css */
  #findAssets(css) {
    for (const [, address] of css.matchAll(/url\(["']?(https?:[^"')]+)/g)) this.assets.add(address);
  }

  /** @param {Data} mutation */
  #mutate({ removes = [], adds = [], texts = [], attributes = [] }) {
    for (const { id } of removes) this.#remove(id);
    const unplaced = this.#add(adds);
    for (const { id, value } of texts) if (this.#nodes.has(id)) this.#nodes.get(id).textContent = value;
    for (const { id, attributes: changes } of attributes) {
      if (changes._cssText && this.#nodes.get(id)?.localName === "link") {
        // A style sheet that finished loading after its link was recorded.
        const style = this.#create({ type: NodeType.element, tagName: "style" });
        this.#nodes.get(id).replaceWith(style);
        this.assets.delete(this.#nodes.get(id).href);
        this.#nodes.set(id, style);
      }
      const element = this.#nodes.get(id);
      if (changes.open === null && element?.localName === "dialog") element.close();
      for (const [name, value] of Object.entries(element ? changes : {})) this.#setAttribute(element, name, value);
    }
    this.#finishInserts();
    if (unplaced) throw new Error("a mutation refers to a node that is not in the recording");
  }

  /** @param {number} id */
  #remove(id) {
    const node = this.#nodes.get(id);
    node?.parentNode?.removeChild(node);
    this.#nodes.delete(id);
  }

  /** An addition waits for its parent and its next sibling, which may come later. Returns whether any still waits. @param {Data[]} adds */
  #add(adds) {
    const pending = new Set(adds.map(({ node }) => node.id));
    /** @type {Map<number, Data[]>} */
    const waiting = new Map();
    const queue = [...adds];
    for (const add of queue) {
      const { parentId, nextId, node } = add;
      const blocker =
        pending.has(parentId) || !this.#nodes.has(parentId) ? parentId : pending.has(nextId) ? nextId : undefined;
      if (blocker !== undefined) {
        if (!waiting.has(blocker)) waiting.set(blocker, []);
        waiting.get(blocker)?.push(add);
        continue;
      }
      this.#insert(this.#nodes.get(parentId), node, this.#nodes.get(nextId));
      pending.delete(node.id);
      for (const ready of waiting.get(node.id) ?? []) queue.push(ready);
      waiting.delete(node.id);
    }
    return waiting.size > 0;
  }

  #finishInserts() {
    while (this.#afterInsert.length > 0) for (const step of this.#afterInsert.splice(0)) step();
  }
}

/** @param {string} tag @param {string} name @param {string} value */
function isHarmless(tag, name, value) {
  if (DROPPED_ATTRIBUTES.test(name) || /^javascript:/i.test(value.slice(0, 200).replace(/[^!-~]/g, ""))) return false;
  // No policy stops `preconnect` and `dns-prefetch`.
  if (tag === "link" && name === "rel") return value === "stylesheet";
  return !(["iframe", "frame", "embed", "object"].includes(tag) && (name === "src" || name === "data"));
}
