/** @file The fields of an event in sections, with a filter. */
import { h } from "../lib/dom.js";
import { asText, flatten } from "../lib/event.js";
import { duration, withoutColors } from "../lib/format.js";
import { toggle } from "../lib/search.js";
import { parseTime } from "../lib/time.js";
import { currentView, link, navigate, param, setParams } from "../lib/url.js";
import { chooseFields, chosenFields } from "./columns.js";
import { copyButton } from "./copy.js";
import { fieldLabel, valueLabel } from "./names.js";
import { button, linkButton, muted } from "./parts.js";

/** @import { Row } from "../lib/api.js" */

const VALUE_CHARS_MAX = 20_000;
const MEMBERS_MAX = 200;
/**
 * In the order shown. A field belongs to the first section whose pattern matches, or else to Fields. Its label is its
 * name without the pattern's group.
 * @type {{ title: string, pattern?: RegExp, folded?: boolean }[]}
 */
const SECTIONS = [
  { title: "Attributes", pattern: /^(attributes\.)(?!exception\.(type|message|stacktrace)$)/ },
  { title: "Properties", pattern: /^(properties\.)|^traits\./ },
  { title: "HTTP", pattern: /^(http_)/ },
  { title: "Database", pattern: /^(db_)(?!before|after)/ },
  { title: "Span events" },
  { title: "Links" },
  { title: "Fields" },
  {
    title: "Resource",
    pattern: /^(context\.resource\.)|^context\b|^(os|host|cloud|container|k8s)_|^service_(?!name$|version)/,
    folded: true,
  },
  {
    title: "Ids and storage",
    pattern:
      /^(_.*|id|ns|hour|day|visibility|schema_version|timestamp(?:_ns)?|\w+_at|(?:batch|span|parent)_id|is_root|event_source|db_before|db_after|replay_data|error_stack|attributes\..*|data\.(?:kind|flags|\w*time_unix_nano))$/,
    folded: true,
  },
];

/** @param {string} name */
const isPath = (name) => name.includes(".");

/** Columns are in the order of the schema, and paths follow by name. @param {Row} event */
export function fieldSections(event) {
  const flat = flatten(event);
  /** Takes a list of objects out of the fields. @param {string} name @returns {Row[]} */
  function members(name) {
    const list = flat.get(name);
    if (event.event_type !== "trace" || !Array.isArray(list) || !list.every((one) => one?.constructor === Object))
      return [];
    if (list.length <= MEMBERS_MAX) flat.delete(name);
    return list.slice(0, MEMBERS_MAX);
  }
  const start = parseTime(event.timestamp);
  /** @type {Record<string, HTMLElement[]>} */
  const entries = {
    "Span events": members("data.events").map((one) => spanEvent(one, start, event.error_stack)),
    Links: members("data.links").map(spanLink),
  };
  for (const [name, value] of [...flat].sort(
    ([a], [b]) => Number(isPath(a)) - Number(isPath(b)) || (isPath(a) ? a.localeCompare(b) : 0),
  )) {
    const { title = "Fields", pattern, folded } = SECTIONS.find(({ pattern }) => pattern?.test(name)) ?? {};
    const prefix = pattern?.exec(name)?.[1] ?? "";
    const label = folded && prefix === name ? name : name.slice(prefix.length);
    entries[title] ??= [];
    entries[title].push(field(fieldLabel(label), asText(value), name));
  }
  const sections = SECTIONS.filter(({ title }) => entries[title]?.length > 0).map(({ title, folded }) => {
    const summary = h("summary", {}, title, muted(` ${entries[title].length}`));
    return { folded, rows: entries[title], element: h("details", { open: !folded }, summary, entries[title]) };
  });
  const filter = h("input", { class: "grow", "aria-label": "Filter fields", placeholder: "Filter fields" });
  filter.addEventListener("input", () => {
    const wanted = filter.value.trim().toLowerCase();
    for (const { element, rows, folded } of sections) {
      for (const row of rows) row.hidden = !row.dataset.text?.toLowerCase().includes(wanted);
      element.hidden = rows.every((row) => row.hidden);
      element.open = wanted !== "" || !folded;
    }
  });
  const copy = copyButton("Copy as JSON", () => JSON.stringify(event, null, 2), { class: "" });
  return [h("div", "row", filter, copy), ...sections.map(({ element }) => element)];
}

/** @param {string} label @param {string} value @param {string} [name] in searches */
function field(label, value, name) {
  const omitted = value.length > VALUE_CHARS_MAX && muted(` … ${value.length - VALUE_CHARS_MAX} more characters`);
  const text = value.slice(0, VALUE_CHARS_MAX);
  const shown = valueLabel(name ?? "", text);
  // A name breaks after a dot or an underscore rather than inside a word.
  const words = label.split(/(?<=[._])/).flatMap((word) => [word, h("wbr")]);
  return h(
    "div",
    {
      class: value.length > 80 ? "field long" : "field",
      "data-text": `${label} ${name ?? ""} ${shown} ${shown === text ? "" : text}`,
    },
    h("span", { class: "muted", title: name }, words),
    h("span", "mono", withoutColors(shown), omitted),
    h(
      "span",
      "actions",
      name && value.length < 1000 && name !== "_tier" && listActions(name, value),
      copyButton("Copy", () => value, { "aria-label": `Copy ${name ?? label}` }),
    ),
  );
}

/** @param {string} name @param {string} value */
function listActions(name, value) {
  const isInList = ["explore", "logs"].includes(currentView());
  const filter = (/** @type {boolean} */ negated) => () => {
    const q = toggle(param("q"), name, value, negated);
    if (isInList) setParams({ q, around: "" });
    else navigate(link("explore", { q }));
  };
  function toggleColumn() {
    const others = chosenFields().filter((field) => field !== name);
    chooseFields(others.length < chosenFields().length ? others : [...others, name]);
  }
  /** @param {string} label @param {string} title @param {() => void} action */
  const small = (label, title, action) => button(label, action, { class: "small", title, "aria-label": title });
  return [
    small("+", `Filter by ${name}`, filter(false)),
    small("−", `Exclude ${name}`, filter(true)),
    isInList && !name.includes(",") && small("Column", `Show or hide the column ${name}`, toggleColumn),
  ];
}

/** @param {Row} source a span event or a link @param {import("../lib/dom.js").Child[]} title @param {unknown} [shown] a value that the panel has already */
function member(source, title, shown) {
  const values = Object.entries(source.attributes ?? {}).filter(([, value]) => value !== shown);
  return h(
    "div",
    { class: "member", "data-text": asText(source) },
    h("div", "row", title),
    values.map(([name, value]) => field(name, asText(value))),
  );
}

/** @param {Row} one @param {number} start @param {string | undefined} stack */
function spanEvent(one, start, stack) {
  const after = duration(Math.max(0, Number(one.time_unix_nano) / 1e6 - start));
  return member(one, [h("b", "grow", asText(one.name)), after && muted(`after ${after}`)], stack);
}

/** @param {Row} one */
function spanLink(one) {
  const [id, span] = [one.trace_id, one.span_id].map(asText);
  return member(one, [h("span", "mono clip grow", id), id && linkButton("Follow link", link("trace", { id, span }))]);
}
