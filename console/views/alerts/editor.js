/** @file The page of a new or an existing rule: its form, its values, and when it would have fired. */
import { errorBox, h, place } from "../../lib/dom.js";
import { link, navigate, param, submit, watch } from "../../lib/url.js";
import { askUntilDone } from "../../ui/ask.js";
import { button, toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { span, text } from "./fields.js";
import { readPanel, ruleForm, ruleOfPanel, shownUnit } from "./form.js";
import { Conflict, changeRule, definitionOf, loadGroups } from "./groups.js";
import { periodTabs, testRules, valuesCard } from "./past.js";

/** @import { Row } from "../../lib/api.js" */

const DEFAULT_GROUP = "console";

/** @param {AbortSignal} signal */
export async function editorPage(signal) {
  const { groups, destinations } = await loadGroups(signal);
  /** @param {string} name */
  const stored = (name) =>
    definitionOf(
      groups.find((one) => one.name === name),
      name,
    );
  const home = stored(param("id") || param("group", DEFAULT_GROUP));
  const namesakes = home.rules.filter((rule) => (rule.alert ?? rule.record) === param("rule"));
  const before = param("id") ? namesakes[Number(param("nth"))] : undefined;
  if (param("id") && !before) throw new Error(`The group "${param("id")}" has no rule "${param("rule")}".`);
  const original = { before, at: before && home.rules.indexOf(before) };
  const initial = before ?? (param("panel") ? ruleOfPanel(param("panel")) : {});

  const chart = initial.panel ?? (!before && param("panel") && readPanel(param("panel")));
  const origin = { isNew: !before, unit: chart ? shownUnit(chart) : "" };

  const group = text("Group", home.name, "", { required: true, readonly: !!before, list: "rule-groups" });
  const interval = span("Interval of the group", home.interval, "1m", "");
  const groupName = () => group.read() ?? DEFAULT_GROUP;
  /** @type {string | undefined} */
  let shownInterval = home.interval;
  group.element.addEventListener("input", () => {
    const input = /** @type {HTMLInputElement} */ (interval.element.querySelector("input"));
    if (interval.read() === shownInterval) input.value = stored(groupName()).interval ?? "";
    shownInterval = stored(groupName()).interval;
  });
  const settings = () => (interval.read() === shownInterval ? {} : { interval: interval.read() });
  const fields = ruleForm(initial, destinations, home.notify ?? [], [group.element, interval.element], origin);

  /** The query of a chart has a result at all times, so it would always fire. @param {Row} rule */
  const lacksThreshold = ({ measure, expr, panel, above, below, absent }) =>
    (measure || (!before && (panel || (expr && expr === initial.expr)))) && (above ?? below ?? absent) === undefined;

  const [values, past] = [region("card values"), region("card past")];
  function preview() {
    try {
      const { alert, labels, annotations, notify, ...rule } = fields.read();
      const isComplete = !rule.record && !form.querySelector(".entry.whole :invalid, [pattern]:invalid");
      const tested = { ...stored(groupName()), ...settings(), rules: [{ ...rule, alert: "This rule" }] };
      const { search, by, expr, panel, errors, measure, above, below } = rule;
      const unit = measure ? shownUnit({ query: { measure } }) : origin.unit;
      values.load(
        [search, by, expr, panel, errors, measure, above, below, isComplete],
        async (loading) => isComplete && valuesCard(rule, unit, loading),
      );
      past.load([tested, isComplete, param("since")], async (loading) => {
        if (lacksThreshold(rule))
          return h("p", "alert muted", "Give a threshold to see when the rule would have fired.");
        return isComplete && testRules({ groups: [{ ...tested, name: "test", notify: [] }] }, loading, unit);
      });
    } catch (error) {
      past.load([`${error}`], () => Promise.reject(error));
    }
  }

  const failure = h("div", "stack notice");
  const saveButton = h("button", "primary", "Save");
  /** @param {Event} event */
  async function save(event) {
    event.preventDefault();
    if (form.ariaBusy === "true") return;
    form.ariaBusy = "true";
    try {
      const after = fields.read();
      if (lacksThreshold(after)) throw new Error("Give a threshold, or the rule would fire at all times.");
      await changeRule(groupName(), { ...original, after, settings: settings() });
      if (!signal.aborted) navigate(link("alerts"));
    } catch (error) {
      const reload =
        error instanceof Conflict && button("Discard my changes and load the current rule", () => submit());
      place(failure, [errorBox(error), reload]);
    }
    form.ariaBusy = "false";
  }

  async function remove() {
    const question = h("p", {}, `Delete ${param("rule")}? Its alerts are resolved.`);
    if (await askUntilDone("Delete rule", "Delete", [question], () => changeRule(home.name, original)))
      navigate(link("alerts"));
  }

  const cancel = h("a", { class: "button", href: link("alerts") }, "Cancel");
  const form = h(
    "form",
    { class: "card rule-form", onsubmit: save, onchange: preview },
    fields.element,
    h(
      "datalist",
      { id: "rule-groups" },
      groups.map(({ name }) => h("option", { value: name })),
    ),
    h(
      "footer",
      "stack",
      failure,
      h("div", "row", saveButton, cancel, h("span", "grow"), before && button("Delete rule", remove, { class: "bad" })),
    ),
  );
  watch(["since"], signal, preview);
  return [
    toolbar(before ? "Edit rule" : "New rule", h("span", "grow"), periodTabs(signal)),
    h("div", "rule-editor", form, h("div", "stack", past, values)),
  ];
}
