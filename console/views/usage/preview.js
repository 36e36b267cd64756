/** @file The preview of a policy: what changes, and the stored events that it would drop, change or delete. */
import { ApiError, json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { iso } from "../../lib/time.js";
import { muted } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

/** A limit must not wait for queries over a tenant that floods the cluster. @param {string} query @param {Row} body @param {AbortSignal} signal @returns {Promise<Row>} */
export async function previewOf(query, body, signal) {
  const brief = await json(`policy/preview${query}&changes_only=true`, { body, signal });
  const { changes } = brief;
  if (changes.length > 0 && changes.every((/** @type {Row} */ change) => change.kind === "limit")) return brief;
  return json(`policy/preview${query}`, { body, signal, isPlain: true }).catch((error) => {
    if (!(error instanceof ApiError)) throw error;
    return { ...brief, warnings: [...brief.warnings, `The stored events could not be counted: ${error.message}`] };
  });
}

/** @param {string} text */
const warning = (text) => h("p", "alert warn", text[0].toUpperCase() + text.slice(1));

/** @param {Row[]} waits */
export const waiting = (waits) => waits.map((wait) => warning(wait.description));

/** @param {Row} preview */
export function effects({ events, rules, retention, changes, waits, warnings }) {
  const changed = (/** @type {Row} */ { subject, before, after }) =>
    h("p", {}, h("b", {}, `${subject}: `), `${before || "none"} → ${after || "none"}`);
  const expired = (/** @type {Row} */ { event_type, retention, events, tenant, loss }) =>
    described(
      `Keeping ${event_type} for ${retention} deletes up to ${plural(events, "stored event")} of ${tenant}.`,
      loss,
    );
  return [
    ...warnings.map(warning),
    ...(changes.length > 0 ? changes.map(changed) : [muted("The effective policy does not change.")]),
    ...rules.flatMap((/** @type {Row} */ rule) => [described(sentence(rule, events), rule.loss), ...doubts(rule)]),
    ...retention.map(expired),
    ...waiting(waits),
  ];
}

/** @param {Row} rule @param {number} events */
function sentence({ name, matched, dropped, loss, examined, removes, columns }, events) {
  const effect = !loss ? "" : removes ? ` and changes ${count(loss.rows)}` : ` and drops ${count(dropped)}`;
  const sample = loss && examined < matched ? ` Only ${count(examined)} of the matches were examined.` : "";
  const changed = columns.length > 0 ? ` It changes ${columns.join(", ")}.` : "";
  return `“${name}” matches ${count(matched)}${effect} of the ${plural(events, "event")} of the last 24 hours.${sample}${changed}`;
}

/** @param {Row} rule */
function doubts({ name, removed_fields = [] }) {
  const reason = "it depends on what the current policy has removed from these events";
  const text = `The real effect of “${name}” is unknown, because ${reason}: ${removed_fields.join(", ")}.`;
  return removed_fields.length > 0 ? [warning(text)] : [];
}

/** A headline with the rows by type and service, and examples. @param {string} headline @param {Row | null} loss */
function described(headline, loss) {
  const kind = (/** @type {Row} */ { event_type, service }) => (service ? `${event_type} of ${service}` : event_type);
  const line = (/** @type {number} */ rows, /** @type {number} */ errors, /** @type {string} */ name) =>
    h("li", {}, `${count(rows)} ${name}`, errors > 0 && h("b", {}, `, ${count(errors)} of them errors`));
  const example = (/** @type {Row} */ one) =>
    h("li", "muted", `${iso(one.timestamp_us / 1000)} ${kind(one)}${one.is_error ? " (error)" : ""}: ${one.text}`);
  if (!loss?.rows) return h("p", {}, headline);
  /** @type {Row[]} */
  const groups = loss.groups;
  const rest = (/** @type {string} */ key) => groups.reduce((left, group) => left - group[key], loss[key]);
  const items = [
    ...groups.map((group) => line(group.rows, group.errors, kind(group))),
    rest("rows") > 0 && line(rest("rows"), rest("errors"), "others"),
    ...loss.examples.map(example),
  ];
  return h("div", {}, h("p", {}, headline), h("ul", {}, ...items));
}
