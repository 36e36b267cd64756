/** @file Outliers: finds what sets the events in a region of the latency heat map apart from the others. */

import { bandStart, heatmap } from "../../charts/heatmap.js";
import { histogram, json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { BLUE, count, PALETTE, percent, plural } from "../../lib/format.js";
import { allOf } from "../../lib/search.js";
import { bounds, currentRange, iso, rangeKey, rangeParams, stepOf } from "../../lib/time.js";
import { link, navigate, param, setParams, watch } from "../../lib/url.js";
import { growing } from "../../lib/work.js";
import { searchBox } from "../../ui/controls.js";
import { keepActions } from "../../ui/keep.js";
import { button, card, empty, heading, linkButton, muted, swatch, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Cell, Selection } from "../../charts/heatmap.js" */

const SELECTED = PALETTE[2];

/** @type {import("../../main.js").View} */
export default function compare(page, signal) {
  const content = region("compare");
  page.append(toolbar("Outliers", searchBox(signal), rangePicker(signal)), content);
  return () =>
    content.load([param("q"), rangeKey()], async (loading, show) => {
      const range = currentRange();
      const step = stepOf(range, 100);
      /** @param {typeof range} part @param {AbortSignal} reading */
      async function read(part, reading) {
        const cells = await histogram(
          { q: param("q"), by: "duration", bucket_ms: `${step}`, ...bounds(part) },
          reading,
        );
        return cells.map(({ time_ms, key, events }) => ({ time: time_ms, band: Number(key), events }));
      }
      const draw = (/** @type {Cell[]} */ cells) => heatmap({ cells, range, step, selection, onSelect: select });
      const cells = await growing(range, loading, read, (some, note) =>
        show(card(heading("Duration", muted(note)), some.length > 0 && draw(some))),
      );
      if (cells.length === 0)
        return card(empty("No events with a duration", "Change the search or choose a longer time range."));
      const chart = draw(cells);
      const result = region("compare");
      watch(["box"], loading, () => {
        chart.redraw();
        result.load([param("box")], (comparing) => differences(range, comparing));
      });
      const slowest = button("Select the slowest 5%", () => select({ ...range, ...slowestBands(cells) }), {
        class: "small",
      });
      const panel = () => ({
        title: `Duration ${param("q")}`.trim(),
        query: { search: param("q") },
        display: "heatmap",
      });
      return [card(heading("Duration", slowest, keepActions(panel)), chart), result];
    });
}

/** @returns {Selection | undefined} */
function selection() {
  const [from, to, low, high] = param("box").split("_").map(Number);
  return [from, to, low, high].every(Number.isSafeInteger) && from < to && low < high
    ? { from, to, low, high }
    : undefined;
}

/** @param {Selection} box */
const select = ({ from, to, low, high }) => setParams({ box: [from, to, low, high].join("_") });

/** @param {Cell[]} cells */
function slowestBands(cells) {
  const sorted = cells.toSorted((a, b) => b.band - a.band);
  let remaining = 0.05 * cells.reduce((sum, { events }) => sum + events, 0);
  let index = 0;
  while (remaining > sorted[index].events) remaining -= sorted[index++].events;
  return { low: sorted[index].band, high: sorted[0].band + 1 };
}

/** The search for the durations of a box. The outermost bands have all that are beyond them. @param {Selection} box */
function durations({ low, high }) {
  const [from, to] = [low, high].map((band) => Number(bandStart(band).toPrecision(12)));
  return [from > 0.001 && `duration_ms:>=${from}`, to <= 1e9 && `duration_ms:<${to}`].filter(Boolean).join(" ");
}

/** @param {import("../../lib/time.js").Range} range @param {AbortSignal} signal */
async function differences(range, signal) {
  const box = selection();
  if (!box)
    return empty(
      "Drag a box around the events that look unusual",
      "Every field is ranked by how much it differs between those events and the rest.",
    );
  const query = new URLSearchParams({
    q: allOf("duration_ms:*", param("q")),
    selection: `timestamp:>=${iso(box.from)} timestamp:<${iso(box.to)} ${durations(box)}`,
    sample: "true",
    ...bounds(range),
  });
  /** @type {{ total: number, selected: number, is_estimate: boolean, is_partial: boolean, sampled: number, different: Row[], alike: string[] }} */
  const { total, selected, is_estimate, is_partial, sampled, different, alike } = await json(`outliers?${query}`, {
    signal,
  });
  if (selected === 0 || selected === total)
    return empty(
      `The box contains ${selected === 0 ? "no" : "all"} events`,
      "A comparison needs events inside and outside of it.",
    );
  const q = `${param("q")} ${durations(box)}`.trim();
  return [
    heading(
      "Fields that differ most",
      swatch(`Selection: ${plural(selected, "event")}`, SELECTED),
      swatch(`Baseline: ${count(total - selected)}`, BLUE),
      sampled < total && muted(`(${count(sampled)} sampled${is_estimate ? "; the baseline is an estimate" : ""})`),
      linkButton("Show events", link("explore", { q, ...rangeParams(box) })),
    ),
    !different.some((one) => one.is_significant) &&
      h("p", "alert muted", "No field differs more than chance explains. A box with more events may show more."),
    is_partial && muted("These events have too many fields or values, so some were not compared. Narrow the search."),
    h("div", "differences", different.map(fieldCard)),
    alike.length > 0 &&
      h("details", "muted", h("summary", {}, `No difference in ${plural(alike.length, "field")}`), alike.join(", ")),
  ];
}

/** A value of the spans below the events leads to the traces that have both. @param {Row} ranked */
function fieldCard({ field, is_of_descendants: isBelow, values, score, is_significant }) {
  /** @param {string} search */
  const open = (search) =>
    isBelow
      ? navigate(link("trace", { q: allOf(param("q"), search) }))
      : setParams({ q: `${param("q")} ${search}`.trim() });
  const bar = (/** @type {number} */ share, /** @type {string} */ color) =>
    h("span", { class: "share number", style: { "--share": `${share * 100}%`, "--color": color } }, percent(share));
  return card(
    heading(
      field,
      !is_significant && muted("may be chance"),
      h("span", { class: "badge", title: "Difference, from 0 to 100" }, Math.round(score * 100)),
    ),
    isBelow && h("p", "muted below", "In child spans"),
    values
      .slice(0, 3)
      .map((/** @type {Row} */ { value, search, selected, others }) =>
        button(
          [h("span", "clip grow", value ?? "(not set)"), h("span", "pair", bar(selected, SELECTED), bar(others, BLUE))],
          () => open(search),
          { title: search && `${isBelow ? "Traces with" : "Filter by"} ${search}`, disabled: !search },
        ),
      ),
  );
}
