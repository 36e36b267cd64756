/** @file The list of dashboards. The stored ones come first, because finding the ready-made ones takes queries. */
import { json } from "../../lib/api.js";
import { draftOf } from "../../lib/dashboards.js";
import { errorBox, h } from "../../lib/dom.js";
import { dateTime, plural } from "../../lib/format.js";
import { link, submit } from "../../lib/url.js";
import { button, empty, heading, muted, toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { askToCopy, askToCreate, askToDelete, read } from "./store.js";

/** @typedef {{ name: string, title: string, description: string, panels: number, version: number, updated_at_ms: number }} Entry */

/** @param {HTMLElement} page */
export function listPage(page) {
  const [stored, readyMade] = [region("card"), region("card")];
  const filter = h("input", { "aria-label": "Filter dashboards", placeholder: "Filter", oninput: applyFilter });
  const create = () => askToCreate("New dashboard", { title: "", panels: [] });
  page.append(
    toolbar("Dashboards", filter, h("span", "grow"), button("New dashboard", create, { class: "primary" })),
    stored,
    readyMade,
  );

  function applyFilter() {
    for (const line of page.querySelectorAll("li"))
      line.hidden = !line.firstChild?.textContent?.toLowerCase().includes(filter.value.trim().toLowerCase());
  }

  /** @param {boolean} isReadyMade @param {AbortSignal} signal */
  async function list(isReadyMade, signal) {
    /** @type {{ dashboards: Entry[] }} */
    const { dashboards } = await json(`dashboards?ready_made=${isReadyMade}`, { signal });
    const entries = dashboards.filter(({ version }) => (version === 0) === isReadyMade);
    if (!isReadyMade) entries.sort((a, b) => a.title.localeCompare(b.title));
    if (entries.length === 0)
      return !isReadyMade && empty("No saved dashboards", "Create one here, or with “Add to dashboard” at any chart.");
    setTimeout(applyFilter);
    return [
      isReadyMade ? heading("Ready-made", muted("For the data that has arrived")) : heading("Saved"),
      h("ul", "dashboard-list", entries.map(line)),
    ];
  }

  return () => {
    stored.load([], (signal) => list(false, signal));
    readyMade.load([], (signal) => list(true, signal));
  };
}

/** @param {Entry} entry */
function line(entry) {
  const { name, title, description, panels, version, updated_at_ms } = entry;
  const copy = () =>
    read(name).then(
      ({ dashboard }) => askToCopy(dashboard),
      (error) => element.append(errorBox(error)),
    );
  const remove = async () => (await askToDelete(entry)) && submit();
  // A dashboard opens with its own range.
  const href = link("dashboards", { name, last: "", from: "", to: "" });
  /** @type {HTMLElement} */
  const element = h(
    "li",
    "row",
    h("div", {}, h("a", { href }, h("b", {}, title || name)), description && h("p", "muted", description)),
    draftOf(name) && h("span", "badge warn", "Unsaved changes"),
    muted(plural(panels, "panel"), version > 0 && `, saved ${dateTime(updated_at_ms)}`),
    button("Copy", copy, { class: "small", "aria-label": `Copy ${title}` }),
    version > 0 && button("Delete", remove, { class: "small", "aria-label": `Delete ${title}` }),
  );
  return element;
}
