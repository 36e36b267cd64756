/** @file The places at which changes are missing. */
import { quote, sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { dateTime, plural } from "../../lib/format.js";
import { parseTime } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { card, heading, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { ORIGIN, originSql } from "./changes.js";

/** @import { Row } from "../../lib/api.js" */

const GAPS_MAX = 200;
const SHOWN_MAX = 5;

/** The newest gaps of the table in the URL, or of all. One without a table concerns its whole database. @param {string} where @param {AbortSignal} signal */
export function loadGaps(where, signal) {
  const schema = param("schema") ? `db_name = ${quote(param("schema"))}` : "true";
  const ofTable = param("table") ? `db_table IS NULL OR db_table = ${quote(param("table"))} AND ${schema}` : "true";
  return sql(
    `SELECT _shard, _seq, timestamp, db_operation, db_name, db_table, ${ORIGIN}, json_get(context, 'reason') AS reason
    FROM events WHERE event_type = 'cdc' AND event_name = 'cdc.GAP' AND (${ofTable}) AND ${originSql()} AND ${where}
    ORDER BY timestamp DESC LIMIT ${GAPS_MAX}`,
    signal,
  );
}

/** Changes and gaps, newest first. A gap counts as later than a change of its time. @param {Row[]} events @param {Row[]} gaps */
export const withGaps = (events, gaps) =>
  [...gaps, ...events].sort((a, b) => parseTime(b.timestamp) - parseTime(a.timestamp));

/** @param {Row[]} gaps @returns {HTMLElement | false} */
export function gapsCard(gaps) {
  if (gaps.length === 0) return false;
  const more = gaps.length === GAPS_MAX ? " or more" : "";
  const place = (/** @type {Row} */ gap) =>
    gap.db_table ? `${gap.db_name}.${gap.db_table}` : `all tables of ${gap.database}`;
  return card(
    heading(h("span", "badge bad", plural(gaps.length, "gap"), more), muted("Changes are missing before these times")),
    table(gaps.slice(0, SHOWN_MAX), [
      { title: "Table", cell: place },
      { title: "Reason", cell: (gap) => gap.reason },
      { title: "Time", numeric: true, cell: (gap) => h("span", "mono muted", dateTime(parseTime(gap.timestamp))) },
    ]),
  );
}
