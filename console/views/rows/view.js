/** @file Rows: the tables that changed, the rows of a table that changed last, and the history of a row. */
import { sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { refOf } from "../../lib/event.js";
import { count, dateTime, plural } from "../../lib/format.js";
import { searchSql } from "../../lib/search.js";
import { currentRange, parseTime, rangeKey, rangeSql } from "../../lib/time.js";
import { link, linkWith, param, submit } from "../../lib/url.js";
import { detailsPanel, searchBox } from "../../ui/controls.js";
import { button, card, empty, heading, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { cellValue, differences } from "../../ui/row-change.js";
import { table } from "../../ui/table.js";
import { leftOut } from "../../ui/unseen.js";
import { personLink } from "../../ui/visits.js";
import { findAuthors, isGap, isRemoval, loadChanges, ORIGIN, placeOf, rowKey, tableOf, withValues } from "./changes.js";
import { gapsCard, loadGaps, withGaps } from "./gaps.js";
import { history } from "./history.js";
import { operationBadge } from "./parts.js";

/** @import { Row } from "../../lib/api.js" */

const TABLES_MAX = 1000;
const CHANGES_MAX = 500;
const ROWS_MAX = 100;
const SUMMARY_COLUMNS_MAX = 6;
const OPERATIONS = { Inserts: "INSERT", Updates: "UPDATE", Deletes: "DELETE" };

/** @type {import("../../main.js").View} */
export default function rows(page, signal) {
  const path = h("nav", { class: "row crumbs", "aria-label": "Path" });
  const content = region("db-rows grow");
  const controls = param("id")
    ? [h("span", "grow"), button("Refresh", () => submit())]
    : [searchBox(signal, "Search: db_row_id:5 OR db_after.status:failed"), ...rangePicker(signal)];
  page.append(toolbar("Rows", path, controls), h("div", "split", content, detailsPanel(signal)));
  return () => {
    const [table, schema, database, server, id] = ["table", "schema", "database", "server", "id"].map((name) =>
      param(name),
    );
    path.replaceChildren();
    if (table) path.append(h("a", { href: link("rows") }, "Tables"), muted("/"));
    if (table)
      path.append(id ? h("a", { href: link("rows", { table, schema, database, server }) }, table) : h("b", {}, table));
    if (table && id) path.append(muted("/"), h("b", "clip", id));
    content.load([table, schema, database, server, param("q"), rangeKey()], id && table ? history : list);
  };
}

const selection = () => `${rangeSql(currentRange())} AND ${searchSql(param("q"))}`;

/** The tables, or the rows of one. Gaps are shown whatever the search is. @param {AbortSignal} signal @returns {Promise<(HTMLElement | false)[]>} */
async function list(signal) {
  const gaps = loadGaps(rangeSql(currentRange()), signal);
  const [found, content] = await Promise.all([gaps, param("table") ? recentRows(gaps, signal) : tables(signal)]);
  return [gapsCard(found), content];
}

const nothing = () =>
  card(
    empty(
      "No database changes match",
      "Try a longer time range, or send changes with “watershed cdc postgres” or Debezium.",
    ),
  );

/** @param {Row} row */
const lastChange = ({ timestamp }) => h("span", "mono muted", dateTime(parseTime(timestamp)));

/** @param {AbortSignal} signal */
async function tables(signal) {
  const counts = Object.values(OPERATIONS).map(
    (name) => `count(*) FILTER (WHERE db_operation = '${name}') AS "${name}"`,
  );
  const found = await sql(
    `SELECT db_name, db_table, ${ORIGIN}, count(*) AS changes, ${counts}, max(timestamp) AS timestamp FROM events
    WHERE event_type = 'cdc' AND db_table IS NOT NULL AND db_operation IS DISTINCT FROM 'GAP' AND ${selection()}
    GROUP BY 1, 2, 3, 4 ORDER BY 5 DESC, 2, 3 LIMIT ${TABLES_MAX}`,
    signal,
  );
  if (found.length === 0) return nothing();
  const name = (/** @type {Row} */ row) => [
    h("a", { href: link("rows", { ...tableOf(row), q: param("q") }) }, row.db_table),
    " ",
    muted(placeOf(row, found)),
  ];
  return card(
    heading(plural(found.length, "table"), found.length === TABLES_MAX && leftOut("Tables with fewer changes")),
    table(found, [
      { title: "Table", sortBy: (row) => row.db_table, cell: name },
      ...Object.entries({ Changes: "changes", ...OPERATIONS }).map(([title, field]) => ({
        title,
        numeric: true,
        sortBy: (/** @type {Row} */ row) => row[field],
        cell: (/** @type {Row} */ row) => count(row[field]),
      })),
      { title: "Last change", numeric: true, sortBy: (row) => row.timestamp, cell: lastChange },
    ]),
  );
}

/** @param {Promise<Row[]>} gaps @param {AbortSignal} signal */
async function recentRows(gaps, signal) {
  const events = await loadChanges(selection(), CHANGES_MAX, signal);
  if (events.length === 0) return nothing();
  // A search leaves changes out, across which values cannot be compared.
  const all = param("q") ? events.flatMap((event) => withValues([event])) : withValues(withGaps(events, await gaps));
  const changes = all.filter(({ event }) => !isGap(event));
  const byRow = Map.groupBy(changes, ({ event }) => (event.db_row_id === undefined ? event : rowKey(event)));
  const newest = [...byRow.values()].slice(0, ROWS_MAX).map(([change]) => change);
  const authorOf = await findAuthors(
    newest.map(({ event }) => event),
    signal,
  );
  const author = (/** @type {Row} */ event) => {
    const { person, service } = authorOf(event);
    return person ? personLink(person) : muted(service);
  };
  const isCut = events.length === CHANGES_MAX || byRow.size > ROWS_MAX;
  const rows = table(newest, [
    { title: "Row", cell: ({ event }) => rowLink(event) },
    { title: "Last change", cell: summary },
    { title: "By", cell: ({ event }) => author(event) },
    { title: "Time", numeric: true, sortBy: ({ event }) => event.timestamp, cell: ({ event }) => lastChange(event) },
  ]);
  rows.classList.add("recent");
  return card(heading(plural(newest.length, "row"), isCut && leftOut("Rows that changed earlier")), rows);
}

/** @param {Row} event */
function rowLink(event) {
  const id = event.db_row_id;
  const href = id ? link("rows", { ...tableOf(event), id }) : linkWith({ event: refOf(event) });
  return h("a", { class: "mono", href }, id || (event.db_operation === "TRUNCATE" ? "all rows" : "no key"));
}

/** @param {import("./changes.js").Change} change */
function summary({ event, earlier }) {
  const columns = isRemoval(event) ? [] : differences(event, earlier).filter(({ state }) => state !== "same");
  const shown = columns
    .slice(0, SUMMARY_COLUMNS_MAX)
    .map(({ name, before, after }) =>
      h("span", "column", muted(name), " ", before ? [cellValue(before), " → "] : [], cellValue(after)),
    );
  return [operationBadge(event), ...shown];
}
