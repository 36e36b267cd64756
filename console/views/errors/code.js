/** @file What source maps and Sentry's SDKs add to an occurrence: lines of code, the raw stack trace, and breadcrumbs. */
import { h } from "../../lib/dom.js";
import { dateTime } from "../../lib/format.js";
import { copyButton, shellQuote } from "../../ui/copy.js";
import { card, heading, muted } from "../../ui/parts.js";
import { stackTrace } from "../../ui/stack.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */

const BREADCRUMBS_SHOWN = 30;

/** A sender can put any JSON into these members. @param {unknown} list @returns {Row[]} */
const objects = (list) => (Array.isArray(list) ? list.filter((item) => item && typeof item === "object") : []);
/** @param {unknown} value */
const text = (value) => (typeof value === "string" ? value : (JSON.stringify(value ?? undefined) ?? "")).slice(0, 500);

/** The stack trace of an occurrence, after the code around its frames. @param {Row} event */
export function stackWithCode(event) {
  const { error_stack, raw_stack, excerpts, missing_maps, unused_maps } = event;
  return [
    (missing_maps || unused_maps) && missingMaps(event),
    objects(excerpts).map(excerpt),
    error_stack ? stackTrace(error_stack) : h("p", "pad muted", "This exception has no stack trace."),
    raw_stack && h("details", "raw", h("summary", "pad muted", "As it was sent"), stackTrace(raw_stack)),
  ];
}

/** The scripts without a map, the uploaded maps that nearly fit, and the command. @param {Row} event */
function missingMaps({ missing_maps, unused_maps, service_name, service_version }) {
  const flags = Object.entries({ service: service_name, release: service_version })
    .filter(([, value]) => value)
    .map(([name, value]) => ` --${name} ${shellQuote(value)}`);
  const command = `watershed sourcemaps upload dist${flags.join("")}`;
  return h(
    "div",
    "pad stack missing-maps",
    missing_maps && h("p", {}, `No source map was found for ${missing_maps.join(", ")}.`),
    objects(unused_maps).map(({ script, reason }) => h("p", {}, `${text(script)} is not mapped: ${reason}.`)),
    h("p", {}, "To upload the maps of that build:"),
    h(
      "div",
      "row",
      h("code", {}, command),
      copyButton("Copy", () => command),
    ),
  );
}

/** @param {Row} frame @param {number} place */
function excerpt({ function: name, file, line, first_line, lines, variables }, place) {
  const numbered = [lines ?? []].flat().map((code, at) => {
    const number = Number(first_line) + at;
    return h("pre", number === line ? "raising" : "", muted(`${number}`.padStart(5)), `  ${text(code)}`);
  });
  const values = Object.entries(variables ?? {}).map(([key, value]) => h("pre", {}, `${key} = ${text(value)}`));
  return h(
    "details",
    { class: "excerpt", open: place === 0 },
    h("summary", "pad mono", `${text(file)}:${text(line)}`, name && muted(` in ${text(name)}`)),
    h(
      "div",
      { class: "stack-trace", tabindex: 0, role: "group", "aria-label": "Code" },
      h("div", {}, numbered, values),
    ),
  );
}

/** @param {Row} event */
export function breadcrumbs(event) {
  const all = objects(event.breadcrumbs);
  /** @param {Row} crumb */
  const time = ({ timestamp }) => {
    const ms = typeof timestamp === "number" ? timestamp * 1000 : Date.parse(timestamp);
    return ms > 0 && ms < 1e14 && dateTime(ms).slice(11);
  };
  return (
    all.length > 0 &&
    card(
      heading("Breadcrumbs", all.length > BREADCRUMBS_SHOWN && muted(`The last ${BREADCRUMBS_SHOWN} of ${all.length}`)),
      table(all.slice(-BREADCRUMBS_SHOWN), [
        { title: "Time", cell: (crumb) => h("span", "mono", time(crumb)) },
        { title: "Category", cell: (crumb) => text(crumb.category ?? crumb.type) },
        { title: "Message", cell: (crumb) => text(crumb.message ?? crumb.data) },
      ]),
    )
  );
}
