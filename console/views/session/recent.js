/** @file The most recently active sessions that match a search. Each term may be met by another event. */

import { json } from "../../lib/api.js";
import { inEnvironment } from "../../lib/environment.js";
import { plural } from "../../lib/format.js";
import { namePersons } from "../../lib/persons.js";
import { bounds, currentRange, rangeKey } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { searchBox } from "../../ui/controls.js";
import { nothing } from "../../ui/nothing.js";
import { heading, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { backendUnknown, leftOut } from "../../ui/unseen.js";
import { sessionTable } from "../../ui/visits.js";

const SESSIONS_MAX = 100;

/** @type {import("../../main.js").View} */
export default function recentSessions(page, signal) {
  const content = region("card");
  page.append(
    toolbar(
      "Sessions",
      searchBox(signal, 'Sessions with: event_name:"Signed Up" is_error:true', "1h", { computed: true }),
      rangePicker(signal),
    ),
    content,
  );
  return () =>
    content.load([param("q"), rangeKey()], async (loading) => {
      /** @type {import("../../lib/api.js").Row[]} */
      const sessions = await json("search/sessions", {
        body: { q: inEnvironment(param("q")), ...bounds(currentRange()) },
        signal: loading,
      });
      if (sessions.length === 0) return nothing("sessions", "session_id:*", loading);
      const personOf = await namePersons(
        sessions.map((row) => row.person_id),
        loading,
      );
      return [
        heading(
          `The newest ${plural(sessions.length, "session")}`,
          sessions.length === SESSIONS_MAX && leftOut("Older ones"),
        ),
        !sessions.some((row) => row.has_spans) && backendUnknown("any of these sessions"),
        sessionTable(sessions, personOf),
      ];
    });
}
