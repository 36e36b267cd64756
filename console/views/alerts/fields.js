/** @file The controls of the rule editor. Each reads one member of a rule, or nothing if it is empty. */
import { h } from "../../lib/dom.js";
import { button, muted, select } from "../../ui/parts.js";

/** @import { Attributes } from "../../lib/dom.js" */
/** @typedef {{ element: HTMLElement, read: () => any }} Field */

const DURATION = { pattern: "0|(\\d+(ms|[smhdwy]))+", title: "A duration such as 30s, 5m or 1h30m" };

/** @param {string} label @param {HTMLElement} control */
function labelled(label, control, hint = "", className = "entry") {
  control.ariaLabel = label;
  control.ariaDescription = hint || null;
  return h("label", className, h("b", {}, label), control, hint && muted(hint));
}

/** @param {string} label @param {string | undefined} value @param {Attributes} attributes @returns {Field} */
export function text(label, value, hint = "", attributes = {}) {
  const input = h("input", { value, autocomplete: "off", spellcheck: "false", ...attributes });
  // An input drops line breaks, so a value that was not touched is returned as it came.
  const initial = input.value;
  const read = () => (input.value === initial ? value : input.value.trim()) || undefined;
  return { element: labelled(label, input, hint), read };
}

/** @param {string} label @param {string | undefined} value @param {string} placeholder the default @param {string} hint */
export const span = (label, value, placeholder, hint) => text(label, value, hint, { ...DURATION, placeholder });

/**
 * A threshold in the unit that its chart shows: a share is in percent.
 * @param {string} label @param {number | string | undefined} value @param {string} unit of the values @returns {Field}
 */
export function threshold(label, value, unit) {
  const [, digits, written] = /^(.*?) ?([a-z/%]*)$/.exec(`${value ?? ""}`) ?? [];
  const isShare = unit === "ratio" && !written;
  const shown = isShare && digits ? Number((Number(digits) * 100).toPrecision(12)) : digits;
  const input = h("input", { type: "number", step: "any", value: shown });
  const suffix = isShare ? "%" : written;
  const read = () => {
    if (input.value === `${shown}`) return value;
    return input.value === "" ? undefined : suffix ? input.value + suffix : input.valueAsNumber;
  };
  return { element: labelled(label, input, (suffix || unit) && `In ${suffix || unit}`), read };
}

/** @param {string} label @param {string | undefined} value @param {string} hint @param {Attributes} attributes @returns {Field} */
export function code(label, value, hint, attributes) {
  const input = h("textarea", { class: "mono alert-text", spellcheck: "false", ...attributes }, value);
  return { element: labelled(label, input, hint, "entry whole"), read: () => input.value || undefined };
}

/** @param {string} label @param {Record<string, string>} options @param {string} value @returns {Field} */
export function choice(label, options, value) {
  const input = select(options, value, {});
  return { element: labelled(label, input), read: () => input.value };
}

/** @param {string} label @param {boolean | undefined} checked @returns {Field} */
export function box(label, checked) {
  const input = h("input", { type: "checkbox", checked });
  return { element: h("label", "check whole", input, label), read: () => input.checked || undefined };
}

/** @param {string} title @param {...(import("../../lib/dom.js").Child | Node[])} content */
const fieldset = (title, ...content) => h("fieldset", "whole", h("legend", {}, h("b", {}, title)), ...content);

/** @param {string} title @param {string[]} offered @param {string[]} chosen @param {string | Node} hint @returns {Field} */
export function several(title, offered, chosen, hint) {
  const boxes = [...new Set([...offered, ...chosen])].map((name) => ({ name, ...box(name, chosen.includes(name)) }));
  const read = () => boxes.filter((one) => one.read()).map(({ name }) => name);
  const elements = boxes.map(({ element }) => element);
  return { element: fieldset(title, elements, muted(hint)), read: () => (read().length > 0 ? read() : undefined) };
}

/** Names with their values. @param {string} noun @param {Record<string, string> | undefined} values @param {[string, string]} example @returns {Field} */
export function pairs(noun, values, example) {
  /** @type {Set<{ name: HTMLInputElement, value: HTMLTextAreaElement }>} */
  const all = new Set();
  const add = button(`Add ${noun.toLowerCase()}`, () => row("", "").focus(), { class: "small" });
  const element = fieldset(`${noun}s`, add);

  /** @param {string} key @param {string} text */
  function row(key, text) {
    const name = h("input", { "aria-label": `${noun} name`, value: key, placeholder: example[0], required: true });
    const value = h("textarea", { "aria-label": `${noun} value`, class: "alert-text", placeholder: example[1] }, text);
    const entry = { name, value };
    const remove = () => {
      all.delete(entry);
      line.remove();
      add.focus();
    };
    const line = h(
      "div",
      "name-value",
      name,
      value,
      button("×", remove, { "aria-label": `Remove ${noun.toLowerCase()}` }),
    );
    all.add(entry);
    add.before(line);
    return name;
  }

  function read() {
    const entries = [...all].map(({ name, value }) => [name.value.trim(), value.value]);
    const twice = entries.find(([name], at) => entries.findIndex(([other]) => other === name) < at);
    if (twice) throw new Error(`The ${noun.toLowerCase()} "${twice[0]}" is there twice.`);
    return entries.length > 0 ? Object.fromEntries(entries) : undefined;
  }

  for (const [name, value] of Object.entries(values ?? {})) row(name, value);
  return { element, read };
}
