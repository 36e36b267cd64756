/** @file The controls that choose the measure, the filters and the splits of a metric. */
import { h, place } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { labelValues, prometheus } from "../../lib/prometheus.js";
import { param, params, setParams, watch } from "../../lib/url.js";
import { button, muted, select } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { filterText, measureOf, measuresOf, parseFilter, seriesOf } from "./promql.js";

/** @import { Range } from "../../lib/time.js" */
/** @import { Metric } from "./catalog.js" */

export const CHOICE_PARAMS = ["show", "where", "by"];
const VALUES_MAX = 10_000;
const VALUES_SHOWN_MAX = 30;
/** @type {Record<string, string>} */
const OPERATORS = { "=": "is", "!=": "is not", "=~": "matches", "!~": "does not match" };

export const currentChoice = () => ({
  measure: param("show"),
  filters: params("where").map(parseFilter),
  by: params("by"),
});

/** Adds a value to a parameter, or removes it. @param {string} name @param {string} value */
function toggle(name, value) {
  const others = params(name).filter((other) => other !== value);
  setParams({ [name]: others.length < params(name).length ? others : [...others, value] });
}

/** @param {Metric} metric @param {Range} range @param {AbortSignal} signal */
export async function builder(metric, range, signal) {
  /** @type {{ data: string[] }} */
  const { data } = await prometheus("labels", range, { "match[]": seriesOf(metric) }, signal);
  const internal = ["__name__", { histogram: "le", summary: "quantile", counter: "", gauge: "" }[metric.kind]];
  const labels = [...new Set([...data, ...params("by")])].filter((label) => !internal.includes(label));
  const measures = Object.entries(measuresOf(metric)).map(([show, title]) => ({
    show,
    element: button(title, () => setParams({ show, ...(show === "each" && { by: "" }) })),
  }));
  const splits = labels.map((label) => button(h("span", "clip", label), () => toggle("by", label), { class: "small" }));
  const values = region("row values");
  const filters = h("div", "row");
  const picker = select({ "": "Add a filter…" }, "", { "aria-label": "Add a filter", onchange: offerValues });
  picker.append(...labels.map((value) => h("option", { value }, value)));
  function offerValues() {
    const label = picker.value;
    values.load([label], async (loading) => label && valueChoices(metric, label, range, loading));
  }
  watch(CHOICE_PARAMS, signal, () => {
    const choice = currentChoice();
    for (const { show, element } of measures) element.ariaPressed = `${show === measureOf(metric, choice)}`;
    for (const [at, split] of splits.entries()) split.ariaPressed = `${choice.by.includes(labels[at])}`;
    const hadFocus = filters.contains(document.activeElement) || values.contains(document.activeElement);
    place(filters, [...params("where").map(chip), picker]);
    picker.value = "";
    offerValues();
    if (hadFocus) picker.focus();
  });
  /** @param {string} name @param {...HTMLElement} controls */
  const line = (name, ...controls) => [muted(name), h("div", { role: "group", "aria-label": name }, controls)];
  return h(
    "div",
    "builder",
    line(
      "Show",
      h(
        "div",
        "tabs",
        measures.map(({ element }) => element),
      ),
    ),
    (labels.length > 0 || param("where") !== "") && line("Where", filters, values),
    labels.length > 0 && line("Split by", h("div", "row", splits)),
  );
}

/** @param {string} text */
function chip(text) {
  const { label, operator, value } = parseFilter(text);
  const words = h("span", "clip", `${label} ${OPERATORS[operator]} `, h("b", {}, value || "empty"));
  return button([words, "×"], () => toggle("where", text), { class: "small chip", title: "Remove this filter" });
}

/** The values that the filters on other labels leave. @param {Metric} metric @param {string} label @param {Range} range @param {AbortSignal} signal */
async function valueChoices(metric, label, range, signal) {
  const others = currentChoice().filters.filter((filter) => filter.label !== label);
  const all = await labelValues(label, seriesOf(metric, others), range, signal, VALUES_MAX);
  const operator = select({ "=": OPERATORS["="], "!=": OPERATORS["!="] }, "=", { "aria-label": "Comparison" });
  const input = h("input", { "aria-label": "Find a value", placeholder: "Find a value", oninput: list });
  const found = h("div", "found");
  function list() {
    const matching = all.filter((value) => value.toLowerCase().includes(input.value.toLowerCase()));
    const add = (/** @type {string} */ value) =>
      toggle("where", filterText({ label, operator: operator.value, value }));
    const rest = matching.length - VALUES_SHOWN_MAX;
    place(found, [
      ...matching
        .slice(0, VALUES_SHOWN_MAX)
        .map((value) => button(h("span", "clip", value), () => add(value), { class: "small", title: value })),
      rest > 0 && muted(`and ${count(rest)} more`),
      matching.length === 0 && muted("No value"),
      all.length >= VALUES_MAX && muted(`Only the first ${count(VALUES_MAX)} values are searched`),
    ]);
  }
  list();
  return [operator, input, found];
}
