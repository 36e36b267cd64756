/** @file Controls that show and change URL parameters. Each follows the URL until its signal aborts. */
import { h } from "../lib/dom.js";
import { param, setParams, submit, watch } from "../lib/url.js";
import { button } from "./parts.js";
import { region } from "./region.js";

/** @param {AbortSignal} signal */
export function searchBox(
  signal,
  placeholder = 'Search: service_name:cart duration_ms:>100 "timed out"',
  fallback = "1h",
  { computed = false } = {},
) {
  const input = h("input", {
    class: "mono",
    "aria-label": "Search",
    placeholder,
    autocomplete: "off",
    spellcheck: "false",
  });
  input.addEventListener(
    "focus",
    async () => (await import("./search-completion.js")).completeSearch(input, fallback, computed),
    { once: true },
  );
  watch(["q"], signal, () => {
    input.value = param("q");
  });
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    submit({ q: input.value.trim() });
  };
  return h("form", { class: "completion", role: "search", onsubmit }, input);
}

/** @param {string} name @param {Record<string, string>} labels by value @param {AbortSignal} signal @param {import("../lib/url.js").Params} also */
export function tabs(name, labels, signal, also = {}, fallback = "") {
  return h(
    "div",
    "tabs",
    Object.entries(labels).map(([value, label]) => {
      const tab = button(label, () => setParams({ ...also, [name]: value }));
      watch([name], signal, () => tab.setAttribute("aria-pressed", `${param(name, fallback) === value}`));
      return tab;
    }),
  );
}

/** @param {string} name @param {string} label @param {AbortSignal} signal @param {() => import("../lib/url.js").Params} [also] */
export function toggleButton(name, label, signal, also) {
  const toggle = button(label, () => setParams({ ...also?.(), [name]: param(name) ? "" : 1 }));
  watch([name], signal, () => toggle.setAttribute("aria-pressed", `${param(name) !== ""}`));
  return toggle;
}

/** A panel with all fields of the event that the URL names. @param {AbortSignal} signal */
export function detailsPanel(signal) {
  const panel = region("card details");
  watch(["event"], signal, () => {
    const ref = param("event");
    panel.load([ref], async (loading) => ref && (await import("./details.js")).details(ref, loading));
  });
  return panel;
}
