/** @file The fields and the dialog that the editors of panels and dashboards share. */
import { h } from "../../lib/dom.js";
import { askUntilDone } from "../../ui/ask.js";
import { spanMs } from "./model.js";

/** @param {string} label @param {HTMLElement} control */
export function labelled(label, control) {
  // A list's options and a field's suggestions would become part of its name.
  (control.querySelector("input, textarea") ?? control).ariaLabel = label;
  return h("label", {}, label, control);
}

/** @param {string | number | undefined} value @param {import("../../lib/dom.js").Attributes} attributes */
export const input = (value, placeholder = "", attributes = {}) =>
  h("input", { value, placeholder, spellcheck: "false", autocomplete: "off", ...attributes });

/** @param {string} value */
export const textArea = (value, placeholder = "") =>
  h("textarea", { class: "mono", placeholder, spellcheck: "false" }, value);

/** @param {{ value: string }} field */
export const itemsOf = ({ value }, separator = ",") => value.split(separator).flatMap((item) => item.trim() || []);

/** A duration, or nothing. @param {{ value: string }} field */
export function durationOf({ value }) {
  if (value.trim()) spanMs(value.trim());
  return value.trim();
}

/**
 * Resolves to the result of `read`, or to nothing if the dialog is cancelled or the signal aborts.
 * @template T
 * @param {string} title @param {HTMLElement} content @param {() => T | Promise<T>} read @param {AbortSignal} signal
 */
export async function askFor(title, content, read, signal) {
  /** @type {T | undefined} */
  let result;
  const closed = askUntilDone(title, "Apply", [content], async () => {
    result = await read();
  });
  signal.addEventListener("abort", () => content.closest("dialog")?.close());
  return (await closed) ? result : undefined;
}
