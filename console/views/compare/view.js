/** @file Outliers: finds what sets the events in a region of the latency heat map apart from the others. */

import { BANDS_PER_DECADE, bandStart, heatmap } from "../../charts/heatmap.js";
import { sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { BLUE, count, PALETTE, percent, plural } from "../../lib/format.js";
import { searchSql } from "../../lib/search.js";
import { bucketSql, currentRange, iso, rangeKey, rangeParams, rangeSql, stepOf } from "../../lib/time.js";
import { link, param, setParams, watch } from "../../lib/url.js";
import { searchBox } from "../../ui/controls.js";
import { keepActions } from "../../ui/keep.js";
import { button, card, empty, heading, linkButton, muted, swatch, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { rank } from "./rank.js";

/** @import { Cell, Selection } from "../../charts/heatmap.js" */

const SAMPLE_EVENTS = 1000;
const SCORE_MIN = 0.01;
const SELECTED = PALETTE[2];
const BAND_SQL = `CAST(floor(log10(least(greatest(duration_ms, 0.001), 1e9)) * ${BANDS_PER_DECADE}) AS BIGINT)`;

/** @type {import("../../main.js").View} */
export default function compare(page, signal) {
  const content = region("compare");
  page.append(toolbar("Outliers", searchBox(signal), rangePicker(signal)), content);
  return () =>
    content.load([param("q"), rangeKey()], async (loading) => {
      const range = currentRange();
      const step = stepOf(range, 100);
      const where = `duration_ms IS NOT NULL AND ${rangeSql(range)} AND ${searchSql(param("q"))}`;
      const statement = `SELECT ${bucketSql(step)} AS time, ${BAND_SQL} AS band, count(*) AS events FROM events WHERE ${where} GROUP BY 1, 2`;
      const cells = /** @type {Cell[]} */ (await sql(statement, loading));
      if (cells.length === 0)
        return card(empty("No events with a duration", "Change the search or choose a longer time range."));
      const chart = heatmap({ cells, range, step, selection, onSelect: select });
      const result = region("compare");
      watch(["box"], loading, () => {
        chart.redraw();
        result.load([param("box")], (comparing) => differences(where, comparing));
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

/** Samples by a hash of the position, so that a link gives the same result. @param {string} where @param {number} total @param {AbortSignal} signal */
function sample(where, total, signal) {
  const prime = 2_147_483_647;
  const threshold = Math.ceil((prime * SAMPLE_EVENTS) / total);
  return sql(
    `SELECT * FROM events WHERE ${where} AND _seq % ${prime} * 1327217885 % ${prime} < ${threshold} LIMIT ${2 * SAMPLE_EVENTS}`,
    signal,
  );
}

/** @param {string} where @param {AbortSignal} signal */
async function differences(where, signal) {
  const box = selection();
  if (!box)
    return empty(
      "Drag a box around the events that look unusual",
      "Every field is ranked by how much it differs between those events and the rest.",
    );
  const inBox = `timestamp >= '${iso(box.from)}' AND timestamp < '${iso(box.to)}' AND ${BAND_SQL} BETWEEN ${box.low} AND ${box.high - 1}`;
  const [{ total, selected }] = await sql(
    `SELECT count(*) AS total, count(*) FILTER (WHERE ${inBox}) AS selected FROM events WHERE ${where}`,
    signal,
  );
  if (selected === 0 || selected === total)
    return empty(
      `The box contains ${selected === 0 ? "no" : "all"} events`,
      "A comparison needs events inside and outside of it.",
    );
  const [inside, outside] = await Promise.all([
    sample(`${where} AND ${inBox}`, selected, signal),
    sample(`${where} AND NOT (${inBox})`, total - selected, signal),
  ]);
  const { different = [], alike = [] } = Object.groupBy(rank(inside, outside), ({ score }) =>
    score >= SCORE_MIN ? "different" : "alike",
  );
  const [low, high] = [box.low, box.high].map((band) => Number(bandStart(band).toPrecision(6)));
  const q = `${param("q")} duration_ms:>=${low} duration_ms:<${high}`.trim();
  const sampled = inside.length + outside.length;
  return [
    heading(
      "Fields that differ most",
      swatch(`Selection: ${plural(selected, "event")}`, SELECTED),
      swatch(`Baseline: ${count(total - selected)}`, BLUE),
      sampled < total && muted(`(${count(sampled)} sampled)`),
      linkButton("Show events", link("explore", { q, ...rangeParams(box) })),
    ),
    h("div", "differences", different.map(fieldCard)),
    alike.length > 0 &&
      h(
        "details",
        "muted",
        h("summary", {}, `No difference in ${plural(alike.length, "field")}`),
        alike.map(({ field }) => field).join(", "),
      ),
  ];
}

/** @param {ReturnType<typeof rank>[number]} ranked */
function fieldCard({ field, shares, score }) {
  const bar = (/** @type {number} */ share, /** @type {string} */ color) =>
    h("span", { class: "share number", style: { "--share": `${share * 100}%`, "--color": color } }, percent(share));
  return card(
    heading(field, h("span", { class: "badge", title: "Difference, from 0 to 100" }, Math.round(score * 100))),
    shares
      .slice(0, 3)
      .map(({ label, filter, inside, outside }) =>
        button(
          [h("span", "clip grow", label.slice(0, 200)), h("span", "pair", bar(inside, SELECTED), bar(outside, BLUE))],
          () => setParams({ q: `${param("q")} ${filter}`.trim() }),
          { title: `Filter by ${filter.slice(0, 200)}` },
        ),
      ),
  );
}
