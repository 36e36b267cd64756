/** @file A table whose rows are sorted by a click on a header. */
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: T) => import("../lib/dom.js").Child | import("../lib/dom.js").Child[]} cell
 * @property {boolean} [numeric] aligns to the right, and sorts the largest first
 * @property {boolean} [wideOnly] hides it on a phone
 * @property {(row: T) => number | string | null | undefined} [sortBy] by default what the cell shows; rows without a value come last
 */

/** The factors of the units in `lib/format.js`. @type {Record<string, number>} */
const UNITS = { µs: 1e-3, s: 1e3, min: 6e4, h: 36e5, k: 1e3, M: 1e6, B: 1e9, " B": 1 };
const QUANTITY = /^[<≥+]? ?([−-]?\d[\d,]*(?:\.\d+)?)(?:( B)\b| ?(?:([KMGT])iB|(µs|ms|s|min|h|k|M|B)\b))?/;
const collator = new Intl.Collator(undefined, { numeric: true });

/** Reads the number at the start of a cell, such as `1,200`, `1.2 s` or `3:05`. @param {string} text */
export function quantityOf(text) {
  const [, minutes, seconds] = /^(\d+):(\d\d)$/.exec(text) ?? [];
  if (minutes) return 60 * Number(minutes) + Number(seconds);
  const [, digits, plain, binary, unit] = QUANTITY.exec(text) ?? [];
  const factor = binary ? 1024 ** ("KMGT".indexOf(binary) + 1) : (UNITS[plain ?? unit] ?? 1);
  return digits === undefined ? undefined : factor * Number(digits.replaceAll(",", "").replace("−", "-"));
}

/** @template T @param {T[]} rows @param {Column<T>[]} columns @param {number} shown further rows are behind a button */
export function table(rows, columns, shown = Infinity) {
  /** @typedef {{ row: T, element?: HTMLElement }} Line */
  /** @type {Line[]} */
  const lines = rows.map((row) => ({ row }));
  const classes = columns.map(({ numeric, wideOnly }) =>
    [numeric && "number", wideOnly && "wide-only"].filter(Boolean).join(" "),
  );
  /** @param {Line} line */
  function elementOf(line) {
    line.element ??= h(
      "tr",
      {},
      columns.map(({ cell }, index) => h("td", classes[index], cell(line.row))),
    );
    return line.element;
  }
  const body = h("tbody");
  const more = h("button", { type: "button", onclick: () => draw(2) });
  function draw(growth = 1) {
    shown *= growth;
    body.replaceChildren(...lines.slice(0, shown).map(elementOf));
    more.textContent = `Show more (${count(rows.length - shown)} left)`;
    if (rows.length <= shown) more.remove();
  }
  const headers = columns.map(({ title, numeric, sortBy }, index) => {
    /** @param {Line} line */
    function keyOf(line) {
      if (sortBy) return sortBy(line.row);
      const text = elementOf(line).children[index].textContent ?? "";
      return (numeric ? quantityOf(text) : undefined) ?? (/^(–|)$/.test(text) ? undefined : text);
    }
    const header = h("th", classes[index]);
    const sort = () => {
      const isDescending = header.ariaSort ? header.ariaSort === "ascending" : numeric;
      for (const other of headers) other.ariaSort = null;
      header.ariaSort = isDescending ? "descending" : "ascending";
      const keys = new Map(lines.map((line) => [line, keyOf(line)]));
      lines.sort((a, b) => compare(keys.get(a), keys.get(b), isDescending ? -1 : 1));
      draw();
    };
    // Columns of pictures or of the same links have no order.
    const differs = title && lines.some((line) => keyOf(line) !== keyOf(lines[0]));
    header.append(differs ? h("button", { type: "button", class: "sort", onclick: sort }, title) : title);
    return header;
  });
  const element = h(
    "div",
    { class: "scroll", tabindex: 0 },
    h("table", {}, h("thead", {}, h("tr", {}, headers)), body),
    more,
  );
  draw();
  return element;
}

/** @param {unknown} a @param {unknown} b @param {number} direction */
function compare(a, b, direction) {
  const [lacksA, lacksB] = [a, b].map((value) => Number(value === null || value === undefined));
  if (lacksA || lacksB) return lacksA - lacksB;
  return direction * (typeof a === "number" && typeof b === "number" ? a - b : collator.compare(`${a}`, `${b}`));
}
