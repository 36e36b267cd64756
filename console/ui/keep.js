/** @file The actions of every chart: add it to a dashboard, or make a rule of it. */

import { h, svg } from "../lib/dom.js";
import { panelInEnvironment } from "../lib/environment.js";
import { link } from "../lib/url.js";

/** @typedef {{ title?: string, query: Record<string, any>, display?: string, unit?: string, range?: string }} Panel */

/** @param {() => Panel} panel read at each use; `last` is the default range of its view */
export function keepActions(panel, { asIcons = false, last = "" } = {}) {
  /** @param {"a" | "button"} tag @param {string} title @param {string} d */
  const action = (tag, title, d) =>
    h(
      tag,
      { class: "button small", title: asIcons && title, "aria-label": title },
      asIcons ? svg("svg", { viewBox: "0 0 20 20", width: 14 }, svg("path", { d, fill: "var(--muted)" })) : title,
    );
  const add = action(
    "button",
    "Add to dashboard",
    "M2 2h7v7H2zm9 0h7v7h-7zm-9 9h7v7H2zm11.5 0h2v2.5H18v2h-2.5V18h-2v-2.5H11v-2h2.5z",
  );
  add.onclick = async () => (await import("./add-panel.js")).addPanel(panelInEnvironment(panel()), last);
  const alert = action("a", "Alert on this", "M2 15l2.5-3V7a5.5 5.5 0 0 1 11 0v5l2.5 3zm5.5 1h5a2.5 2.5 0 0 1-5 0");
  const aim = () => alert.setAttribute("href", link("alerts", { panel: JSON.stringify(panelInEnvironment(panel())) }));
  alert.onfocus = alert.onpointerenter = alert.onclick = aim;
  aim();
  return h("span", "row keep", add, alert);
}
