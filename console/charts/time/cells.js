/** @file A time chart as a heat map: each series is a row, the first at the bottom, and its values are shades. */
import { MARGIN, scale, timeScale } from "../axes.js";
import { TimeChart } from "./chart.js";
import { eachMark } from "./paint.js";

const LABEL_CHARS_MAX = 18;
const LABEL_PIXELS = 16;

/** Its data has the kind `cells`. @param {ConstructorParameters<typeof TimeChart>[0]} options */
export function cellChart(options) {
  const chart = new TimeChart(options);
  const { layOut } = chart;
  chart.layOut = (data, legend, width, height) => {
    const frame = layOut(data, legend, width, height);
    const y = scale(0, frame.shown.length, height - MARGIN.bottom, MARGIN.top);
    const every = Math.ceil(LABEL_PIXELS / Math.max(0.1, y.at(0) - y.at(1)));
    const ticks = frame.shown
      .map(({ name }, at) => ({ value: at + 0.5, label: shortened(name) }))
      .filter((_, at) => at % every === 0);
    const left = Math.max(MARGIN.left, ...ticks.map(({ label }) => 14 + 6.5 * label.length));
    const x = timeScale(frame.range, width, left);
    return { ...frame, ticks, left, x, y, centres: data.times.map((time) => x.at(time + (data.step ?? 0) / 2)) };
  };
  chart.paint = paintCells;
  return chart;
}

/** @param {string} name */
const shortened = (name) => (name.length > LABEL_CHARS_MAX ? `${name.slice(0, LABEL_CHARS_MAX - 1)}…` : name);

/** @param {CanvasRenderingContext2D} context @param {import("./chart.js").Frame} frame */
function paintCells(context, { data, shown, colors, x, y }) {
  /** @type {{ time: number, at: number, size: number }[]} */
  const cells = [];
  for (const [index, time] of data.times.entries())
    eachMark(data, shown, index, (at, _base, value) => value && cells.push({ time, at, size: Math.abs(value) }));
  const most = cells.reduce((high, { size }) => Math.max(high, size), 0);
  const [width, height] = [x.at(data.step ?? 0) - x.at(0), y.at(0) - y.at(1)].map((pitch) =>
    Math.max(1, pitch > 4 ? pitch - 1 : pitch),
  );
  for (const { time, at, size } of cells) {
    context.fillStyle = colors[at];
    // The root keeps rare values visible beside frequent ones.
    context.globalAlpha = 0.2 + 0.8 * Math.sqrt(size / most);
    context.fillRect(x.at(time), y.at(at + 1), width, height);
  }
}
