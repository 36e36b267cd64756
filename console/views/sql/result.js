/** @file A query result as a table or as a chart. */
import { legend, lines } from "../../charts/series.js";
import { h } from "../../lib/dom.js";
import { asText } from "../../lib/event.js";
import { compact, count, PALETTE } from "../../lib/format.js";
import { link } from "../../lib/url.js";
import { button, empty, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */

const PAGE_CELLS = 3000;
const BARS_MAX = 50;

/** @param {Row[]} rows @param {string} name */
const isNumeric = (rows, name) => rows.some((row) => typeof row[name] === "number");

/** @param {Row[]} rows @param {string[]} names @returns {HTMLElement} */
export function resultTable(rows, names, shown = Math.ceil(PAGE_CELLS / names.length)) {
  const element = table(
    rows.slice(0, shown),
    names.map((name) => ({ title: name, numeric: isNumeric(rows, name), cell: (row) => cell(row, name) })),
  );
  if (rows.length > shown) {
    element.append(
      button(`Show more (${count(rows.length - shown)} left)`, () => {
        const { scrollTop } = element;
        const longer = resultTable(rows, names, 2 * shown);
        element.replaceWith(longer);
        longer.scrollTop = scrollTop;
      }),
    );
  }
  return element;
}

/** @param {Row} row @param {string} name */
function cell(row, name) {
  if (!Object.hasOwn(row, name)) return muted("null");
  const text = asText(row[name]).slice(0, 2000);
  if (name === "trace_id" || name === "session_id")
    return h("a", { href: link(name.replace("_id", ""), { id: text }) }, text);
  return text.length > 50 ? h("span", { title: text }, text) : text;
}

/** Times without a zone are UTC. @param {string} text */
const timeOf = (text) => Date.parse(/T[\d:.]+$/.test(text) ? `${text}Z` : text);

/** Draws lines if there is a time column, otherwise bars. Text columns name the series. @param {Row[]} rows @param {string[]} names */
export function resultChart(rows, names) {
  const numbers = names.filter((name) => isNumeric(rows, name));
  if (numbers.length === 0) return empty("Nothing to chart", "A chart needs a numeric column.");
  const times = names.filter((name) =>
    rows.every((row) => /^\d{4}-\d\d-\d\d/.test(asText(row[name])) && Number.isFinite(timeOf(row[name]))),
  );
  const labels = names.filter((name) => !numbers.includes(name) && !times.includes(name));
  if (labels.length + times.length === 0 && numbers.length > 1) labels.push(...numbers.splice(0, 1));
  const labelOf = (/** @type {Row} */ row) => labels.map((name) => asText(row[name] ?? null)).join(", ");
  if (times.length === 0) return ranking(rows, numbers[0], labelOf);

  const all = [...Map.groupBy(rows, labelOf)].flatMap(([label, group]) =>
    numbers.map((name) => ({
      name: label && numbers.length === 1 ? label : `${label} ${name}`,
      points: new Map(
        group.filter((row) => typeof row[name] === "number").map((row) => [timeOf(row[times[0]]), row[name]]),
      ),
    })),
  );
  const series = all.slice(0, PALETTE.length).map((one, index) => ({ ...one, color: PALETTE[index] }));
  const from = Math.min(...rows.map((row) => timeOf(row[times[0]])));
  return h(
    "div",
    "scroll",
    h(
      "div",
      "pad row",
      legend(series),
      all.length > series.length && muted(`and ${count(all.length - series.length)} series that are not shown`),
    ),
    lines({ label: "Result", series, range: { from, to: from + 1000 }, step: 0, height: 400 }),
  );
}

/** @param {Row[]} rows @param {string} name of the numeric column @param {(row: Row) => string} labelOf */
function ranking(rows, name, labelOf) {
  const shown = rows.slice(0, BARS_MAX).map((row) => ({ label: labelOf(row), value: Number(row[name] ?? 0) }));
  const highest = Math.max(...shown.map(({ value }) => Math.abs(value)));
  return h(
    "div",
    { class: "ranking pad scroll", tabindex: 0 },
    shown.flatMap(({ label, value }) => [
      h("span", "clip", label),
      h("i", { style: { width: `${(100 * Math.abs(value)) / highest || 0}%` } }),
      h("span", "number", compact(value)),
    ]),
    rows.length > shown.length && muted(`The first ${BARS_MAX} rows`),
  );
}
