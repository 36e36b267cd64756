/** @file Paints series on a canvas, as lines or as bars. */

/** @import { Data, Frame, Series } from "./chart.js" */

/** Lines of one device pixel are many times faster to paint than wider ones. */
const WIDE_POINTS_MAX = 10_000;

/** NaN means no value. @param {Series} series @param {number} index */
export const valueAt = ({ values }, index) => values[index] ?? Number.NaN;

/**
 * Visits the finite values at one time. Stacks grow from zero in both directions.
 * @param {Data} data @param {Series[]} shown @param {number} index
 * @param {(at: number, base: number, end: number) => void} visit
 */
export function eachMark({ kind }, shown, index, visit) {
  const stacks = [0, 0];
  for (let at = 0; at < shown.length; at++) {
    const value = valueAt(shown[at], index);
    if (!Number.isFinite(value)) continue;
    const side = value < 0 ? 1 : 0;
    visit(at, stacks[side], stacks[side] + value);
    if (kind === "stacked") stacks[side] += value;
  }
}

/** Clears a canvas, whose pixels become those of the screen. @param {HTMLCanvasElement} canvas @param {Frame} frame */
export function blank(canvas, { width, height }) {
  [canvas.width, canvas.height] = [width, height].map((size) => Math.round(size * devicePixelRatio));
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  context.scale(canvas.width / width, canvas.height / height);
  context.lineJoin = "bevel";
  return context;
}

/** The left edge and the width of a bar. @param {Frame} frame @param {number} index @param {number} at */
export function barOf({ data, shown, x, centres }, index, at) {
  const pitch = x.at(data.step ?? 0) - x.at(0);
  const [parts, part] = data.kind === "bars" ? [shown.length, at] : [1, 0];
  const whole = Math.min(120 * parts, Math.max(2, pitch * 0.8));
  return [centres[index] - whole / 2 + (part * whole) / parts, whole / parts];
}

/** @param {CanvasRenderingContext2D} context @param {Frame} frame */
export function paint(context, frame) {
  const { data, shown, colors, y } = frame;
  if (!data.kind || data.kind === "lines") {
    const width = shown.length * data.times.length > WIDE_POINTS_MAX && shown.length > 8 ? 1 / devicePixelRatio : 1.75;
    for (const at of shown.keys()) paintLine(context, frame, at, width);
    return;
  }
  const density = devicePixelRatio;
  const snap = (/** @type {number} */ pixel) => Math.round(pixel * density) / density;
  // Changing the colour is slow, so the bars of a series are painted together.
  const boxes = shown.map(() => /** @type {number[]} */ ([]));
  for (const index of data.times.keys()) {
    // A value too small for a pixel gets one, and the next bar of the stack starts behind it.
    const edges = [snap(y.at(0)), snap(y.at(0))];
    const least = shown.length > 8 ? 0 : 1;
    eachMark(data, shown, index, (at, base, end) => {
      if (end === base) return;
      const [left, width] = barOf(frame, index, at);
      const side = end < 0 ? 1 : 0;
      const edge = side ? Math.max(snap(y.at(end)), edges[1] + least) : Math.min(snap(y.at(end)), edges[0] - least);
      if (edge === edges[side]) return;
      boxes[at].push(snap(left), edges[side], snap(left + width) - snap(left) || width, edge - edges[side]);
      if (data.kind === "stacked") edges[side] = edge;
    });
  }
  for (const [at, box] of boxes.entries()) {
    context.fillStyle = colors[at];
    for (let i = 0; i < box.length; i += 4) context.fillRect(box[i], box[i + 1], box[i + 2], box[i + 3]);
  }
}

/** A value between two gaps is a dot. @param {CanvasRenderingContext2D} context @param {Frame} frame @param {number} at @param {number} width */
export function paintLine(context, { data, shown, colors, centres, y }, at, width) {
  const dots = new Path2D();
  let [length, left, top] = [0, 0, 0];
  context.beginPath();
  for (let index = 0; index <= centres.length; index++) {
    const value = valueAt(shown[at], index);
    if (Number.isFinite(value)) {
      [left, top] = [centres[index], y.at(value)];
      if (length++ === 0) context.moveTo(left, top);
      else context.lineTo(left, top);
    } else if (!data.bridgesGaps || index === centres.length) {
      if (length === 1) dots.roundRect(left - 2.5, top - 2.5, 5, 5, 2.5);
      length = 0;
    }
  }
  context.strokeStyle = context.fillStyle = colors[at];
  context.lineWidth = width;
  context.setLineDash(shown[at].dashed ? [3, 4] : []);
  context.stroke();
  context.fill(dots);
}
