/** @file The clicks and the console lines of a recording, in the form of rows of a timeline. */
import { parsePayload } from "../lib/event.js";
import { CLICK, EventType, Source } from "./recording.js";

/** @import { Row } from "../lib/api.js" */
/** @import { Data } from "./page.js" */
/** @import { ReplayEvent } from "./recording.js" */
/** @typedef {{ tag?: string, attributes: Data, text: string, parent?: Item, children: Item[] }} Item a recorded node */

const CONTROLS = ["a", "button", "input", "label", "select", "summary", "textarea"];
/** Elements whose text does not name them. */
const TEXTLESS = ["html", "body", "noscript", "script", "select", "style", "textarea"];
const LABEL_CHARS_MAX = 60;
/** Bounds each walk, because a recording can describe a cycle. */
const STEPS_MAX = 200;

/** @param {ReplayEvent[]} events by time @returns {Row[]} */
export function momentsOf(events) {
  const outline = new Outline();
  return events.flatMap(({ type, data, timestamp: time }) => {
    const source = type === EventType.increment ? data.source : undefined;
    try {
      if (type === EventType.snapshot) outline.rebuild(data.node);
      else if (source === Source.mutation) outline.mutate(data);
      else if (source === Source.mouseAction && data.type === CLICK)
        return { time, event_type: "click", event_name: outline.describe(data.id) };
      else if (source === Source.log) return lineOf(data, time);
      else if (type === EventType.plugin && data.plugin === "rrweb/console@1") return lineOf(data.payload, time);
    } catch {
      // The player reports the events that it cannot apply.
    }
    return [];
  });
}

/** rrweb's console plugin records each argument as JSON. @param {Data} line @param {number} time @returns {Row} */
function lineOf({ level, payload }, time) {
  const printed = payload.map((/** @type {string} */ part) => (part.startsWith('"') ? parsePayload(part) : part));
  const log_level = level === "assert" ? "error" : ["error", "warn", "debug"].includes(level) ? level : "info";
  return { time, event_type: "log", event_name: "console", log_level, log_message: printed.join(" ") };
}

/** The elements and texts of a recorded page, without the cost of a document. */
class Outline {
  /** @type {Map<number, Item>} */
  #items = new Map();

  /** @param {Data} root */
  rebuild(root) {
    this.#items.clear();
    this.#add(root);
  }

  /** @param {Data} mutation */
  mutate({ removes = [], adds = [], texts = [], attributes = [] }) {
    for (const { id } of removes) this.#detach(this.#item(id));
    for (const { node, parentId, nextId } of adds) this.#add(node, this.#item(parentId), this.#items.get(nextId));
    for (const { id, value } of texts) this.#item(id).text = `${value ?? ""}`;
    for (const change of attributes) Object.assign(this.#item(change.id).attributes, change.attributes);
  }

  /** Names the control around a node, or else the node: `button “Pay”`. @param {number} id */
  describe(id) {
    const target = this.#item(id);
    /** @type {Item | undefined} */
    let control = target;
    for (let step = 0; control && !isControl(control); step++) control = step < STEPS_MAX ? control.parent : undefined;
    const item = control ?? target;
    const { tag = "element", attributes } = item;
    const isButton = tag === "input" && ["button", "submit"].includes(attributes.type);
    const names = [textOf(item), isButton && attributes.value, attributes["aria-label"], attributes.alt];
    const label = [...names, attributes.placeholder].find((name) => name && typeof name === "string");
    const name = tag === "a" ? "link" : tag;
    if (label) return `${name} “${label.slice(0, LABEL_CHARS_MAX)}${label.length > LABEL_CHARS_MAX ? "…" : ""}”`;
    return attributes.id ? `${name}#${attributes.id}` : `${name}`;
  }

  /** A mutation can name a node before it adds it. @param {number} id */
  #item(id) {
    const item = this.#items.get(id) ?? { attributes: {}, text: "", children: [] };
    this.#items.set(id, item);
    return item;
  }

  /** @param {Data} recorded @param {Item} [parent] @param {Item} [next] */
  #add({ id, type, tagName, attributes, textContent, childNodes = [] }, parent, next) {
    const item = this.#item(id);
    this.#detach(item);
    const text = type === Node.TEXT_NODE ? `${textContent}` : "";
    Object.assign(item, { tag: tagName, attributes: { ...attributes }, text, parent });
    const place = parent && next?.parent === parent ? parent.children.indexOf(next) : Infinity;
    parent?.children.splice(place, 0, item);
    for (const child of childNodes) this.#add(child, item);
  }

  /** @param {Item} item */
  #detach(item) {
    item.parent?.children.splice(item.parent.children.indexOf(item), 1);
    item.parent = undefined;
  }
}

/** @param {Item} item */
const isControl = ({ tag = "", attributes }) => CONTROLS.includes(tag) || ["button", "link"].includes(attributes.role);

/** The text as it was recorded, so masked text stays masked. @param {Item} root */
function textOf(root) {
  let steps = 0;
  /** @param {Item} item @returns {string} */
  const read = ({ tag, text, children }) =>
    steps++ > STEPS_MAX || TEXTLESS.includes(`${tag}`) ? "" : tag ? ` ${children.map(read).join("")} ` : text;
  return read(root).replace(/\s+/g, " ").trim();
}
