/** @file A rule on a measure, as a sentence: the error rate of orders is above 5 % for 5 minutes. */
import { term } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { MEASURE_TITLES, MEASURES } from "../../lib/measures.js";
import { filters } from "../../lib/search.js";
import { select } from "../../ui/parts.js";
import { suggested } from "../../ui/suggested.js";
import { text } from "./fields.js";

/** @import { Row } from "../../lib/api.js" */

const HOLDS = { "": "any time", "1m": "1 minute", "5m": "5 minutes", "15m": "15 minutes", "1h": "1 hour" };
/** The units that a threshold can have, by that of the measure. @type {Record<string, string[]>} */
const UNITS = { ratio: ["%"], ms: ["ms", "s"], "/min": ["/min"], "": [] };

/** Takes the service out of a search that names one. @param {string} search */
function split(search) {
  const named = filters(search)?.filter(({ field }) => field === "service_name" || field === "service") ?? [];
  const [one] = named;
  if (named.length !== 1 || one.negated || one.operator || (!one.quoted && one.value.includes("*")))
    return ["", search];
  return [one.value, (search.slice(0, one.start) + search.slice(one.start + one.text.length)).trim()];
}

/** Its `read` returns several members of the rule. @param {Row} rule @param {boolean} isNew @returns {import("./fields.js").Field} */
export function sentence(rule, isNew) {
  const [name, rest] = split(rule.search ?? "");
  const first = rule.above === undefined && rule.below !== undefined ? "below" : "above";
  const [, digits, written] = /^(.*?) ?([a-z/%]*)$/.exec(`${rule[first] ?? ""}`) ?? [];
  const hold = rule.for ?? (isNew ? "5m" : "");
  const measure = select(MEASURE_TITLES, rule.measure, { "aria-label": "Measure", onchange: () => offerUnits("") });
  const service = h("input", {
    "aria-label": "Service",
    value: name,
    placeholder: "all services",
    autocomplete: "off",
  });
  const side = select({ above: "above", below: "below" }, first, { "aria-label": "Comparison" });
  const amount = h("input", { "aria-label": "Threshold", type: "number", step: "any", value: digits });
  const unit = h("select", { "aria-label": "Unit" });
  const time = select({ [hold]: hold, ...HOLDS }, hold, { "aria-label": "For" });
  const search = text("Only events that match", rest || undefined, "", {
    placeholder: "env:production",
    class: "mono",
  });

  /** @param {string} chosen */
  function offerUnits(chosen) {
    const units = [...new Set([...UNITS[MEASURES[measure.value].unit], chosen])].filter(Boolean);
    unit.replaceChildren(...units.map((one) => h("option", { selected: one === chosen }, one)));
    unit.hidden = units.length === 0;
  }

  function read() {
    const [more, own] = [search.read() ?? "", service.value.trim() && term("service_name", service.value.trim())];
    const terms = [own, own && !filters(more) ? `(${more})` : more];
    const bound = amount.value === "" ? undefined : unit.value ? amount.value + unit.value : amount.valueAsNumber;
    return {
      measure: measure.value,
      search: terms.filter(Boolean).join(" ") || undefined,
      [first]: undefined,
      [side.value]: bound,
      for: time.value || undefined,
    };
  }

  offerUnits(written);
  search.element.classList.add("whole");
  const words = h(
    "p",
    "sentence",
    "When the",
    measure,
    "of",
    suggested(service, "service_name"),
    "is",
    side,
    amount,
    unit,
    "for",
    time,
  );
  return { element: h("div", "stack whole", words, search.element), read };
}
