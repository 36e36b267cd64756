/** @file The dialogs for a dashboard as a whole: its settings with the variables, and its JSON. */
import { h } from "../../lib/dom.js";
import { copyButton } from "../../ui/copy.js";
import { button, muted, select } from "../../ui/parts.js";
import { askFor, durationOf, input, itemsOf, labelled, textArea } from "./form.js";
import { spanMs, withoutEmpty } from "./model.js";
import { checkForm } from "./run.js";

/** @import { Dashboard, Variable } from "./model.js" */

const SOURCES = { field: "A field", label: "A PromQL label", values: "A list", "": "Any text" };
const EXAMPLES = { field: "service_name", label: "job", values: "eu, us", "": "" };

/** Fails for what the page could not show. The server checks the rest when it is saved. @param {Dashboard} dashboard */
async function checked(dashboard) {
  const { title, range, refresh, variables = [], panels } = dashboard;
  if (typeof title !== "string" || !title.trim()) throw new Error("title: is missing");
  if (!Array.isArray(panels)) throw new Error("panels: must be a list");
  const isVariable = (/** @type {Variable} */ one) => typeof one?.name === "string" && Array.isArray(one.values ?? []);
  if (!Array.isArray(variables) || !variables.every(isVariable))
    throw new Error("variables: must be a list, and each needs a name");
  const values = Object.fromEntries(variables.map((one) => [one.name, one.default ?? ""]));
  if (Object.keys(values).length < variables.length) throw new Error("variables: a name is there twice");
  if (range !== undefined) spanMs(range);
  if (refresh !== undefined && spanMs(refresh) < 5000) throw new Error(`refresh: ${refresh} is less than 5s`);
  await checkForm(panels, values);
  return dashboard;
}

/** @param {Dashboard} dashboard @param {AbortSignal} signal */
export function editSettings(dashboard, signal) {
  const title = input(dashboard.title, "", { required: true });
  const description = input(dashboard.description);
  const [range, refresh] = [input(dashboard.range, "1h"), input(dashboard.refresh, "Never")];
  const list = h("div", "stack");
  /** @type {Map<Element, () => Variable>} */
  const readers = new Map();
  /** @param {Variable} variable */
  function addVariable(variable) {
    const { element, read } = variableFields(variable, () => add.focus());
    readers.set(list.appendChild(element), read);
    return element;
  }
  const add = button("Add a variable", () => addVariable({ name: "", field: "" }).querySelector("input")?.focus());
  (dashboard.variables ?? []).forEach(addVariable);
  const content = h(
    "div",
    "stack dashboard-form",
    labelled("Title", title),
    labelled("Description", description),
    h("div", "side-by-side", labelled("Default time range", range), labelled("Refresh every", refresh)),
    h("h2", {}, "Variables"),
    muted('Queries use them as service_name:$name, as $name in SQL, and as {job="$name"} in PromQL.'),
    list,
    h("div", {}, add),
  );
  const read = () => {
    const settings = withoutEmpty({
      description: description.value.trim(),
      range: durationOf(range),
      refresh: durationOf(refresh),
      variables: [...list.children].flatMap((element) => readers.get(element)?.() ?? []),
    });
    return checked({ title: title.value.trim(), ...settings, panels: dashboard.panels });
  };
  return askFor("Settings of the dashboard", content, read, signal);
}

/** @param {Variable} variable @param {() => void} onRemove */
function variableFields(variable, onRemove) {
  const kind = /** @type {const} */ (["field", "label", "values"]).find((key) => key in variable) ?? "";
  const name = input(variable.name, "service", { required: true });
  const source = select(SOURCES, kind, { onchange: () => describe() });
  const first = kind ? [variable[kind] ?? []].flat().join(", ") : "";
  const [detail, fallback] = [input(first, "", { required: true }), input(variable.default, "All")];
  function describe() {
    detail.placeholder = EXAMPLES[/** @type {keyof typeof EXAMPLES} */ (source.value)];
    detail.disabled = source.value === "";
  }
  describe();
  const remove = () => {
    element.remove();
    onRemove();
  };
  /** @type {HTMLElement} */
  const element = h(
    "div",
    "side-by-side",
    labelled("Name", name),
    labelled("Values from", source),
    labelled("Field, label or list", detail),
    labelled("Default", fallback),
    button("×", remove, { "aria-label": "Remove the variable" }),
  );
  function read() {
    const own = { [source.value]: source.value === "values" ? itemsOf(detail) : detail.value.trim() };
    // A file may have several sources, and commas in values.
    const sources = source.value === kind && detail.value === first ? variable : source.value ? own : {};
    return withoutEmpty({ ...sources, name: name.value.trim(), default: fallback.value });
  }
  return { element, read };
}

/** The text is that of `watershed dashboards get`. @param {Dashboard} dashboard @param {AbortSignal} signal @param {{ name: string, version: number }} identity */
export function editJson(dashboard, signal, identity) {
  const { title, panels, ...others } = dashboard;
  const text = textArea(JSON.stringify({ ...identity, title, ...others, panels }, null, 2));
  function download() {
    const href = URL.createObjectURL(new Blob([text.value, "\n"], { type: "application/json" }));
    h("a", { href, download: `${identity.name}.json` }).click();
    signal.addEventListener("abort", () => URL.revokeObjectURL(href));
  }
  text.ariaLabel = "JSON";
  const content = h(
    "div",
    "stack dashboard-form dashboard-json",
    text,
    h(
      "div",
      "row",
      copyButton("Copy", () => text.value),
      button("Download", download, { class: "small" }),
      muted("watershed dashboards apply stores such a file."),
    ),
  );
  function read() {
    const { name: _name, version: _version, ...edited } = { ...JSON.parse(text.value) };
    return checked(edited);
  }
  return askFor("The dashboard as JSON", content, read, signal);
}
