/** @file A query result as a table. */
import { h } from "../../lib/dom.js";
import { asText } from "../../lib/event.js";
import { link } from "../../lib/url.js";
import { muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */

const PAGE_CELLS = 3000;

/** @param {Row[]} rows @param {string} name */
export const isNumeric = (rows, name) => rows.some((row) => typeof row[name] === "number");

/** @param {Row[]} rows @param {string[]} names */
export const resultTable = (rows, names) =>
  table(
    rows,
    names.map((name) => ({
      title: name,
      numeric: isNumeric(rows, name),
      cell: (row) => cell(row, name),
      sortBy: (row) => (typeof row[name] === "number" ? row[name] : asText(row[name]) || undefined),
    })),
    Math.ceil(PAGE_CELLS / names.length),
  );

/** @param {Row} row @param {string} name */
function cell(row, name) {
  if (!Object.hasOwn(row, name)) return muted("null");
  const text = asText(row[name]).slice(0, 2000);
  if (name === "trace_id" || name === "session_id")
    return h("a", { href: link(name.replace("_id", ""), { id: text }) }, text);
  return text.length > 50 ? h("span", { title: text }, text) : text;
}
