/** @file People: a search by id, name or e-mail address; with an id, the page of one person. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, dateTime, people } from "../../lib/format.js";
import { namePersons } from "../../lib/persons.js";
import { bounds, currentRange, parseTime, rangeKey } from "../../lib/time.js";
import { param, submit, watch } from "../../lib/url.js";
import { nothing } from "../../ui/nothing.js";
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

/** @param {string} who @param {AbortSignal} signal */
async function list(who, signal) {
  const query = new URLSearchParams({ who, ...bounds(currentRange(DEFAULT_RANGE)) });
  /** @type {{ persons: import("../../lib/api.js").Row[], total: number }} */
  const { persons: rows, total } = await json(`persons?${query}`, { signal });
  if (rows.length === 0)
    return who
      ? empty(
          "No person matches",
          "Names and e-mail addresses come from identify calls. An anonymous id must be complete.",
        )
      : nothing("people", "actor_id IS NOT NULL OR anonymous_id IS NOT NULL", signal);
  const personOf = await namePersons(
    rows.map((row) => row.person_id),
    signal,
  );
  const isCut = who ? rows.length === PEOPLE_MAX : total > rows.length;
  return [
    heading(people(total), isCut && muted(`The most recent ${rows.length}`), who && muted("Of all time")),
    table(rows, [
      { title: "Person", cell: (row) => personLink(personOf(row.person_id)) },
      { title: "Id", cell: (row) => h("span", "mono muted", row.person_id) },
      { title: "Last seen", cell: (row) => h("span", "mono muted", dateTime(parseTime(row.last_seen))) },
      { title: "Sessions", numeric: true, cell: (row) => count(row.sessions) },
      { title: "Views and events", numeric: true, cell: (row) => count(row.product_events) },
      { title: "Errors", numeric: true, cell: (row) => h("span", row.errors > 0 ? "bad" : "muted", count(row.errors)) },
    ]),
  ];
}
