/** @file One person: traits, ids, sessions, and one timeline of what they did and what the backend did for them. */
import { quote, sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { asText, flatten, refOf } from "../../lib/event.js";
import { clock, count, dateTime, plural, shownPath } from "../../lib/format.js";
import { namePersons } from "../../lib/persons.js";
import { deviceOf, summarizeSessions } from "../../lib/sessions.js";
import { parseTime, rangeSql } from "../../lib/time.js";
import { link, param, setParams, watch } from "../../lib/url.js";
import { detailsPanel, tabs } from "../../ui/controls.js";
import { VirtualList } from "../../ui/list.js";
import { card, empty, heading, linkButton, muted, stats } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { backendUnknown } from "../../ui/unseen.js";
import { personLink, sessionLink, TIMELINE_COLUMNS, timelineRow } from "../../ui/visits.js";

/** @import { Row } from "../../lib/api.js" */

const SESSIONS_MAX = 50;
const EVENTS_MAX = 2000;
const TRACES_MAX = 200;
const IDS_SHOWN_MAX = 20;
/** @type {Record<string, string>} */
const SELECTIONS = { "": "(event_type IN ('track', 'page') OR is_error)", errors: "is_error", all: "true" };

/** @type {import("../../main.js").View} */
export default function personPage(page) {
  const id = param("id");
  const content = page.appendChild(region("stack grow profile"));
  return () =>
    content.load([], async (loading) => {
      const own = `person_id = ${quote(id)}`;
      const [[person], visits, personOf] = await Promise.all([
        sql(`SELECT * FROM persons WHERE ${own}`, loading),
        sql(
          `SELECT session_id, count(*) OVER () AS total FROM (
            SELECT session_id, max(timestamp) AS seen FROM events WHERE ${own} AND session_id IS NOT NULL GROUP BY 1)
          ORDER BY seen DESC LIMIT ${SESSIONS_MAX}`,
          loading,
        ),
        namePersons([id], loading),
      ]);
      if (!person) {
        const missing = empty("Person not found", `No person has the id ${id}. It may belong to a user by now.`);
        missing.append(linkButton("Search for it", link("people", { who: id })));
        return missing;
      }
      const ids = visits.map((visit) => visit.session_id);
      const sessions = await summarizeSessions(ids, loading);
      // Spans from before the sign-in have only the session. Apart, both conditions are lookups.
      const events = ids.length > 0 ? [own, `person_id IS NULL AND session_id IN (${ids.map(quote)})`] : [own];
      return [
        h(
          "header",
          "row",
          h("h1", "clip", personLink(personOf(id))),
          h("span", "badge", person.is_identified ? "identified" : "anonymous"),
        ),
        h(
          "div",
          "split",
          h("div", "stack facts", about(person, visits[0]?.total ?? 0), sessionsCard(sessions, visits[0]?.total)),
          timeline(events, loading),
          detailsPanel(loading),
        ),
      ];
    });
}

/** @param {string} title @param {[string, import("../../lib/dom.js").Child[] | string][]} entries */
const section = (title, entries) =>
  h(
    "div",
    "pad",
    h("h2", {}, title),
    h(
      "dl",
      {},
      entries.map(([name, value]) => h("div", {}, h("dt", "muted", name), h("dd", {}, value))),
    ),
  );

/** @param {Row} person @param {number} sessions */
function about(person, sessions) {
  const traits = [...flatten({ traits: person.traits ?? "{}" })];
  /** @type {string[]} */
  const anonymous = person.anonymous_ids ?? [];
  const ids = (/** @type {string[]} */ values) => [
    ...values.slice(0, IDS_SHOWN_MAX).map((value) => h("div", { class: "mono clip", title: value }, value)),
    values.length > IDS_SHOWN_MAX && muted(`and ${count(values.length - IDS_SHOWN_MAX)} more`),
  ];
  const time = (/** @type {string} */ value) => dateTime(parseTime(value)).slice(0, 16);
  /** @type {Parameters<typeof section>[1]} */
  const known = [];
  if (person.is_identified) known.push(["User", ids([person.person_id])]);
  if (anonymous.length > 0) known.push(["Anonymous", ids(anonymous)]);
  return card(
    stats({
      "First seen": time(person.first_seen),
      "Last seen": time(person.last_seen),
      Sessions: count(sessions),
      "Stored events": count(person.events),
    }),
    traits.length > 0 &&
      section(
        "Traits",
        traits.map(([name, value]) => [name.replace(/^traits\./, ""), asText(value)]),
      ),
    section("Ids", known),
  );
}

/** @param {Row[]} sessions @param {number} total */
const sessionsCard = (sessions, total) =>
  sessions.length > 0 &&
  card(
    heading("Sessions", total > sessions.length && muted(`The newest ${sessions.length}`)),
    sessions.map((session) =>
      h(
        "div",
        "visit",
        h(
          "div",
          "row",
          sessionLink(session),
          h(
            "span",
            "muted number grow",
            `${plural(session.pages, "page")} · ${clock(parseTime(session.ended) - parseTime(session.started))}`,
          ),
        ),
        h("div", "muted clip", [shownPath(session.entry), deviceOf(session)].filter(Boolean).join(" · ")),
      ),
    ),
  );

/** @param {Row} a @param {Row} b */
const newestFirst = (a, b) => parseTime(b.timestamp) - parseTime(a.timestamp);

/** The newest first. @param {string[]} own conditions for the person's events @param {AbortSignal} signal */
async function loadEvents(own, signal) {
  const select = (/** @type {string} */ where, columns = TIMELINE_COLUMNS, limit = EVENTS_MAX) =>
    sql(`SELECT ${columns} FROM events WHERE ${where} ORDER BY timestamp DESC LIMIT ${limit}`, signal);
  const selectOwn = async (/** @type {string} */ where, columns = TIMELINE_COLUMNS, limit = EVENTS_MAX) => {
    const parts = await Promise.all(own.map((one) => select(`${one} AND ${where}`, columns, limit)));
    return parts.flat().sort(newestFirst).slice(0, limit);
  };
  const [events, spans] = await Promise.all([
    selectOwn(`event_type <> 'replay' AND ${SELECTIONS[param("only")] ?? SELECTIONS[""]}`),
    selectOwn("event_type = 'trace' AND trace_id IS NOT NULL", "trace_id, timestamp", TRACES_MAX),
  ]);
  const isCut = events.length === EVENTS_MAX;
  if (spans.length > 0) {
    // Services further down a trace rarely know the user.
    const range = {
      from: parseTime(spans[spans.length - 1].timestamp) - 60_000,
      to: parseTime(spans[0].timestamp) + 3_600_000,
    };
    const traces = [...new Set(spans.map((span) => quote(span.trace_id)))];
    events.push(...(await select(`${rangeSql(range)} AND trace_id IN (${traces}) AND is_error AND person_id IS NULL`)));
  }
  const distinct = new Map(events.map((event) => [refOf(event), event]));
  return { events: [...distinct.values()].sort(newestFirst), isCut, spans: spans.length };
}

/** @param {string[]} own @param {AbortSignal} signal */
function timeline(own, signal) {
  const content = region("stack grow");
  watch(["only"], signal, () =>
    content.load([param("only")], async (loading) => {
      const { events, isCut, spans } = await loadEvents(own, loading);
      const notes = [
        isCut && h("p", "muted pad", `Only the newest ${count(EVENTS_MAX)} events are shown. Explore has the others.`),
        spans === 0 && backendUnknown("this person or their sessions"),
        spans === TRACES_MAX &&
          h(
            "p",
            "muted pad",
            `Errors that name no person are shown only for the traces of the newest ${TRACES_MAX} spans.`,
          ),
      ];
      if (events.length === 0)
        return [empty("No such events", "Choose Everything to see all events of this person."), ...notes];
      /** @type {VirtualList<Row>} */
      const list = new VirtualList({
        label: "Timeline",
        render: (event) => timelineRow(event, dateTime(parseTime(event.timestamp)).slice(5)),
        open: (event) => setParams({ event: refOf(event) }),
      });
      list.show(events);
      watch(["event"], loading, () => list.select(events.find((event) => refOf(event) === param("event"))));
      return [list, ...notes];
    }),
  );
  const choices = tabs("only", { "": "Activity", errors: "Errors", all: "Everything" }, signal);
  return h("section", "card grow", heading("Timeline", choices), content);
}
