/** @file What the pages of alerts share. */

import { h } from "../../lib/dom.js";
import { asText } from "../../lib/event.js";
import { dateTime } from "../../lib/format.js";
import { DAY } from "../../lib/time.js";
import { guideLink } from "../../lib/url.js";

/** @import { Alert } from "./groups.js" */

/** @type {Map<string, string>} */
const TONES = new Map(
  Object.entries({
    firing: "bad",
    failed: "bad",
    failing: "bad",
    silent: "warn",
    no_data: "bad",
    resumed: "bad",
    pending: "warn",
    skipped: "warn",
    resolved: "good",
    recovered: "good",
  }),
);
/** @type {[string, number][]} */
const UNITS = Object.entries({ d: DAY, h: 3_600_000, m: 60_000, s: 1000 });

/** @param {string} state */
export const stateBadge = (state) => h("span", `badge ${TONES.get(state) ?? "muted"}`, state.replace("_", " "));

/** @param {Alert} alert */
export const alertBadge = ({ no_data_since_ms, fired_at_ms }) =>
  stateBadge(no_data_since_ms ? "no_data" : fired_at_ms ? "firing" : "pending");

/** An alert's value and time, in words. @param {Alert} alert */
export function situation(
  { no_data_since_ms, fired_at_ms, active_at_ms, reading, value, annotations },
  withSummary = false,
) {
  const since = dateTime(no_data_since_ms ?? fired_at_ms ?? active_at_ms);
  if (!no_data_since_ms && withSummary && annotations.summary) return `${annotations.summary}. Since ${since}`;
  if (!no_data_since_ms) return `Value ${reading || valueText(value)}, since ${since}`;
  return `No data since ${since}${reading && `. The last value was ${reading}`}`;
}

/** All labels but the name of the rule. @param {Record<string, unknown>} labels */
export const labelBadges = (labels) =>
  Object.entries(labels).flatMap(([name, value]) =>
    name === "alertname" ? [] : h("span", "badge mono alert-label", `${name}=${asText(value)}`),
  );

/** JSON has null for NaN and the infinities. @param {unknown} value */
export const valueText = (value) => (typeof value === "number" ? `${Number(value.toPrecision(6))}` : "–");

/** As in a rule file. @param {number} ms */
export function spanText(ms) {
  const [unit, size] = UNITS.find(([, size]) => ms % size === 0) ?? ["ms", 1];
  return ms / size + unit;
}

/** Any sender can store an event that looks like a transition, so only links to Explore and Errors count. @param {unknown} href */
export const eventsLink = (href) =>
  typeof href === "string" && /^(explore|errors)\?/.test(href) && h("a", { class: "button small", href }, "Events");

export const noDestination = () =>
  h(
    "span",
    {},
    "This tenant has no destination, so only Alertmanagers, if there are any, get its alerts. The operator adds one under [alerts.destinations] in the nodes' settings. ",
    h(
      "a",
      { class: "in-text", href: guideLink("use/alerts#add-a-destination"), target: "_blank" },
      "How to add a destination",
    ),
  );
