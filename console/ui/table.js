/** @file A plain table. */
import { h } from "../lib/dom.js";

/**
 * @template T
 * @param {T[]} rows
 * @param {{ title: string, cell: (row: T) => import("../lib/dom.js").Child | import("../lib/dom.js").Child[], numeric?: boolean }[]} columns
 */
export function table(rows, columns) {
  const head = h(
    "tr",
    {},
    columns.map(({ title, numeric }) => h("th", numeric ? "number" : "", title)),
  );
  const body = rows.map((row) =>
    h(
      "tr",
      {},
      columns.map(({ cell, numeric }) => h("td", numeric ? "number" : "", cell(row))),
    ),
  );
  return h("div", { class: "scroll", tabindex: 0 }, h("table", {}, h("thead", {}, head), h("tbody", {}, body)));
}
