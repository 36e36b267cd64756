/** @file The button and the dialog of saved searches, for Explore and Logs. */
import { json } from "../../lib/api.js";
import { errorBox, h, place } from "../../lib/dom.js";
import { currentView, link, param } from "../../lib/url.js";
import { button, muted } from "../../ui/parts.js";

/** @typedef {{ name: string, version: number, search: string, show?: string, columns?: string[] }} Saved */

/** @param {string} [kind] the tab of Explore that equals the view, if it is another */
export const savedSearches = (kind) => button("Saved searches", () => showDialog(kind));

/** @param {string | undefined} kind */
async function showDialog(kind) {
  const { askUntilDone } = await import("../../ui/ask.js");
  /** @type {Saved[]} */
  let all = [];
  const list = h("div", { class: "stack scroll", style: { "max-height": "40dvh" } });
  const replaces = muted();
  const name = h("input", { required: true, autofocus: true, autocomplete: "off", oninput: warn });
  const existing = () => all.find((one) => one.name === name.value.trim());
  /** @param {string} text @param {number} version */
  const pathOf = (text, version, action = "") => `searches/${encodeURIComponent(text)}${action}?version=${version}`;

  function warn() {
    replaces.textContent = existing() ? "This replaces the search of that name." : "";
  }

  /** @param {unknown} [failure] */
  async function load(failure) {
    const listed = await json("searches").catch((error) => ({ searches: [], error }));
    all = listed.searches;
    const error = failure ?? listed.error;
    place(list, [
      error && errorBox(error),
      ...all.map(entry),
      !error && all.length === 0 && muted("None is saved yet."),
    ]);
    warn();
  }

  /** @param {Saved} saved */
  function entry({ name: title, version, search, show = "", columns = [] }) {
    const values = { q: search, columns: columns.join() };
    const href = show === kind ? link(currentView(), values) : link("explore", { ...values, show });
    const remove = async () => {
      await json(pathOf(title, version, "/delete"), { body: {} }).then(() => load(), load);
      name.focus();
    };
    return h(
      "div",
      "row",
      h(
        "div",
        "grow",
        h("p", "clip", h("a", { href, onclick: () => list.closest("dialog")?.close() }, title)),
        h("p", { class: "mono muted clip", title: search }, search),
      ),
      button("Delete", remove, { class: "small", "aria-label": `Delete ${title}` }),
    );
  }

  async function save() {
    const columns = param("columns").split(",").filter(Boolean);
    const body = { search: param("q"), show: kind ?? param("show"), columns };
    await json(pathOf(name.value.trim(), existing()?.version ?? 0), { body }).catch(async (error) => {
      await load();
      throw error;
    });
  }

  await load();
  askUntilDone("Saved searches", "Save", [list, h("label", {}, "Save the current search as", name, replaces)], save);
}
