/** @file The base of all charts: drawing at the current width, axes, and selection by dragging. */
import { fill, h, svg } from "../lib/dom.js";
import { timestamp } from "../lib/format.js";
import { DAY, stepOf, zoneOffset } from "../lib/time.js";

/** @typedef {{ left: number, right: number, top: number, bottom: number }} Box in pixels */

export const MARGIN = { left: 58, right: 16, top: 8, bottom: 26 };
const DRAG_PIXELS_MIN = 4;

export class Chart extends HTMLElement {
  #resizes;

  /** @param {string} label @param {number} height 0 to fill a column @param {(width: number, height: number) => Element[]} draw */
  constructor(label, height, draw) {
    super();
    this.redraw = () =>
      this.replaceChildren(...(this.clientWidth > 0 ? draw(this.clientWidth, this.clientHeight) : []));
    this.#resizes = new ResizeObserver(this.redraw);
    fill(this, {
      role: "group",
      "aria-label": label,
      style: height ? { height: `${height}px` } : { flex: "1 0 200px" },
    });
  }

  connectedCallback() {
    this.#resizes.observe(this);
  }

  disconnectedCallback() {
    this.#resizes.disconnect();
  }

  /** @param {(box: Box) => void} onSelect */
  onDrag(onSelect, { vertical = false } = {}) {
    this.style.cursor = "crosshair";
    this.addEventListener("pointerdown", (down) => {
      if (down.button !== 0) return;
      const { x, y, height } = this.getBoundingClientRect();
      const boxTo = (/** @type {PointerEvent} */ end) => ({
        left: Math.min(down.x, end.x) - x,
        right: Math.max(down.x, end.x) - x,
        top: vertical ? Math.min(down.y, end.y) - y : 0,
        bottom: vertical ? Math.max(down.y, end.y) - y : height,
      });
      const outline = h("div");
      this.setPointerCapture(down.pointerId);
      this.onpointermove = (/** @type {PointerEvent} */ move) => this.append(brush(boxTo(move), outline));
      this.onpointerup = (/** @type {PointerEvent} */ up) =>
        Math.abs(up.x - down.x) >= DRAG_PIXELS_MIN && onSelect(boxTo(up));
      this.onlostpointercapture = () => {
        this.onpointermove = this.onpointerup = null;
        outline.remove();
      };
    });
  }
}
customElements.define("ws-chart", Chart);

/** @param {Box} box */
export const brush = ({ left, right, top, bottom }, element = h("div")) =>
  fill(element, {
    class: "brush",
    style: { left: `${left}px`, top: `${top}px`, width: `${right - left}px`, height: `${bottom - top}px` },
  });

/** Maps values to pixels and back. @param {number} from @param {number} to @param {number} start @param {number} end */
export const scale = (from, to, start, end) => ({
  at: (/** @type {number} */ value) => start + ((value - from) / (to - from)) * (end - start),
  invert: (/** @type {number} */ pixel) =>
    from + Math.min(1, Math.max(0, (pixel - start) / (end - start))) * (to - from),
});

/** @param {import("../lib/time.js").Range} range @param {number} width */
export const timeScale = ({ from, to }, width) => scale(from, to, MARGIN.left, width - MARGIN.right);

/** Rounds up to 1, 2 or 5 times a power of ten. @param {number} value */
export function roundStep(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find((factor) => factor * power >= value) ?? 10);
}

/** @param {import("../lib/time.js").Range} range @param {number} width @param {number} height */
export function timeAxis(range, width, height) {
  const step = stepOf(range, width / 90);
  const offset = zoneOffset(range.from);
  const start = step >= DAY || range.to - range.from > 2 * DAY ? 5 : 11;
  const end = step >= DAY ? 10 : step >= 60_000 ? 16 : step >= 1000 ? 19 : 23;
  const labels = [];
  for (let time = Math.ceil((range.from + offset) / step) * step - offset; time < range.to; time += step) {
    labels.push(
      svg(
        "text",
        { x: timeScale(range, width).at(time), y: height - 9, "text-anchor": "middle" },
        timestamp(time).slice(start, end),
      ),
    );
  }
  return labels;
}

/** @param {string} label @param {number} y @param {number} width */
export const gridLine = (label, y, width) =>
  svg(
    "g",
    {},
    svg("line", { x1: MARGIN.left, x2: width - MARGIN.right, y1: y, y2: y }),
    svg("text", { x: MARGIN.left - 8, y: y + 4, "text-anchor": "end" }, label),
  );
