/** @file Values over time, as stacked bars or as lines. */
import { fill, h, svg } from "../lib/dom.js";
import { BLUE, compact, dateTime, GREY, RED } from "../lib/format.js";
import { button, muted, swatch } from "../ui/parts.js";
import { Chart, gridLine, MARGIN, roundStep, scale, timeAxis, timeScale } from "./chart.js";

/** @typedef {{ name: string, color: string, points: Map<number, number>, dashed?: boolean, hidden?: boolean }} Series values by bucket start */
/**
 * @typedef {object} Options
 * @property {string} label
 * @property {Series[]} series
 * @property {import("../lib/time.js").Range} range
 * @property {number} step width of a bucket; 0 for single moments
 * @property {number} height 0 to fill a column
 * @property {(value: number) => string} [format]
 * @property {(range: import("../lib/time.js").Range) => void} [onZoom]
 * @property {(time: number, series: number) => string} [href] makes bars links, unless it is empty
 */
/** @typedef {(value: number) => number} ToPixel */
/** @typedef {{ values: number[], draw: (x: ToPixel, y: ToPixel) => SVGElement[] }} Marks */

/** What a chart and its legend share, by their list of series. @type {WeakMap<Series[], Chart>} */
const charts = new WeakMap();

/** @param {Series[]} series */
const shown = (series) => series.filter(({ hidden }) => !hidden);

/** The series that have values. A click hides one in the chart of the same list. @param {Series[]} series */
export const legend = (series) =>
  h(
    "div",
    "row legend",
    series
      .filter(({ points }) => points.size > 0)
      .map((one) => {
        const toggle = () => {
          one.hidden = !one.hidden;
          entry.ariaPressed = `${!one.hidden}`;
          charts.get(series)?.redraw();
        };
        const entry = button(swatch(one.name, one.color), toggle, { "aria-pressed": true, title: "Show or hide" });
        return entry;
      }),
  );

/** The histogram of a facets response. @param {import("../lib/api.js").Row[]} buckets @returns {Series[]} */
export const byOutcome = (buckets) =>
  Object.entries({ error: RED, success: BLUE, other: GREY }).map(([name, color]) => ({
    name,
    color,
    points: new Map(buckets.filter((bucket) => bucket[name]).map((bucket) => [Date.parse(bucket.start), bucket[name]])),
  }));

/** @param {Options} options */
export function bars(options) {
  const { series, step, href } = options;
  return plot(options, () => {
    const totals = new Map();
    const segments = shown(series).flatMap((one) =>
      [...one.points]
        .filter(([, value]) => value > 0)
        .map(([time, value]) => {
          totals.set(time, (totals.get(time) ?? 0) + value);
          return { time, value, one, top: totals.get(time) };
        }),
    );
    /** @type {Marks["draw"]} */
    const draw = (x, y) =>
      segments.map(({ time, value, one, top }) => {
        const width = x(time + step) - x(time);
        const height = Math.max(1, y(0) - y(value));
        const bar = svg("rect", {
          x: x(time) + width * 0.1,
          y: y(top - value) - height,
          width: Math.max(2, width * 0.8),
          height,
          fill: one.color,
        });
        const target = href?.(time, series.indexOf(one));
        return target ? svg("a", { href: target, "aria-label": `${one.name}, ${dateTime(time)}: ${value}` }, bar) : bar;
      });
    return { values: [...totals.values()], draw };
  });
}

