/** @file Round values and times for axes, and their labels. */
import { svg } from "../lib/dom.js";
import { timestamp } from "../lib/format.js";
import { DAY, stepOf, zoneOffset } from "../lib/time.js";

/** @import { Format } from "../lib/format.js" */
/** @import { Range } from "../lib/time.js" */

export const MARGIN = { left: 58, right: 16, top: 8, bottom: 26 };

/** Maps values to pixels and back. @param {number} from @param {number} to @param {number} start @param {number} end */
export const scale = (from, to, start, end) => ({
  at: (/** @type {number} */ value) => start + ((value - from) / (to - from)) * (end - start),
  invert: (/** @type {number} */ pixel) =>
    from + Math.min(1, Math.max(0, (pixel - start) / (end - start))) * (to - from),
});

/** Rounds up to 1, 2 or 5 times a power of ten. @param {number} value */
export function roundStep(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find((factor) => factor * power >= value) ?? 10);
}

/** @param {Range} range @param {number} width */
export const timeScale = ({ from, to }, width, left = MARGIN.left) => scale(from, to, left, width - MARGIN.right);

/** About `count` round times by the clock and the calendar of the chosen zone. @param {Range} range @param {number} count */
export function timeTicks(range, count) {
  let step = stepOf(range, count);
  const months =
    step > 14 * DAY && ([1, 2, 3, 6].find((n) => n * 31 * DAY >= step) ?? 12 * roundStep(step / 365 / DAY));
  if (step > 7 * DAY) step = 14 * DAY;
  // Weeks start on Monday, and 1970 started on Thursday.
  const shift = step >= 7 * DAY ? 4 * DAY : 0;
  const offset = zoneOffset(range.from);
  const wall = new Date(range.from + offset);
  const first = months
    ? Math.floor((12 * wall.getUTCFullYear() + wall.getUTCMonth()) / months)
    : Math.floor((wall.getTime() - shift) / step);
  const ticks = [];
  for (let index = first; ; index++) {
    const clock = months ? new Date(0).setUTCFullYear(0, index * months) : index * step + shift;
    const time = clock - (step > DAY / 24 ? zoneOffset(clock - zoneOffset(clock)) : offset);
    if (!(time <= range.to)) return ticks;
    const text = timestamp(time);
    const isDate = step >= DAY || text.endsWith("00:00:00.000");
    const clockEnd = step >= 60_000 ? 16 : step >= 1000 ? 19 : 23;
    const label = months ? text.slice(0, 7) : isDate ? text.slice(5, 10) : text.slice(11, clockEnd);
    if (time >= range.from) ticks.push({ time, label });
  }
}

/**
 * Round values that enclose both extremes, with as many digits as their distance needs.
 * @param {{ low: number, high: number, isWhole: boolean }} values @param {number} count @param {Format} format
 */
export function valueTicks({ low, high, isWhole }, count, format) {
  const size = Math.max(-low, high);
  // Differences this small are errors of rounding.
  const margin = high - low > size * 1e-9 ? 0 : size / 10;
  const [from, to] = [low - margin, size === 0 ? 1 : high + margin];
  const least = Math.max(isWhole ? 1 : 1e-300, to / count - from / count);
  const step = format.step?.(least) ?? roundStep(least);
  const digits = Math.min(15, Math.max(3, Math.ceil(Math.log10(size / step)) + 1));
  const first = Math.floor(from / step + 1e-9);
  return Array.from({ length: Math.max(2, Math.ceil(to / step - 1e-9) - first + 1) }, (_, index) => {
    const value = (first + index) * step;
    return { value, label: format(value, digits) };
  });
}

/** @param {Range} range @param {number} width @param {number} height */
export const timeAxis = (range, width, height, left = MARGIN.left) =>
  timeTicks(range, Math.max(2, (width - left) / 75)).map(({ time, label }) => {
    const x = Math.min(timeScale(range, width, left).at(time), width - 3.5 * label.length);
    return svg("text", { x, y: height - 9, "text-anchor": "middle" }, label);
  });

/** @param {string} label @param {number} y @param {number} width */
export const gridLine = (label, y, width, left = MARGIN.left) =>
  svg(
    "g",
    {},
    svg("line", { x1: left, x2: width - MARGIN.right, y1: Math.round(y) + 0.5, y2: Math.round(y) + 0.5 }),
    svg("text", { x: left - 8, y: y + 4, "text-anchor": "end" }, label),
  );
