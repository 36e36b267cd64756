/** @file Failed requests without an exception, such as those that a proxy answers with 502. */

import { h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { allOf } from "../../lib/search.js";
import { link, param } from "../../lib/url.js";
import { heading, swatch } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { leftOut } from "../../ui/unseen.js";
import { totals } from "../dashboards/run.js";

/** Nothing if there are none. @param {AbortSignal} signal */
export async function failedRequests(signal) {
  const query = { measure: "failed_requests", search: allOf("is_error:true -error_fingerprint:*", param("q")) };
  const { rows, isCut } = await totals({ ...query, by: ["service_name", "event_name", "http_status"] }, signal);
  if (rows.length === 0) return undefined;
  const counted = isCut ? (await totals(query, signal)).rows : rows;
  const total = counted.reduce((sum, row) => sum + row.value, 0);
  return [
    heading(`${plural(Math.round(total), "failed request")} without an exception`, isCut && leftOut("Rarer ones")),
    table(rows, [
      {
        title: "Operation",
        cell: (row) => h("a", { href: link("trace", { q: row.events, match: "span" }) }, row.labels.event_name),
      },
      { title: "Service", cell: (row) => swatch(row.labels.service_name) },
      { title: "Status", numeric: true, cell: (row) => row.labels.http_status ?? "–" },
      { title: "Requests", numeric: true, cell: (row) => count(row.value) },
    ]),
  ];
}
