/** @file The requests of one service by their status. */

import { h } from "../../lib/dom.js";
import { count, percent } from "../../lib/format.js";
import { link } from "../../lib/url.js";
import { heading } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { totals } from "../dashboards/run.js";

/** @import { Row } from "../../lib/api.js" */

/** By the first digit of a status. */
const MEANINGS = ["", "Information", "Success", "Redirection", "Mistake of the client", "Failure of the server"];

/** @param {string} search for the service @param {AbortSignal} signal */
export async function statuses(search, signal) {
  const found = await totals({ measure: "requests", search, by: "http_status" }, signal);
  const rows = found.rows.map((row) => ({ ...row, status: Number(row.labels.http_status ?? 0) }));
  if (!rows.some((row) => row.status)) return false;
  rows.sort((a, b) => (a.status || Infinity) - (b.status || Infinity));
  const total = rows.reduce((sum, row) => sum + row.value, 0);
  /** @param {Row} row */
  const traces = ({ status, events }) =>
    h("a", { href: link("trace", { q: events, match: "span" }) }, status ? `${status}` : "None");
  /** @param {Row} row */
  const meaning = ({ status }) => h("span", status >= 500 ? "bad" : "", MEANINGS[Math.floor(status / 100)] ?? "");
  return [
    heading("Requests by status"),
    table(rows, [
      { title: "Status", cell: traces },
      { title: "Meaning", cell: meaning },
      { title: "Requests", numeric: true, cell: (row) => count(row.value) },
      { title: "Share", numeric: true, cell: (row) => percent(row.value / total) },
    ]),
  ];
}
