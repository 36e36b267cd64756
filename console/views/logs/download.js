/** @file Saves the lines of the search as a file. A file that lacks some says so in its name, and so does the page. */

import { ApiError, incomplete, request } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { orderSql } from "../../lib/event.js";
import { count, plural } from "../../lib/format.js";
import { beyond } from "../../lib/newest.js";
import { currentRange, rangeSql } from "../../lib/time.js";
import { chosenFields, fieldText, selectList } from "../../ui/columns.js";
import { button } from "../../ui/parts.js";
import { linesSql } from "./lines.js";

/** @import { Row } from "../../lib/api.js" */
/** @typedef {{ extension: string, header: (fields: string[]) => string, line: (event: Row, fields: string[]) => string }} Format */

const LINES_MAX = 50_000;
const CHARS_MAX = 50_000_000;
/** The most that runs as a search. */
const PAGE_ROWS = 10_000;

/** A spreadsheet runs a cell that begins like a formula, also in quotes. @param {string} text */
const cell = (text) => `"${text.replace(/^(?=\s*[=+\-@]|[\t\r])/, "'").replaceAll('"', '""')}"`;

/** @type {Record<string, Format>} */
const FORMATS = {
  CSV: {
    extension: "csv",
    // Excel takes a file without this mark for another encoding.
    header: (fields) => `\ufeff${fields.map(cell).join()}\r\n`,
    line: (event, fields) => `${fields.map((field) => cell(fieldText(event, field))).join()}\r\n`,
  },
  JSON: {
    extension: "ndjson",
    header: () => "",
    line(event, fields) {
      const members = fields.map((field) => [field, event[field] ?? (fieldText(event, field) || undefined)]);
      return `${JSON.stringify(Object.fromEntries(members))}\n`;
    },
  },
};

/** The rows of a statement as they arrive. @param {string} sql @param {AbortSignal} signal @returns {AsyncGenerator<Row>} */
async function* rowsOf(sql, signal) {
  const { body } = await request("sql", { body: { sql, format: "ndjson" }, signal, isPlain: true });
  const reader = /** @type {NonNullable<typeof body>} */ (body).pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const { value } = await reader.read().catch(incomplete);
    if (value === undefined) return rest && incomplete();
    const lines = value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    for (const line of lines) {
      const row = JSON.parse(line);
      if (row._error) throw new ApiError(row._error, 0);
      yield row;
    }
  }
}

/** The lines of the search, newest first. @param {AbortSignal} signal @returns {AsyncGenerator<Row>} */
async function* matches(signal) {
  const where = `${rangeSql(currentRange())} AND ${linesSql()}`;
  const select = `SELECT ${await selectList()} FROM events WHERE ${where}`;
  for (let [after, rows] = ["", PAGE_ROWS]; rows === PAGE_ROWS;) {
    let last;
    rows = 0;
    for await (last of rowsOf(`${select} ${after} ORDER BY ${orderSql("DESC")} LIMIT ${PAGE_ROWS}`, signal)) {
      rows++;
      yield last;
    }
    if (last) after = `AND ${beyond(last, "<")}`;
  }
}

/** Returns the text of each line, and the reason if more match. @param {Format} format @param {string[]} fields @param {AbortSignal} signal */
async function collect(format, fields, signal) {
  const [lines, ended] = [/** @type {string[]} */ ([]), new AbortController()];
  let chars = 0;
  try {
    for await (const event of matches(AbortSignal.any([signal, ended.signal]))) {
      if (lines.length === LINES_MAX || chars > CHARS_MAX)
        return { lines, reason: "That is the limit of a download. Narrow the search or the time range." };
      lines.push(format.line(event, fields));
      chars += lines[lines.length - 1].length;
    }
    return { lines };
  } catch (error) {
    return { lines, reason: /** @type {Error} */ (error).message };
  } finally {
    ended.abort();
  }
}

/** A button for each format, and the result of the last click. @param {AbortSignal} signal */
export function downloads(signal) {
  const status = h("span", { role: "status" });
  const buttons = Object.entries(FORMATS).map(([name, format]) =>
    button(`Download ${name}`, () => save(format), { class: "small" }),
  );
  let href = "";
  signal.addEventListener("abort", () => URL.revokeObjectURL(href));

  /** @param {string} text */
  function report(text, { isBusy = false, isBad = false } = {}) {
    for (const one of buttons) one.disabled = isBusy;
    status.className = isBad ? "warn" : "muted";
    status.textContent = text;
  }

  /** @param {Format} format */
  async function save(format) {
    report("Reading the lines…", { isBusy: true });
    const fields = [...new Set(["timestamp", "log_level", ...chosenFields(), "log_message"])];
    const { lines, reason } = await collect(format, fields, signal);
    if (signal.aborted) return;
    if (lines.length === 0) return report(`Nothing was saved. ${reason ?? "No lines match."}`, { isBad: true });
    URL.revokeObjectURL(href);
    href = URL.createObjectURL(new Blob([format.header(fields), lines.join("")], { type: "application/octet-stream" }));
    h("a", { href, download: `logs${reason ? "-incomplete" : ""}.${format.extension}` }).click();
    if (reason) report(`The file has only the newest ${count(lines.length)} of the lines. ${reason}`, { isBad: true });
    else report(`Saved ${plural(lines.length, "line")}.`);
  }
  return h("span", "row download", buttons, status);
}
