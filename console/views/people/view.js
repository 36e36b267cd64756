/** @file People: a search by id, name or e-mail address; with an id, the page of one person. */
import { quote, sql } from "../../lib/api.js";
import { FAILURE_SQL, PRODUCT_SQL } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { count, dateTime, people } from "../../lib/format.js";
import { EMAIL_SQL, namePersons } from "../../lib/persons.js";
import { containsSql } from "../../lib/search.js";
import { currentRange, parseTime, rangeKey, rangeSql } from "../../lib/time.js";
import { param, submit, watch } from "../../lib/url.js";
import { empty, heading, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { personLink } from "../../ui/visits.js";
import personPage from "./person.js";

const DEFAULT_RANGE = "14d";
const PEOPLE_MAX = 100;

/** @type {import("../../main.js").View} */
export default function peopleView(page, signal) {
  if (param("id")) return personPage(page, signal);
  const content = region("card");
  const input = h("input", {
    "aria-label": "Search",
    placeholder: "E-mail address, name, user id or anonymous id",
    autocomplete: "off",
    spellcheck: "false",
  });
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    submit({ who: input.value.trim() });
  };
  const range = rangePicker(signal, DEFAULT_RANGE);
  watch(["who"], signal, () => {
    input.value = param("who");
    range[0].hidden = param("who") !== "";
  });
  page.append(toolbar("People", h("form", { class: "completion", role: "search", onsubmit }, input), range), content);
  return () => content.load([param("who"), rangeKey()], (loading) => list(param("who"), loading));
}

/** Selects the events of the persons that a text finds, at any time. @param {string} who @param {AbortSignal} signal */
async function matchingSql(who, signal) {
  const found = await sql(
    `SELECT person_id FROM events WHERE person_id IS NOT NULL AND (actor_id = ${quote(who)} OR anonymous_id = ${quote(who)}
      OR ${containsSql("actor_name", who)} OR ${containsSql(EMAIL_SQL, who)}
      OR event_name = 'identify' AND ${containsSql("actor_id", who)})
    GROUP BY 1 ORDER BY person_id = ${quote(who)} DESC, max(timestamp) DESC LIMIT ${PEOPLE_MAX}`,
    signal,
  );
  return found.length > 0 ? `person_id IN (${found.map((row) => quote(row.person_id))})` : "false";
}

/** @param {string} who @param {AbortSignal} signal */
async function list(who, signal) {
  const where = who ? await matchingSql(who, signal) : rangeSql(currentRange(DEFAULT_RANGE));
  const rows = await sql(
    `SELECT *, count(*) OVER () AS total FROM (
      SELECT person_id, max(timestamp) AS seen, count(DISTINCT session_id) AS sessions,
        count(*) FILTER (WHERE ${PRODUCT_SQL}) AS events, count(*) FILTER (WHERE ${FAILURE_SQL}) AS errors
      FROM events WHERE ${where} AND person_id IS NOT NULL GROUP BY 1)
    ORDER BY person_id = ${quote(who)} DESC, seen DESC LIMIT ${PEOPLE_MAX}`,
    signal,
  );
  if (rows.length === 0)
    return who
      ? empty(
          "No person matches",
          "Names and e-mail addresses come from identify calls. An anonymous id must be complete.",
        )
      : empty("No people in this time range", "An event belongs to a person if it has a user id or an anonymous id.");
  const personOf = await namePersons(
    rows.map((row) => row.person_id),
    signal,
  );
  const isCut = who ? rows.length === PEOPLE_MAX : rows[0].total > rows.length;
  return [
    heading(people(rows[0].total), isCut && muted(`The most recent ${rows.length}`), who && muted("Of all time")),
    table(rows, [
      { title: "Person", cell: (row) => personLink(personOf(row.person_id)) },
      { title: "Id", cell: (row) => h("span", "mono muted", row.person_id) },
      { title: "Last seen", cell: (row) => h("span", "mono muted", dateTime(parseTime(row.seen))) },
      { title: "Sessions", numeric: true, cell: (row) => count(row.sessions) },
      { title: "Views and events", numeric: true, cell: (row) => count(row.events) },
      { title: "Errors", numeric: true, cell: (row) => h("span", row.errors > 0 ? "bad" : "muted", count(row.errors)) },
    ]),
  ];
}
