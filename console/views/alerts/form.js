/** @file The form of a rule: its kinds, the members of each, and the rule that a panel suggests. */

import { h, place } from "../../lib/dom.js";
import { kindOf, listOf, titleOf, unitOf } from "../dashboards/model.js";
import { box, choice, code, pairs, several, span, text, threshold } from "./fields.js";
import { noDestination } from "./parts.js";
import { sentence } from "./sentence.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Field } from "./fields.js" */
/** @typedef {{ isNew: boolean, unit: string }} Origin the unit is that of the chart that the rule was made of */

const NAME_CHARS_MAX = 64;
const ALERT = "for keep_firing_for labels annotations notify";
/** @type {Record<string, { title: string, hint: string, members: string }>} */
const KINDS = {
  measure: {
    title: "Measure",
    hint: "The figure is the one that its view shows, over the window that ends at each evaluation.",
    members: "sentence by window keep_firing_for labels annotations notify",
  },
  search: {
    title: "Count of a search",
    hint: "Fires while the number of events in the window is beyond a threshold. Without one, any event is enough.",
    members: `search by window above below ${ALERT}`,
  },
  sql: {
    title: "SQL",
    hint: "Each row is an alert. The column named value is compared with the thresholds, and the others are labels.",
    members: `sql above below window absent ${ALERT}`,
  },
  promql: {
    title: "PromQL",
    hint: "Each series is an alert. Compare in the expression, or give a threshold.",
    members: `expr above below absent ${ALERT}`,
  },
  errors: {
    title: "Error groups",
    hint: "Each error group that is new, or has returned after it was resolved, is an alert.",
    members: `search errors window ${ALERT}`,
  },
  missing: {
    title: "Missing data",
    hint: "Fires while the window has no events. With a split, each value that has stopped is an alert.",
    members: `search by window lookback ${ALERT}`,
  },
  panel: {
    title: "Panel",
    hint: "The value of each series over the window is compared with the thresholds.",
    members: `panel above below window absent ${ALERT}`,
  },
  record: {
    title: "Recording rule",
    hint: "Stores the result as a metric with the rule's name.",
    members: "expr labels",
  },
};
const CHANGES = { new_or_returned: "New or returned", new: "New", returned: "Returned" };

/** @param {Row} rule */
function ruleKind(rule) {
  if (rule.expr !== undefined) return rule.record ? "record" : "promql";
  if (Object.keys(rule).length === 0) return "measure";
  return (
    ["measure", "sql", "panel", "errors"].find((name) => rule[name] !== undefined) ??
    (rule.absent ? "missing" : "search")
  );
}

/** The unit in which a panel shows the values that a rule compares. @param {import("../dashboards/model.js").Panel} panel */
export const shownUnit = (panel) => unitOf(panel) || (panel.query.funnel || panel.query.cohort ? "ratio" : "");

/** Measures, searches, tables of SQL and single expressions become plain rules. @param {string} json @returns {Row} */
export function ruleOfPanel(json) {
  const { width, height, legend, thresholds, releases, ...panel } = readPanel(json);
  const { query } = panel;
  const alert = [...titleOf(panel)].slice(0, NAME_CHARS_MAX).join("");
  const [expr, ...others] = listOf(query.promql);
  if (query.measure)
    return { alert, measure: query.measure, search: query.search, by: listOf(query.by), above: thresholds?.[0] };
  // Stacked bars add up to one count.
  if (kindOf(query) === "search")
    return { alert, search: query.search, by: panel.display === "bars" ? [] : listOf(query.by) };
  if (query.sql && panel.display === "table") return { alert, sql: query.sql, search: query.search };
  if (!expr || others.length > 0) return { alert, panel };
  return { alert, expr: expr.replace(/\[\$(window|step)/g, "[5m"), search: query.search };
}

/** @param {string} json @returns {import("../dashboards/model.js").Panel} */
export function readPanel(json) {
  try {
    const panel = JSON.parse(json);
    if (typeof panel.query === "object" && panel.query !== null) return panel;
  } catch {}
  throw new Error('A panel is JSON such as {"query": {"search": "level:error"}}.');
}

/** @param {Row} rule @param {string[]} destinations @param {string[]} inherited the destinations of its group @param {Origin} origin @returns {Record<string, Field>} */
function fieldsOf(rule, destinations, inherited, { isNew, unit }) {
  const search = code("Search", rule.search, "", { placeholder: "service_name:cart level:>=error" });
  const by = text("Split by", rule.by?.join(", "), "An alert for each value", { placeholder: "service_name" });
  const panel = code("Panel as JSON", rule.panel && JSON.stringify(rule.panel, null, 1), "", {
    required: true,
    class: "mono alert-text short",
  });
  const fallback = inherited.length > 0 ? `those of the group (${inherited.join(", ")})` : "the default ones";
  return {
    sentence: sentence(rule, isNew),
    search: { ...search, read: () => search.read() ?? "" },
    sql: code("Statement", rule.sql, "The table events has only the window.", { required: true }),
    expr: code("Expression", rule.expr, "", { required: true }),
    panel: { ...panel, read: () => readPanel(panel.read()) },
    errors: choice("Groups that are", CHANGES, rule.errors),
    by: {
      ...by,
      read: () =>
        by
          .read()
          ?.split(/\s*,\s*/)
          .filter(Boolean),
    },
    above: threshold("Above", rule.above, unit),
    below: threshold("Below", rule.below, unit),
    absent: box("Fire when there is no result instead", rule.absent),
    window: span("Window", rule.window, rule.panel?.range ?? "5m", "The time that it looks at"),
    lookback: span("Look back", rule.lookback, "1h", "How long a value is expected"),
    for: span("For", rule.for, "0s", "Pending before it fires"),
    keep_firing_for: span("Keep firing for", rule.keep_firing_for, "0s", "After the condition ends"),
    labels: pairs("Label", rule.labels, ["severity", "page"]),
    annotations: pairs("Annotation", rule.annotations, ["summary", "{{ $value }} in {{ $labels.service_name }}"]),
    notify: several(
      "Destinations",
      destinations,
      rule.notify ?? [],
      destinations.length > 0
        ? `With none chosen, ${fallback} are used. Alertmanagers get all alerts.`
        : noDestination(),
    ),
  };
}

/** @param {Row} rule @param {string[]} destinations @param {string[]} inherited @param {Node[]} extra goes after the name @param {Origin} origin */
export function ruleForm(rule, destinations, inherited, extra, origin) {
  const titles = Object.fromEntries(Object.entries(KINDS).map(([name, { title }]) => [name, title]));
  const name = text("Name", rule.alert ?? rule.record, "", { required: true });
  const kind = choice("Kind", titles, ruleKind(rule));
  const fields = fieldsOf(rule, destinations, inherited, origin);
  const [element, hint] = [h("div", "entries"), h("p", "muted whole")];
  const members = () => KINDS[kind.read()].members.split(" ");
  function show() {
    hint.textContent = KINDS[kind.read()].hint;
    place(element, [name.element, kind.element, ...extra, hint, ...members().map((key) => fields[key].element)]);
  }
  kind.element.addEventListener("change", show);
  show();
  return {
    element,
    /** Members that have no control stay, unless the kind changes. @returns {Row} */
    read: () => ({
      ...(kind.read() === ruleKind(rule) && rule),
      [kind.read() === "record" ? "record" : "alert"]: name.read(),
      ...(kind.read() === "missing" && { absent: true }),
      ...Object.fromEntries(
        members().flatMap((key) =>
          key === "sentence" ? Object.entries(fields[key].read()) : [[key, fields[key].read()]],
        ),
      ),
    }),
  };
}