/** A line has a gap where a step has no value, and a value between two gaps is a dot. @param {Options} options */
export function lines(options) {
  const { series, step } = options;
  /** @type {Marks["draw"]} */
  const draw = (x, y) =>
    shown(series).flatMap(({ points, color, dashed }) => {
      const sorted = [...points].sort(([a], [b]) => a - b);
      // Days and months differ in length.
      const joins = (/** @type {number} */ at) =>
        at > 0 && at < sorted.length && (step === 0 || sorted[at][0] - sorted[at - 1][0] < 1.5 * step);
      const places = sorted.map(([time, value]) => `${x(time + step / 2)} ${y(value)}`);
      const line = places.map((place, at) => (joins(at) ? "L" : "M") + place).join("");
      const dots = places.map((place, at) => (joins(at) || joins(at + 1) ? "" : `M${place}h0`)).join("");
      const pen = { fill: "none", stroke: color, "stroke-linecap": "round", "stroke-linejoin": "round" };
      return [
        svg("path", { ...pen, d: line, "stroke-width": 1.75, "stroke-dasharray": dashed && "2 4" }),
        svg("path", { ...pen, d: dots, "stroke-width": 5 }),
      ];
    });
  return plot(options, () => ({ values: shown(series).flatMap(({ points }) => [...points.values()]), draw }));
}

/** Round values from zero to beyond both extremes; whole ones for whole values. @param {number[]} values @param {number} height */
function ticksOf(values, height) {
  const low = values.reduce((a, b) => Math.min(a, b), 0);
  const high = values.reduce((a, b) => Math.max(a, b), 0) || Number(low === 0);
  const tick = Math.max(values.every(Number.isInteger) ? 1 : 0, roundStep((high - low) / Math.min(8, height / 28)));
  const first = Math.floor(low / tick);
  return Array.from({ length: Math.ceil(high / tick) - first + 1 }, (_, index) => (first + index) * tick);
}

/** @param {number} value */
const exact = (value) => value.toLocaleString("en", { maximumSignificantDigits: Math.abs(value) < 1000 ? 4 : 15 });

/** @param {Options} options @param {() => Marks} marks */
function plot({ label, series, range: requested, step, height: fixedHeight, format, onZoom }, marks) {
  const times = [...new Set(series.flatMap(({ points }) => [...points.keys()]))].sort((a, b) => a - b);
  const range = {
    from: Math.min(requested.from, times[0] ?? Infinity),
    to: Math.max(requested.to, (times.at(-1) ?? -Infinity) + step),
  };
  const tooltip = h("div", { class: "tooltip", hidden: true });
  const crosshair = h("div", { class: "crosshair", hidden: true });
  const chart = new Chart(label, fixedHeight, (width, height) => {
    const { values, draw } = marks();
    const ticks = ticksOf(values, height);
    const y = scale(ticks[0], ticks[ticks.length - 1], height - MARGIN.bottom, MARGIN.top).at;
    const grid = ticks.map((tick) => gridLine((format ?? compact)(tick), y(tick), width));
    const picture = [grid, timeAxis(range, width, height), draw(timeScale(range, width).at, y)];
    return [svg("svg", { width, height }, ...picture), crosshair, tooltip];
  });
  charts.set(series, chart);
  const timeAt = (/** @type {number} */ pixel) => timeScale(range, chart.clientWidth).invert(pixel);
  if (onZoom)
    chart.onDrag(
      ({ left, right }) => timeAt(left) < timeAt(right) && onZoom({ from: timeAt(left), to: timeAt(right) }),
    );
  /** @param {MouseEvent} event */
  function onmousemove(event) {
    if (times.length === 0) return;
    const pointed = timeAt(event.x - chart.getBoundingClientRect().x) - step / 2;
    const time = times.reduce((a, b) => (Math.abs(b - pointed) < Math.abs(a - pointed) ? b : a));
    const pixel = timeScale(range, chart.clientWidth).at(time + step / 2);
    const rows = shown(series).map(({ name, color, points }) => {
      const value = points.get(time);
      return value !== undefined && h("div", "clip", swatch(name, color), " ", h("b", {}, (format ?? exact)(value)));
    });
    tooltip.hidden = crosshair.hidden = false;
    crosshair.style.translate = `${pixel}px`;
    tooltip.style.translate = pixel > chart.clientWidth / 2 ? `calc(${pixel - 12}px - 100%)` : `${pixel + 12}px`;
    tooltip.replaceChildren(muted(dateTime(time)));
    fill(tooltip, {}, rows);
  }
  function onmouseleave() {
    tooltip.hidden = crosshair.hidden = true;
  }
  return fill(chart, { onmousemove, onmouseleave });
}
