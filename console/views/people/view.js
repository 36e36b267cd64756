/** @file People: a search by id, name or e-mail address; with an id, the page of one person. */
import { json } from "../../lib/api.js";
import { errorBox, h } from "../../lib/dom.js";
import { count, dateTime, people } from "../../lib/format.js";
import { namePersons } from "../../lib/persons.js";
import { bounds, currentRange, parseTime, rangeKey } from "../../lib/time.js";
import { linkWith, param, submit, watch } from "../../lib/url.js";
import { nothing } from "../../ui/nothing.js";
import { empty, heading, linkButton, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { backendUnknown } from "../../ui/unseen.js";
import { personLink } from "../../ui/visits.js";
import personPage from "./person.js";

/** @import { Row } from "../../lib/api.js" */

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
    submit({ who: input.value.trim(), parts: "" });
  };
  const range = rangePicker(signal, DEFAULT_RANGE);
  watch(["who"], signal, () => {
    input.value = param("who");
    range[0].hidden = param("who") !== "";
  });
  page.append(toolbar("People", h("form", { class: "completion", role: "search", onsubmit }, input), range), content);
  return () =>
    content.load([param("who"), param("parts"), rangeKey()], (loading, show) =>
      param("who") ? find(param("who"), loading, show) : recent(loading, show),
    );
}

/** The total reads the whole range, so the list does not wait for it. @param {AbortSignal} signal @param {import("../../ui/region.js").Show} show */
async function recent(signal, show) {
  const range = currentRange(DEFAULT_RANGE);
  const { length, list } = await load({ ...bounds(range), total: "false" }, signal);
  if (length === 0) return nothing("people", "actor_id:* OR anonymous_id:*", signal);
  if (length < PEOPLE_MAX) return [heading(people(length)), list];
  const cut = muted(`The most recent ${length}. Search for others.`);
  const first = [heading(`At least ${people(length)}`, cut), list];
  show(first);
  return json(`persons?${new URLSearchParams(bounds(range))}`, { signal }).then(
    ({ total }) => [heading(people(total), total > length && cut), list],
    (error) => [...first, errorBox(error)],
  );
}

/** Whole values come first. A whole address needs no scan. @param {string} who @param {AbortSignal} signal @param {import("../../ui/region.js").Show} show */
async function find(who, signal, show) {
  const exact = await load({ who, exact: "true" }, signal);
  if (exact.length > 0) {
    const more = who.includes("@") && !param("parts") && linkButton("Find partial matches", linkWith({ parts: 1 }));
    const first = [heading(people(exact.length), muted("Exact matches of all time"), more), exact.list];
    if (more) return first;
    show(first);
  }
  const { length, list } = await load({ who }, signal);
  if (length === 0)
    return empty(
      "No person matches",
      "Names and e-mail addresses come from identify calls. An anonymous id must be complete.",
    );
  return [
    heading(
      people(length),
      length === PEOPLE_MAX && muted(`The most recent ${length}. Type more to find others.`),
      muted("Of all time"),
    ),
    list,
  ];
}

/** @param {Record<string, string>} query @param {AbortSignal} signal */
async function load(query, signal) {
  /** @type {Row[]} */
  const rows = (await json(`persons?${new URLSearchParams(query)}`, { signal })).persons;
  const personOf = await namePersons(
    rows.map((row) => row.person_id),
    signal,
    rows.filter((row) => row.is_identified).map((row) => row.person_id),
  );
  const figures = table(rows, [
    { title: "Person", cell: (row) => personLink(personOf(row.person_id)) },
    { title: "Id", wideOnly: true, cell: (row) => h("span", "mono muted", row.person_id) },
    { title: "Last seen", wideOnly: true, cell: (row) => h("span", "mono muted", dateTime(parseTime(row.last_seen))) },
    { title: "Sessions", numeric: true, cell: (row) => count(row.sessions) },
    { title: "Product events", wideOnly: true, numeric: true, cell: (row) => count(row.product_events) },
    { title: "Errors", numeric: true, cell: (row) => h("span", row.errors > 0 ? "bad" : "muted", count(row.errors)) },
  ]);
  const list = h("div", {}, !rows.some((row) => row.has_spans) && backendUnknown("any of these people"), figures);
  return { length: rows.length, list };
}
