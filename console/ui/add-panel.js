/** @file The dialog that adds a panel to a dashboard. */
import { json } from "../lib/api.js";
import { appendPanel, createDashboard } from "../lib/dashboards.js";
import { h } from "../lib/dom.js";
import { link, navigate, param } from "../lib/url.js";
import { askUntilDone } from "./ask.js";

/** @import { Row } from "../lib/api.js" */

const TITLE_CHARS_MAX = 64;

/** @param {import("./keep.js").Panel} panel @param {string} last the range of a new dashboard, unless the URL has one */
export async function addPanel(panel, last) {
  const title = h("input", { value: [...(panel.title ?? "")].slice(0, TITLE_CHARS_MAX).join(""), required: true });
  const target = h("select", { onchange: () => show() }, h("option", { value: "" }, "A new dashboard"));
  const newTitle = h("input", { required: true });
  const naming = h("label", {}, "Title of the new dashboard", newTitle);
  function show() {
    naming.hidden = newTitle.disabled = target.value !== "";
  }
  const listed = json("dashboards?ready_made=false").then(({ dashboards }) => {
    target.append(
      ...dashboards.map((/** @type {Row} */ { name, title }) => h("option", { value: name }, title || name)),
    );
  });
  // Saving reports the same failure.
  await listed.catch(() => {});
  const fields = [h("label", {}, "Title of the panel", title), h("label", {}, "Dashboard", target), naming];
  await askUntilDone("Add to dashboard", "Add", fields, async () => {
    const added = { ...panel, title: title.value.trim() };
    const created = { title: newTitle.value.trim(), range: param("last", last) || undefined, panels: [added] };
    const name = await (target.value ? appendPanel(target.value, added) : createDashboard(created));
    navigate(link("dashboards", { name }));
  });
}
