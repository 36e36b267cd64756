/** @file The three pictures of a trace: the overview, the rows of the waterfall, and the lanes of the flame graph. */
import { h } from "../lib/dom.js";
import { colorOf, duration, plural, RED } from "../lib/format.js";
import { statusBadge, typeBadge } from "../ui/badges.js";
import { ROW_HEIGHT } from "../ui/list.js";
import { titleOf } from "../ui/title.js";
import { roundStep, scale } from "./axes.js";
import { brush, Chart } from "./chart.js";

/** @import { Range } from "../lib/time.js" */
/** @import { Trace, TraceNode } from "../lib/trace.js" */

const OVERVIEW_HEIGHT = 44;
const SPAN_PIXELS_MIN = 2;
const MARKS_MAX = 200;

/** @param {TraceNode} node */
const serviceColor = (node) => colorOf(node.event.service_name ?? "unknown");

/** @param {number} width @param {number} height */
function canvasOf(width, height) {
  const canvas = h("canvas", {
    width: width * devicePixelRatio,
    height: height * devicePixelRatio,
    style: { width: `${width}px`, height: `${height}px` },
  });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  context.scale(devicePixelRatio, devicePixelRatio);
  return context;
}

/** @param {Trace} trace @param {() => Range} zoom @param {(range: Range) => void} onZoom */
export function overview({ spans, length }, zoom, onZoom) {
  const chart = new Chart("Overview of the trace; drag to zoom", OVERVIEW_HEIGHT, (width) => {
    const context = canvasOf(width, OVERVIEW_HEIGHT);
    const x = scale(0, length, 0, width).at;
    const pitch = Math.min(5, OVERVIEW_HEIGHT / spans.length);
    const stride = Math.ceil(spans.length / 2000);
    spans.forEach((span, index) => {
      if (index % stride !== 0 && !span.failed) return;
      context.fillStyle = span.failed ? RED : serviceColor(span);
      context.fillRect(
        x(span.start),
        Math.floor(index * pitch),
        Math.max(SPAN_PIXELS_MIN, x(span.end - span.start)),
        Math.max(1, Math.floor(pitch - 1)),
      );
    });
    const { from, to } = zoom();
    return to - from < length
      ? [context.canvas, brush({ left: x(from), right: x(to), top: 0, bottom: OVERVIEW_HEIGHT })]
      : [context.canvas];
  });
  chart.onDrag(({ left, right }) => {
    const { invert } = scale(0, length, 0, chart.clientWidth);
    onZoom({ from: invert(left), to: invert(right) });
  });
  return chart;
}

/** @param {Range} zoom */
export function ruler({ from, to }) {
  const step = roundStep((to - from) / 5);
  const ticks = Array.from({ length: 5 }, (_, index) => (Math.ceil(from / step) + index) * step);
  const x = scale(from, to, 0, 100).at;
  const label = (/** @type {number} */ time) => (time > 50 * step ? `${Number(time.toFixed(3))} ms` : duration(time));
  return h(
    "div",
    "track",
    ticks.filter((time) => x(time) < 92).map((time) => h("span", { style: { left: `${x(time)}%` } }, label(time))),
  );
}

/** @param {TraceNode} node @param {Range} zoom @param {boolean} showCritical */
export function waterfallRow(node, zoom, showCritical) {
  const { event, failed, folded, links = [], marks = [] } = node;
  const title = folded ? plural(folded, "replay event") : titleOf(event);
  const x = (/** @type {number} */ time) => Math.min(100, Math.max(0, scale(zoom.from, zoom.to, 0, 100).at(time)));
  /** @param {string} className @param {Range} range @param {string} [hint] */
  const mark = (className, { from, to }, hint) =>
    to >= zoom.from &&
    from <= zoom.to &&
    h("i", { class: className, title: hint, style: { left: `${x(from)}%`, width: `${x(to) - x(from)}%` } });
  const name = h(
    "div",
    { class: "name", title },
    h(
      "span",
      { class: "fold", style: { "margin-left": `min(${node.depth * 12}px, 40%)` } },
      node.hasChildren && (node.collapsed ? "▸" : "▾"),
    ),
    !node.isSpan && typeBadge(event),
    h("span", `clip ${node.isSpan ? "dot" : ""} ${failed ? "bad" : ""}`, title),
    event.http_status >= 400 ? statusBadge(event) : node.isSpan && failed && h("span", "badge bad", "error"),
    links.length > 0 && h("span", "badge", plural(links.length, "link")),
    node.isSpan && h("span", "service muted clip", event.service_name),
  );
  const track = h(
    "div",
    "track",
    node.isSpan
      ? mark(
          `bar ${failed ? "failed" : ""} ${showCritical ? "dimmed" : ""}`,
          { from: node.start, to: node.end },
          `Own time ${duration(node.own ?? 0)}`,
        )
      : mark("point", { from: node.start, to: node.end }),
    showCritical &&
      coalesce(node.critical ?? [], (zoom.to - zoom.from) / 300).map((range) =>
        mark(`critical ${failed ? "failed" : ""}`, range),
      ),
    marks
      .slice(0, MARKS_MAX)
      .map(({ name, at_ms }) => mark(name === "exception" ? "mark failed" : "mark", { from: at_ms, to: at_ms }, name)),
  );
  const color = node.isSpan ? serviceColor(node) : failed ? RED : "var(--muted)";
  return h(
    "div",
    { style: { "--color": color } },
    name,
    track,
    h("span", "took number muted", duration(event.duration_ms)),
  );
}

