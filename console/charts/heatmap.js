/** @file A heat map of durations over time, on a logarithmic axis, in which a region can be selected. */
import { svg } from "../lib/dom.js";
import { dateTime, duration, plural } from "../lib/format.js";
import { gridLine, MARGIN, scale, timeAxis, timeScale } from "./axes.js";
import { brush, Chart } from "./chart.js";

/** @typedef {{ time: number, band: number, events: number }} Cell */
/** @typedef {{ from: number, to: number, low: number, high: number }} Selection times and bands; `to` and `high` are exclusive */

export const BANDS_PER_DECADE = 8;
const HEIGHT = 230;

/** The shortest duration of a band, in milliseconds. @param {number} band */
export const bandStart = (band) => 10 ** (band / BANDS_PER_DECADE);

/** @param {{ cells: Cell[], range: import("../lib/time.js").Range, step: number, selection: () => Selection | undefined, onSelect: (selection: Selection) => void }} options */
export function heatmap({ cells, range: requested, step, selection, onSelect }) {
  const snap = (/** @type {number} */ from, /** @type {number} */ to) => ({
    from: Math.floor(from / step) * step,
    to: Math.ceil(to / step) * step,
  });
  const range = snap(requested.from, requested.to);
  const low = Math.min(...cells.map(({ band }) => band)) - 1;
  const high = Math.max(...cells.map(({ band }) => band)) + 2;
  const most = Math.max(...cells.map(({ events }) => events), 2);
  const y = scale(low, high, HEIGHT - MARGIN.bottom, MARGIN.top);
  const chart = new Chart("Durations over time", HEIGHT, (width) => {
    const x = timeScale(range, width);
    const every = high - low > 2 * BANDS_PER_DECADE ? BANDS_PER_DECADE : 2;
    const grid = [];
    for (let band = Math.ceil(low / every) * every; band <= high; band += every)
      grid.push(gridLine(duration(bandStart(band)), y.at(band), width));
    const size = {
      width: (x.at(step) - x.at(0)) * 0.92,
      height: (y.at(0) - y.at(1)) * 0.88,
      rx: 1,
      fill: "var(--accent)",
    };
    const marks = cells.map(({ time, band, events }) =>
      svg(
        "rect",
        {
          ...size,
          x: x.at(time),
          y: y.at(band + 1),
          "fill-opacity": 0.35 + (0.65 * Math.log(events)) / Math.log(most),
        },
        svg("title", {}, `${dateTime(time)}, ${duration(bandStart(band))}: ${plural(events, "event")}`),
      ),
    );
    const picture = svg("svg", { width, height: HEIGHT }, grid, timeAxis(range, width, HEIGHT), marks);
    const box = selection();
    if (!box || box.to < range.from || box.from > range.to) return [picture];
    return [
      picture,
      brush({
        left: x.at(Math.max(box.from, range.from)),
        right: x.at(Math.min(box.to, range.to)),
        top: y.at(Math.min(box.high, high)),
        bottom: y.at(Math.max(box.low, low)),
      }),
    ];
  });
  chart.style.touchAction = "none";
  chart.onDrag(
    ({ left, right, top, bottom }) => {
      const x = timeScale(range, chart.clientWidth);
      onSelect({
        ...snap(x.invert(left), x.invert(right)),
        low: Math.floor(y.invert(bottom)),
        high: Math.ceil(y.invert(top)),
      });
    },
    { vertical: true },
  );
  return chart;
}
