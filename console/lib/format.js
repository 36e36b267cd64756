/** @file Numbers, times and colours for display. */
import { iso, stepOf, zoneOffset } from "./time.js";

/** @typedef {((value: number, digits?: number) => string) & { step?: (least: number) => number | undefined }} Format `step` is the next round distance, unless that is decimal */

export const BLUE = "#5b9bf3";
export const RED = "#ea5565";
export const GREY = "#a3afc2";
/** Readable in both themes, and without red, which marks errors. */
export const PALETTE = [BLUE, "#35b8a4", "#e9a93c", "#a488ee", "#86bd55", "#e08ac6", "#4fc0e0", "#c49a74"];

/** A name has the same colour in every view and on every visit: one of 11 hues but red, in one of two shades. @param {string} name */
export function colorOf(name) {
  const hash = [...name].reduce((sum, char) => Math.imul(sum ^ char.charCodeAt(0), 16_777_619) >>> 0, 17);
  return `oklch(${hash & 0x10000 ? 0.7 : 0.8} 0.14 ${65 + (hash % 11) * 27})`;
}

/** @param {number} value */
const rounded = (value, digits = 3) => Number(value.toPrecision(digits));

/** @param {number} value */
export const count = (value) => `${Math.round(value)}`.replace(/\B(?=(\d{3})+$)/g, ",");

/** @param {number} value @param {string} noun */
export const plural = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** @param {number} value */
export const people = (value) => `${count(value)} ${value === 1 ? "person" : "people"}`;

/** A difference of shares in percentage points, with its sign. @param {number} difference */
export const points = (difference) => `${difference < 0 ? "−" : "+"}${Number(Math.abs(difference * 100).toFixed(1))}`;

/** @param {number} value @param {number} base @param {string[]} units @returns {string} */
const scaled = (value, base, [unit, ...larger], digits = 3) =>
  Math.abs(rounded(value, 12)) >= base && larger.length > 0
    ? scaled(value / base, base, larger, digits)
    : rounded(value, digits) + unit;

/** @param {number} value */
export const compact = (value, digits = 3) => scaled(value, 1000, ["", "k", "M", "B"], digits);

/** @param {number} value */
export const bytes = (value, digits = 3) => scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB"], digits);
bytes.step = (/** @type {number} */ least) => 2 ** Math.ceil(Math.log2(least));

/** @param {number} share */
export const percent = (share) => (share > 0 && share < 0.001 ? "<0.1%" : `${Number((share * 100 || 0).toFixed(1))}%`);

/** @param {unknown} ms */
export function duration(ms, digits = 3) {
  if (typeof ms !== "number" || !Number.isFinite(ms)) return "";
  if (Math.abs(ms) >= 1000) return scaled(ms / 1000, 60, [" s", " min", " h"], digits);
  return ms > 0 && ms < 1 ? `${Math.round(ms * 1000)} µs` : `${rounded(ms, digits)} ms`;
}
duration.step = (/** @type {number} */ to) => (to > 10_000 ? stepOf({ from: 0, to }, 1) : undefined);

/** `2026-03-01 14:05:09.250` in the chosen zone. @param {number} time */
export const timestamp = (time) =>
  Number.isFinite(time)
    ? iso(time + zoneOffset(time))
        .slice(0, -1)
        .replace("T", " ")
    : "";

/** @param {number} time */
export const dateTime = (time) => timestamp(time).slice(0, -4);

/** A position in a replay, `1:05`. @param {number} ms */
export function clock(ms) {
  const seconds = Math.floor(Math.max(0, ms) / 1000);
  return `${Math.floor(seconds / 60)}:${`${seconds % 60}`.padStart(2, "0")}`;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: the codes start with the escape character
export const COLOR_CODE = /\x1b\[([0-?]*)([A-Za-z])/g;

/** @param {string} text */
export const withoutColors = (text) => text.replace(COLOR_CODE, "");

/** The escapes of one character in UTF-8. */
const ESCAPED = /%[0-7][\da-f]|%[cd][\da-f]%[89ab][\da-f]|%e[\da-f](%[89ab][\da-f]){2}|%f[0-7](%[89ab][\da-f]){3}/gi;

/** Resolves the escapes of a path, except those that would change its meaning or hide something. @param {string} [path] */
export const shownPath = (path) =>
  path?.replace(ESCAPED, (escapes) => {
    try {
      return decodeURI(escapes).replace(/[%\p{Cc}\p{Bidi_Control}]/u, escapes);
    } catch {
      return escapes;
    }
  });
