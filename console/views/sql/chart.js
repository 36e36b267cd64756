/** @file A query result as a chart: over time if the x column has times, otherwise a bar for each number of each row. */
import { TimeChart } from "../../charts/time/chart.js";
import { columnsOf, SERIES_MAX } from "../../charts/time/columns.js";
import { h, place } from "../../lib/dom.js";
import { asText } from "../../lib/event.js";
import { compact, count, duration, GREY, PALETTE, plural } from "../../lib/format.js";
import { DAY } from "../../lib/time.js";
import { formatOf } from "../../lib/units.js";
import { param, setParams } from "../../lib/url.js";
import { empty, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { isNumeric } from "./result.js";

/** @import { Row } from "../../lib/api.js" */
/** @typedef {ReturnType<typeof rolesOf>} Roles */

export const CHART_PARAMS = ["x", "y", "series", "draw"];
const PAGE_BARS = 50;
const NONE = "-";
/** @type {Record<string, "stacked" | "bars">} */
const KINDS = { bars: "stacked", "side by side": "bars" };

/** Times without a zone are UTC. @param {string} text */
const timeOf = (text) => Date.parse(/T[\d:.]+$/.test(text) ? `${text}Z` : text);

/** @param {Row} row @param {string[]} names */
const labelOf = (row, names) => names.map((name) => asText(row[name] ?? null)).join(", ");

/** @param {Row[]} rows @param {string[]} names */
const repeats = (rows, names) => rows.length - new Set(rows.map((row) => labelOf(row, names))).size;

/** Shows rows, always in the same element and chart. */
export function resultChart() {
  const picture = h("div", "stack grow picture");
  const chart = new TimeChart({ height: 0 });
  /** @type {Roles | undefined} */
  let roles;
  return {
    /** @param {Row[]} rows @param {string[]} names */
    show(rows, names) {
      roles = rolesOf(rows, names);
      place(picture, [content(chart, rows, names, roles)].flat(2));
      return picture;
    },
    /** The chart that is shown, if any. @param {string} statement */
    panelOf: (statement) => roles && roles.values.length > 0 && chartPanel(statement, roles),
  };
}

/** A panel finds the roles of columns by their types. Other roles need an outer query. @param {string} statement @param {Roles} roles */
function chartPanel(statement, { x, by, values, isOverTime, isPlain }) {
  const column = (/** @type {string} */ name) => `"${name.replaceAll('"', '""')}"`;
  const keys = [...new Set([x, ...by])]
    .filter((name) => name && !values.includes(name))
    .map(
      (name) =>
        `CAST(${column(name)} AS ${isOverTime && name === x ? "TIMESTAMP" : "TEXT"}) AS ${column(name === "value" ? "label" : name)}`,
    );
  const sums = values.map(
    (name) => `sum(${column(name)}) AS ${column(name === "value" && values.length > 1 ? "Value" : name)}`,
  );
  const groups = keys.length > 0 ? ` GROUP BY ${keys.map((_, at) => at + 1).join(", ")}` : "";
  const outer = `SELECT ${[...keys, ...sums].join(", ")} FROM (\n${statement.replace(/[\s;]+$/, "")}\n)${groups}`;
  const format = formatOf(values);
  return {
    title: values.join(", "),
    query: { sql: isPlain ? statement : outer },
    display: isOverTime && !KINDS[param("draw")] ? "lines" : "bars",
    unit: format && (format === duration ? "ms" : "By"),
  };
}

/** The columns of the axes and the series, from the URL or guessed. @param {Row[]} rows @param {string[]} names */
function rolesOf(rows, names) {
  const numbers = names.filter((name) => isNumeric(rows, name));
  const times = names.filter((name) =>
    rows.every((row) => /^\d{4}-\d\d-\d\d/.test(asText(row[name])) && Number.isFinite(timeOf(row[name]))),
  );
  const texts = names.filter((name) => !numbers.includes(name) && !times.includes(name));
  const chosen = (/** @type {string} */ key, /** @type {string[]} */ among) =>
    among.find((name) => name === param(key));
  const x = chosen("x", names) ?? times[0] ?? texts[0] ?? (rows.length > 1 && numbers.length > 1 ? numbers[0] : "");
  const others = numbers.filter((name) => name !== x);
  let by = texts.filter((name) => name !== x);
  // In `GROUP BY time, http_status`, the first number names the series.
  if (by.length === 0 && others.length > 1 && x && repeats(rows, [x]) > 0) by = others.slice(0, 1);
  if (param("series") === NONE) by = [];
  else if (chosen("series", names)) by = [param("series")];
  const values = chosen("y", numbers) ? [param("y")] : others.filter((name) => !by.includes(name));
  const isOverTime = times.includes(x);
  const labels = [x, ...by].filter(Boolean);
  const isPlain =
    labels.length + values.length === names.length &&
    labels.every((name) => texts.includes(name) || (name === x && isOverTime)) &&
    (values.length === 1 || !values.includes("value")) &&
    repeats(rows, labels) === 0;
  return { numbers, x, by, values, isOverTime, isPlain };
}

/** @param {TimeChart} chart @param {Row[]} rows @param {string[]} names @param {Roles} roles */
function content(chart, rows, names, { numbers, x, by, values, isOverTime }) {
  if (numbers.length === 0) return empty("Nothing to chart", "A chart needs a numeric column.");
  /** @param {string} label @param {string} name @param {string} fallback @param {string[]} options */
  const choice = (label, name, fallback, options) =>
    h(
      "label",
      {},
      label,
      h(
        "select",
        { name, onchange: (event) => setParams({ [name]: event.target.value }) },
        h("option", { value: "" }, fallback),
        options.map((value) =>
          h("option", { value, selected: value === param(name) }, value === NONE ? "none" : value),
        ),
      ),
    );
  const guess = (/** @type {string} */ key, /** @type {string[]} */ columns) =>
    param(key) ? "automatic" : `${columns.join(", ") || "none"} (automatic)`;
  return [
    h(
      "div",
      "row pad",
      choice("X", "x", guess("x", [x]), names),
      choice("Value", "y", guess("y", values), numbers),
      choice("Series", "series", guess("series", by), [NONE, ...names]),
      isOverTime && choice("As", "draw", "lines", Object.keys(KINDS)),
    ),
    values.length === 0
      ? empty("Nothing to chart", "Choose a value.")
      : isOverTime
        ? overTime(chart, rows, x, values, by)
        : ranking(rows, [x, ...by].filter(Boolean), values),
  ];
}

/** The width of the buckets that these times start, or 0 if they are single moments. @param {number[]} times */
function bucketOf(times) {
  const sorted = [...new Set(times)].sort((a, b) => a - b);
  const gaps = sorted.slice(1).map((time, index) => time - sorted[index]);
  if (gaps.length === 0) return 0;
  /** @type {(a: number, b: number) => number} */
  const divisor = (a, b) => (b === 0 ? a : divisor(b, a % b));
  const [least, common] = [Math.min(...gaps), gaps.reduce(divisor)];
  // Months, and days in a time zone, differ in length.
  if (least >= 28 * DAY) return least;
  if (least >= DAY * 0.95 && common < DAY && common % 1_800_000 === 0) return least < 6.5 * DAY ? DAY : 7 * DAY;
  return common % 1000 === 0 ? common : 0;
}

/** @param {TimeChart} chart @param {Row[]} rows @param {string} x @param {string[]} values @param {string[]} by */
function overTime(chart, rows, x, values, by) {
  /** @param {[number, number][]} pairs */
  const added = (pairs) =>
    pairs.reduce((points, [time, value]) => points.set(time, (points.get(time) ?? 0) + value), new Map());
  const all = [...Map.groupBy(rows, (row) => labelOf(row, by))].flatMap(([label, group]) =>
    values.map((name) => ({
      name: label && values.length === 1 ? label : `${label} ${name}`.trim(),
      points: added(group.filter((row) => typeof row[name] === "number").map((row) => [timeOf(row[x]), row[name]])),
    })),
  );
  const size = (/** @type {(typeof all)[0]} */ { points }) => [...points.values()].reduce((a, b) => a + Math.abs(b), 0);
  if (all.length > PALETTE.length) all.sort((a, b) => size(b) - size(a));
  const rest = all.splice(SERIES_MAX);
  /** @type {import("../../charts/time/columns.js").Points[]} */
  const series = all;
  const kind = KINDS[param("draw")] ?? "lines";
  const isStacked = kind === "stacked";
  if (isStacked && rest.length > 0)
    series.push({
      name: `${count(rest.length)} other`,
      color: GREY,
      points: added(rest.flatMap(({ points }) => [...points])),
    });
  const times = rows.map((row) => timeOf(row[x]));
  const from = Math.min(...times);
  chart.setData({
    ...columnsOf(series, bucketOf(times)),
    label: "Result",
    kind,
    range: { from, to: from + 1000 },
    fitsValues: true,
    format: formatOf(values),
  });
  const repeated = repeats(rows, [x, ...by]);
  return [
    repeated > 0 &&
      h(
        "p",
        "alert warn",
        `The time of ${plural(repeated, "row")} occurs earlier in the same series, and their values are added. Choose a series, or group by the time.`,
      ),
    !isStacked && rest.length > 0 && h("p", "pad muted", `${count(rest.length)} smaller series are not shown.`),
    chart.legend.element,
    chart.element,
  ];
}

/** @param {Row[]} rows @param {string[]} labels @param {string[]} values */
function ranking(rows, labels, values) {
  const columns = values.map((name, index) => {
    const highest = Math.max(...rows.map((row) => Math.abs(row[name]) || 0));
    const style = (/** @type {number} */ value) => ({
      "--share": `${Math.abs(value) / highest || 0}`,
      "--color": PALETTE[index % PALETTE.length],
    });
    return {
      title: name,
      sortBy: (/** @type {Row} */ row) => row[name],
      cell: (/** @type {Row} */ { [name]: value }) =>
        value === undefined
          ? muted("null")
          : [h("span", "number", (formatOf([name]) ?? compact)(Number(value))), h("i", { style: style(value) })],
    };
  });
  const label = {
    title: labels.join(", ") || "Row",
    cell: (/** @type {Row} */ row) => labelOf(row, labels),
    sortBy: (/** @type {Row} */ row) => labelOf(row, labels),
  };
  return h("div", "ranking", table(rows, [label, ...columns], PAGE_BARS));
}
