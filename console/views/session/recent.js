/** @file The most recently active sessions that have an event that matches a search. */
import { sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { clock, count, dateTime, plural } from "../../lib/format.js";
import { searchSql } from "../../lib/search.js";
import { summarizeSessions } from "../../lib/sessions.js";
import { currentRange, parseTime, rangeKey, rangeSql } from "../../lib/time.js";
import { link, param } from "../../lib/url.js";
import { rangePicker, searchBox } from "../../ui/controls.js";
import { empty, heading, toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";

/** @type {import("../../main.js").View} */
export default function recentSessions(page, signal) {
  const content = region("card");
  page.append(
    toolbar("Sessions", searchBox(signal, "Sessions with an event like: outcome:error"), rangePicker(signal)),
    content,
  );
  return () =>
    content.load([param("q"), rangeKey()], async (loading) => {
      const found = await sql(
        `SELECT session_id, max(timestamp) AS active FROM events
          WHERE session_id IS NOT NULL AND ${rangeSql(currentRange())} AND ${await searchSql(param("q"))}
          GROUP BY 1 ORDER BY active DESC LIMIT 100`,
        loading,
      );
      const sessions = await summarizeSessions(
        found.map((row) => row.session_id),
        loading,
      );
      if (sessions.length === 0) return empty("No sessions match", "Change the search or choose a longer time range.");
      return [
        heading(`The newest ${plural(sessions.length, "session")}`),
        table(sessions, [
          {
            title: "Session",
            cell: (row) => h("a", { class: "mono", href: link("session", { id: row.session_id }) }, row.session_id),
          },
          { title: "Person", cell: (row) => row.person },
          { title: "Started", cell: (row) => h("span", "mono muted", dateTime(parseTime(row.started))) },
          {
            title: "Contains",
            cell: (row) => [
              row.recorded && h("span", "badge", "replay"),
              " ",
              row.errors > 0 && h("span", "badge bad", plural(row.errors, "error")),
            ],
          },
          { title: "Length", numeric: true, cell: (row) => clock(parseTime(row.ended) - parseTime(row.started)) },
          { title: "Events", numeric: true, cell: (row) => count(row.events) },
        ]),
      ];
    });
}
