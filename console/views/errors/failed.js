/** @file Failed requests without an exception, such as those that a proxy answers with 502. */

import { sql } from "../../lib/api.js";
import { term } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { inEnvironmentSql } from "../../lib/environment.js";
import { count, plural } from "../../lib/format.js";
import { allOf, searchSql } from "../../lib/search.js";
import { currentRange, rangeSql } from "../../lib/time.js";
import { link, param } from "../../lib/url.js";
import { heading, muted, swatch } from "../../ui/parts.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */

const ROWS_MAX = 200;

/** Nothing if there are none. @param {AbortSignal} signal */
export async function failedRequests(signal) {
  const search = allOf("is_request:true is_error:true -error_fingerprint:*", param("q"));
  const rows = await sql(
    `SELECT *, sum(requests) OVER () AS total FROM (
       SELECT service_name AS service, event_name AS operation, http_status AS status, sum(sample_weight) AS requests
       FROM events WHERE ${rangeSql(currentRange())} AND ${inEnvironmentSql(searchSql(search))} GROUP BY 1, 2, 3)
     ORDER BY requests DESC, 1, 2, 3 LIMIT ${ROWS_MAX}`,
    signal,
  );
  if (rows.length === 0) return undefined;
  /** @param {Row} row */
  const traces = ({ service, operation, status }) => {
    const own = [
      service && term("service_name", service),
      term("event_name", operation),
      status ? `http_status:${status}` : "-http_status:*",
    ];
    return h("a", { href: link("trace", { q: allOf(search, ...own), match: "span" }) }, operation);
  };
  return [
    heading(
      `${plural(Math.round(rows[0].total), "failed request")} without an exception`,
      rows.length === ROWS_MAX && muted("Rarer ones are left out"),
    ),
    table(rows, [
      { title: "Operation", cell: traces },
      { title: "Service", cell: (row) => row.service && swatch(row.service) },
      { title: "Status", numeric: true, cell: (row) => `${row.status ?? "–"}` },
      { title: "Requests", numeric: true, cell: (row) => count(row.requests) },
    ]),
  ];
}
