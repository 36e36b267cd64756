/** @file The people behind a part of a chart, with their sessions. */
import { quote, sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, dateTime, plural } from "../../lib/format.js";
import { searchSql, term } from "../../lib/search.js";
import { PERSON_SQL, summarizeSessions } from "../../lib/sessions.js";
import { parseTime } from "../../lib/time.js";
import { link, param, setParams } from "../../lib/url.js";
import { closeButton, heading, linkButton, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */
/** @typedef {{ title: string, where: string, search?: string, having?: string }} Group conditions on events, and on all events of a person */

const PEOPLE_MAX = 50;
const SESSIONS_PER_PERSON = 3;

/** @param {Group} group @param {string} scope the condition of the whole chart @param {AbortSignal} signal */
export async function people({ title, where, search = "", having = "true" }, scope, signal) {
  const events = `FROM events\nWHERE ${scope} AND ${where} AND ${await searchSql(search)} AND ${PERSON_SQL} IS NOT NULL`;
  const everyone = `SELECT ${PERSON_SQL} AS person, max(actor_name) AS name, count(actor_id) > 0 AS identified, max(timestamp) AS seen\n${events}\nGROUP BY 1 HAVING ${having}`;
  const rows = await sql(
    `SELECT *, count(*) OVER () AS total FROM (${everyone}) ORDER BY seen DESC LIMIT ${PEOPLE_MAX}`,
    signal,
  );
  const total = rows[0]?.total ?? 0;
  const header = heading(
    `${title}: ${count(total)} ${total === 1 ? "person" : "people"}`,
    total > rows.length && muted(`The most recent ${rows.length}`),
    linkButton("Open in SQL", link("sql", { sql: everyone })),
    closeButton(() => setParams({ people: "" })),
  );
  if (total === 0) return header;
  const visits = await sql(
    `SELECT person, session_id FROM (
      SELECT *, row_number() OVER (PARTITION BY person ORDER BY seen DESC) AS recency FROM (
        SELECT ${PERSON_SQL} AS person, session_id, max(timestamp) AS seen ${events}
          AND session_id IS NOT NULL AND ${PERSON_SQL} IN (${rows.map(({ person }) => quote(person))}) GROUP BY 1, 2))
    WHERE recency <= ${SESSIONS_PER_PERSON}`,
    signal,
  );
  const sessions = await summarizeSessions(
    visits.map((visit) => visit.session_id),
    signal,
  );
  const sessionsOf = (/** @type {Row} */ { person }) =>
    sessions.filter(({ session_id }) =>
      visits.some((visit) => visit.person === person && visit.session_id === session_id),
    );
  const allSessions = (/** @type {Row} */ row) =>
    link("session", { q: term(row.identified ? "actor_id" : "anonymous_id", row.person), last: param("last", "14d") });
  return [
    header,
    table(rows, [
      { title: "Person", cell: (row) => h("a", { href: allSessions(row) }, row.name ?? row.person) },
      { title: "Id", cell: (row) => h("span", "mono muted", row.person) },
      { title: "Latest sessions", cell: (row) => sessionsOf(row).map(sessionLink) },
    ]),
  ];
}

/** @param {Row} session */
const sessionLink = ({ session_id, started, recorded, errors }) =>
  h(
    "a",
    { class: "button small", href: link("session", { id: session_id }) },
    recorded && "▶ ",
    dateTime(parseTime(started)).slice(5, 16),
    errors > 0 && h("span", "bad", plural(errors, "error")),
  );
