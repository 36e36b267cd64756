/** @file The requests of one service by their status. */

import { sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { inEnvironmentSql } from "../../lib/environment.js";
import { count, percent } from "../../lib/format.js";
import { searchSql } from "../../lib/search.js";
import { currentRange, rangeSql } from "../../lib/time.js";
import { link } from "../../lib/url.js";
import { heading } from "../../ui/parts.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */

/** By the first digit of a status. */
const MEANINGS = ["", "Information", "Success", "Redirection", "Mistake of the client", "Failure of the server"];

/** @param {string} search for the service @param {AbortSignal} signal */
export async function statuses(search, signal) {
  const requests = `${search} is_request:true`;
  const rows = await sql(
    `SELECT http_status AS status, sum(sample_weight) AS requests FROM events
     WHERE ${rangeSql(currentRange())} AND ${inEnvironmentSql(searchSql(requests))} GROUP BY 1 ORDER BY 1 LIMIT 200`,
    signal,
  );
  if (!rows.some((row) => row.status)) return false;
  const total = rows.reduce((sum, row) => sum + row.requests, 0);
  /** @param {Row} row */
  const traces = ({ status }) => {
    const q = `${requests} ${status ? `http_status:${status}` : "-http_status:*"}`;
    return h("a", { href: link("trace", { q, match: "span" }) }, status ? `${status}` : "None");
  };
  /** @param {Row} row */
  const meaning = ({ status }) => h("span", status >= 500 ? "bad" : "", MEANINGS[Math.floor(status / 100)] ?? "");
  return [
    heading("Requests by status"),
    table(rows, [
      { title: "Status", cell: traces },
      { title: "Meaning", cell: meaning },
      { title: "Requests", numeric: true, cell: (row) => count(row.requests) },
      { title: "Share", numeric: true, cell: (row) => percent(row.requests / total) },
    ]),
  ];
}
