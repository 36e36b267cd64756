/** @file The dialog that adds a panel to a dashboard. */
import { ApiError, json } from "../lib/api.js";
import { createDashboard, pathOf } from "../lib/dashboards.js";
import { h } from "../lib/dom.js";
import { link, navigate, param } from "../lib/url.js";
import { askUntilDone } from "./ask.js";

/** @import { Row } from "../lib/api.js" */

const CONFLICT = 409;
const ATTEMPTS_MAX = 3;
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
    const name = await (target.value
      ? append(target.value, added)
      : create(newTitle.value.trim(), added, param("last", last)));
    navigate(link("dashboards", { name }));
  });
}

/** Keeps what others change meanwhile. @param {string} name @param {object} panel @returns {Promise<string>} */
async function append(name, panel, attempt = 1) {
  const stored = await json(pathOf(name));
  try {
    await json(`${pathOf(name)}?version=${stored.version}`, { body: { ...stored, panels: [...stored.panels, panel] } });
    return name;
  } catch (error) {
    if (!(error instanceof ApiError && error.status === CONFLICT && attempt < ATTEMPTS_MAX)) throw error;
    return append(name, panel, attempt + 1);
  }
}
