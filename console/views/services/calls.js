/** @file The statements and the called hosts of a service, or the statements of a database. */

import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { compact, count, duration } from "../../lib/format.js";
import { link } from "../../lib/url.js";
import { heading, muted, swatch } from "../../ui/parts.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */

const SHOWN = 10;

/** @param {URLSearchParams} query with a `service` or a `database` @param {AbortSignal} signal */
export async function calls(query, signal) {
  /** @type {{ groups: Row[], groups_omitted: number }} */
  const { groups, groups_omitted } = await json(`services/calls?${query}`, { signal });
  if (groups.length === 0) return false;
  const isOfDatabase = query.has("database");
  /** @param {string} q @param {Row} more */
  const traces = (q, more = {}) => link("trace", { q, match: "span", ...more });
  /** @param {string} title @param {string} key @param {(value: number) => string} format */
  const column = (title, key, format) => ({
    title,
    numeric: true,
    wideOnly: !["total_ms", "per_request"].includes(key),
    sortBy: (/** @type {Row} */ row) => row[key],
    cell: (/** @type {Row} */ row) => (row[key] === null ? "–" : format(row[key])),
  });
  /** @param {Row} row */
  const name = ({ name, search }) =>
    h("a", { class: "mono", href: traces(search, { sort: "slowest" }), title: name }, name);
  /** @param {Row} row */
  const other = ({ service, database }) =>
    isOfDatabase
      ? h("a", { href: link("services", { id: service }) }, swatch(service))
      : database
        ? h("a", { href: link("services", { db: database }) }, database)
        : muted("host");
  /** @param {Row} row */
  const failures = ({ errors, search }) =>
    errors > 0 ? h("a", { class: "bad", href: traces(`${search} is_error:true`) }, compact(errors)) : "0";
  const notes = [
    groups_omitted > 0 && `${count(groups_omitted)} with less time are left out`,
    groups.some((row) => row.calls > row.spans) && "Estimated from sampled traces",
  ];
  return [
    heading(isOfDatabase ? "Statements" : "Statements and called hosts", muted(notes.filter(Boolean).join(" · "))),
    table(
      groups,
      [
        { title: "Call", cell: name, sortBy: (row) => row.name },
        { title: isOfDatabase ? "Service" : "To", wideOnly: true, cell: other },
        column("Total time", "total_ms", duration),
        column("Calls", "calls", compact),
        column("Per request", "per_request", compact),
        column("p95", "p95_ms", duration),
        { title: "Failed", numeric: true, sortBy: (row) => row.errors, cell: failures },
      ],
      isOfDatabase ? 5 * SHOWN : SHOWN,
    ),
  ];
}
