/** @file Loads the changes of database rows, with the values before each and who made it. */
import { quote, sql } from "../../lib/api.js";
import { namePersons } from "../../lib/persons.js";
import { DAY, parseTime, rangeSql } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { differences } from "../../ui/row-change.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Values } from "../../ui/row-change.js" */
/** @typedef {{ event: Row, earlier: Values, later: Values }} Change an event, with what is known of its row before and after it */

/** Larger values are left to the details of their event. */
const VALUES_CHARS_MAX = 65_536;
const IS_LARGE = `coalesce(length(db_before), 0) + coalesce(length(db_after), 0) > ${VALUES_CHARS_MAX}`;

/** The names of a change's database and server, as `cdc postgres` and Debezium send them. */
const ORIGINS = {
  database: "coalesce(json_get(context, 'database'), json_get(context, 'source.db'))",
  server: "coalesce(json_get(context, 'cluster'), json_get(context, 'source.name'))",
};
export const ORIGIN = Object.entries(ORIGINS).map(([name, value]) => `${value} AS "${name}"`);

/** The condition for the database in the URL. */
export const originSql = () =>
  Object.entries(ORIGINS)
    .map(([name, value]) => (param(name) ? `${value} = ${quote(param(name))}` : "true"))
    .join(" AND ");

/** The parameters of a link to the table of a change. @param {Row} event */
export const tableOf = ({ db_table, db_name, database, server }) => ({
  table: db_table,
  schema: db_name,
  database,
  server,
});

/** The schema of a table, with as much of its origin as tells it from the others. @param {Row} event @param {Row[]} all */
export function placeOf({ db_name, database, server }, all) {
  const hasOtherDatabase = all.some((other) => other.database !== database);
  const hasOtherServer = all.some((other) => other.database === database && other.server !== server);
  const names = [hasOtherDatabase && database !== db_name && database, db_name].filter(Boolean).join(".");
  return hasOtherServer && server ? `${names} on ${server}` : names;
}

/** The newest changes of the table in the URL, newest first. @param {string} where @param {number} limit @param {AbortSignal} signal */
export function loadChanges(where, limit, signal) {
  const values = ["db_before", "db_after"].map((name) => `CASE WHEN NOT ${IS_LARGE} THEN ${name} END AS ${name}`);
  const schema = param("schema") ? `db_name = ${quote(param("schema"))}` : "true";
  return sql(
    `SELECT _shard, _seq, timestamp, db_system, db_name, db_table, db_row_id, db_operation, trace_id, session_id, person_id,
      ${ORIGIN}, ${IS_LARGE} AS is_large, ${values}
    FROM events WHERE event_type = 'cdc' AND db_table = ${quote(param("table"))} AND ${schema} AND ${originSql()}
      AND db_operation IS DISTINCT FROM 'GAP' AND ${where}
    ORDER BY timestamp DESC, db_lsn DESC, db_version DESC, _seq DESC LIMIT ${limit}`,
    signal,
  );
}

/** @param {Row} event */
export const tableKey = (event) => JSON.stringify([event.server, event.database, event.db_name]);

/** @param {Row} event */
export const rowKey = (event) => JSON.stringify([tableKey(event), event.db_row_id]);

/** @param {Row} event */
export const isGap = (event) => event.db_operation === "GAP";

/** @param {Row} event */
export const isRemoval = (event) => ["DELETE", "TRUNCATE"].includes(event.db_operation);

/** Carries the values of each row from change to change, but not across a gap. @param {Row[]} events newest first @returns {Change[]} */
export function withValues(events) {
  /** @type {Map<string, Values>} */
  const rows = new Map();
  const apply = (/** @type {Row} */ event) => {
    if (isGap(event)) rows.clear();
    const earlier = rows.get(rowKey(event)) ?? new Map();
    /** @type {Values} */
    const later = new Map();
    if (event.db_after && !isRemoval(event))
      for (const { name, after } of differences(event, earlier)) if (after !== undefined) later.set(name, after);
    if (event.db_row_id !== undefined) rows.set(rowKey(event), later);
    return { event, earlier, later };
  };
  return events.toReversed().map(apply).reverse();
}

/**
 * Returns a function that finds the request, the person and the session of each of these changes: in the change itself,
 * or else in the other events of its trace. A trace of several persons or sessions names none of them.
 * @param {Row[]} events @param {AbortSignal} signal
 */
export async function findAuthors(events, signal) {
  const ids = [...new Set(events.flatMap(({ trace_id }) => (trace_id ? quote(trace_id) : [])))];
  const times = events.map(({ timestamp }) => parseTime(timestamp));
  const only = (/** @type {string} */ name) => `CASE WHEN min(${name}) = max(${name}) THEN min(${name}) END AS ${name}`;
  const first = (/** @type {string} */ name) =>
    `first_value(${name} ORDER BY timestamp, duration_ms DESC) FILTER (WHERE is_request) AS ${name}`;
  const statement =
    () => `SELECT trace_id, ${only("person_id")}, ${only("session_id")}, ${first("event_name")}, ${first("service_name")}
    FROM events WHERE trace_id IN (${ids}) AND ${rangeSql({ from: Math.min(...times) - DAY, to: Math.max(...times) + DAY })}
    GROUP BY 1`;
  const traces = new Map((ids.length > 0 ? await sql(statement(), signal) : []).map((row) => [row.trace_id, row]));
  const idOf = (/** @type {Row} */ event, /** @type {string} */ name) =>
    event[name] ?? traces.get(event.trace_id)?.[name];
  const personOf = await namePersons(
    events.map((event) => idOf(event, "person_id")),
    signal,
  );
  return (/** @type {Row} */ event) => ({
    request: traces.get(event.trace_id)?.event_name,
    service: traces.get(event.trace_id)?.service_name,
    person: idOf(event, "person_id") ? personOf(idOf(event, "person_id")) : undefined,
    session: idOf(event, "session_id"),
  });
}
