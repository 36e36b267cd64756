/** @file The most recently active sessions that have an event that matches a search. */
import { sql } from "../../lib/api.js";
import { plural } from "../../lib/format.js";
import { namePersons } from "../../lib/persons.js";
import { searchSql } from "../../lib/search.js";
import { summarizeSessions } from "../../lib/sessions.js";
import { currentRange, rangeKey, rangeSql } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { searchBox } from "../../ui/controls.js";
import { empty, heading, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { sessionTable } from "../../ui/visits.js";

/** @type {import("../../main.js").View} */
export default function recentSessions(page, signal) {
  const content = region("card");
  page.append(
    toolbar(
      "Sessions",
      searchBox(signal, "Sessions with an event like: outcome:error", "1h", { computed: true }),
      rangePicker(signal),
    ),
    content,
  );
  return () =>
    content.load([param("q"), rangeKey()], async (loading) => {
      const found = await sql(
        `SELECT session_id, max(timestamp) AS active FROM events
          WHERE session_id IS NOT NULL AND ${rangeSql(currentRange())} AND ${searchSql(param("q"))}
          GROUP BY 1 ORDER BY active DESC LIMIT 100`,
        loading,
      );
      const sessions = await summarizeSessions(
        found.map((row) => row.session_id),
        loading,
      );
      if (sessions.length === 0) return empty("No sessions match", "Change the search or choose a longer time range.");
      const personOf = await namePersons(
        sessions.map((row) => row.person_id),
        loading,
      );
      return [heading(`The newest ${plural(sessions.length, "session")}`), sessionTable(sessions, personOf)];
    });
}
