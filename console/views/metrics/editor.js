/** @file The queries of the chart as editable text. Running a changed one puts all of them in the URL. */
import { h, place } from "../../lib/dom.js";
import { param, setParams, submit } from "../../lib/url.js";
import { button, card, heading, muted } from "../../ui/parts.js";

const UNITS = {
  "": "Number",
  "/s": "Per second",
  s: "Seconds",
  ms: "Milliseconds",
  By: "Bytes",
  "By/s": "Bytes per second",
  ratio: "Share, 1 is 100%",
  "%": "Percent",
};

export function queryEditor() {
  /** @type {HTMLTextAreaElement[]} */
  let fields = [];
  let shown = { queries: [""], unit: "" };
  const list = h("div", "queries");
  const unit = h("select", { "aria-label": "Unit", onchange: run });
  const undo = button("Discard changes", () => setParams({ query: "", unit: "" }), { class: "small" });

  function run() {
    const query = fields.map(({ value }) => value.trim()).filter(Boolean);
    const isSame = JSON.stringify([query, unit.value]) === JSON.stringify([shown.queries, shown.unit]);
    submit(isSame ? {} : { query, unit: query.length > 0 ? unit.value : "" });
  }

  /** @param {KeyboardEvent} event */
  function onkeydown(event) {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    run();
  }

  /** @param {string[]} texts */
  function write(texts) {
    const attributes = {
      class: "mono",
      placeholder: "sum by (job) (rate(http_requests_total[5m]))",
      spellcheck: "false",
    };
    fields = texts.map((text, at) => {
      const field = fields[at] ?? h("textarea", { ...attributes, "aria-label": `Query ${at + 1}`, onkeydown });
      field.value = text;
      return field;
    });
    place(list, fields);
  }

  function add() {
    write([...fields.map(({ value }) => value), ""]);
    fields.at(-1)?.focus();
  }

  const element = card(
    heading(
      "PromQL",
      undo,
      h("label", {}, muted("Unit"), unit),
      button("Add a query", add, { class: "small" }),
      button("Run", run, { class: "small primary", title: "Enter" }),
    ),
    list,
  );
  /** @param {{ queries: string[], unit: string }} panel */
  function show(panel) {
    // Text that has not been run survives a refresh.
    if (fields.length === 0 || JSON.stringify(panel.queries) !== JSON.stringify(shown.queries))
      write(panel.queries.length > 0 ? panel.queries : [""]);
    shown = panel;
    const titles = new Map([
      [panel.unit, panel.unit === "s/s" ? "Share of the time" : panel.unit],
      ...Object.entries(UNITS),
    ]);
    unit.replaceChildren(...[...titles].map(([value, title]) => h("option", { value }, title)));
    unit.value = panel.unit;
    undo.hidden = !param("query") || !param("id");
  }
  return { element, show };
}