/** Explains the shapes that the waterfall of this trace has. @param {Trace} trace @param {boolean} showCritical */
export function waterfallLegend({ nodes, spans }, showCritical) {
  /** @type {[string, string, boolean][]} */
  const entries = [
    ["critical", "Critical path", showCritical],
    [showCritical ? "bar dimmed" : "bar", showCritical ? "Waiting or in parallel" : "Span", spans.length > 0],
    ["bar failed", "Failed", spans.some((span) => span.failed)],
    ["mark", "Span event", spans.some((span) => span.marks?.some(({ name }) => name !== "exception"))],
    ["mark failed", "Exception", spans.some((span) => span.marks?.some(({ name }) => name === "exception"))],
    ["point", "Log or other event", nodes.length > spans.length],
  ];
  return entries.map(([shape, label, isShown]) => isShown && h("span", "row", h("i", shape), label));
}

/** Joins ranges whose gaps are too small to see. @param {[number, number][]} ranges latest first @param {number} gap */
function coalesce(ranges, gap) {
  /** @type {Range[]} */
  const joined = [];
  for (const [from, to] of ranges) {
    const later = joined.at(-1);
    if (later && later.from - to < gap) later.from = from;
    else joined.push({ from, to });
  }
  return joined;
}

/** @param {TraceNode[]} lane @param {Range} zoom @param {number} width @param {boolean} showCritical */
export function flameLane(lane, zoom, width, showCritical) {
  const context = canvasOf(width, ROW_HEIGHT);
  const x = scale(zoom.from, zoom.to, 0, width).at;
  context.font = "12px Inter, system-ui, sans-serif";
  let painted = -1;
  for (const span of lane) {
    const left = Math.max(0, x(span.start));
    const size = Math.max(SPAN_PIXELS_MIN, Math.min(width, x(span.end)) - left - 1);
    if (span.end < zoom.from || left > width || (left + size < painted + 1 && !span.failed)) continue;
    painted = left + size;
    context.globalAlpha = showCritical && !span.critical ? 0.3 : 1;
    context.fillStyle = serviceColor(span);
    context.fillRect(left, 2, size, ROW_HEIGHT - 2);
    context.fillStyle = RED;
    if (span.failed) context.fillRect(left, ROW_HEIGHT - 4, size, 4);
    context.fillStyle = "#0d1015";
    if (size > 36) context.fillText(describe(span).slice(0, (size - 10) / 7), left + 5, 18, size - 10);
  }
  const onmousemove = (/** @type {MouseEvent} */ event) => {
    const span = spanAt(lane, zoom, event.offsetX / width);
    context.canvas.title = span ? describe(span) : "";
  };
  return h("div", { class: "lane", "aria-label": describe(lane[0]), onmousemove }, context.canvas);
}

/** @param {TraceNode} span */
const describe = ({ event }) => `${titleOf(event)}  ${duration(event.duration_ms)}`;

/** @param {TraceNode[]} lane @param {Range} zoom @param {number} position 0 to 1 */
export function spanAt(lane, { from, to }, position) {
  const time = from + position * (to - from);
  return lane.findLast((span) => span.start <= time && time <= span.end + (to - from) / 300);
}
