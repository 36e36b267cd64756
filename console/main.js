/** @file Entry point: shows the view that the URL names, and handles links and global keys. */
import { errorBox, loadStyle, styled } from "./lib/dom.js";
import { onDevice } from "./lib/storage.js";
import { currentView, link, navigate, param } from "./lib/url.js";
import { showContext } from "./ui/context.js";

/**
 * A view fills the page once and returns a function that applies the URL. The signal aborts when the view is left.
 * @typedef {(page: HTMLElement, signal: AbortSignal) => () => void} View
 */

const page = /** @type {HTMLElement} */ (document.querySelector("main"));
const menu = /** @type {HTMLElement} */ (document.getElementById("menu"));
/** The entries of the navigation by view, with the parameters that each opens its view with. */
const tabs = new Map(
  [...document.querySelectorAll("#views a")].map((tab) => {
    const [view, query] = (tab.getAttribute("href") ?? "").split("?");
    return [view, { tab, values: Object.fromEntries(new URLSearchParams(query)) }];
  }),
);
let shown = { key: "", lifetime: new AbortController(), update() {} };

async function route() {
  const name = currentView();
  if (name === "sign-in") return (await import("./ui/dialogs.js")).showSignIn(page);
  for (const [view, { tab, values }] of tabs) {
    tab.setAttribute("href", link(view, values));
    tab.ariaCurrent = view === name ? "page" : null;
  }
  // On a narrow screen, the entries are behind a button that names the current one.
  menu.ariaExpanded = "false";
  menu.lastChild?.replaceWith(tabs.get(name)?.tab.textContent ?? "");
  showContext(tabs.get(name)?.tab);
  const key = JSON.stringify([name, ...["id", "db", "tab", "tenant", "environment"].map((one) => param(one))]);
  if (key === shown.key) return shown.update();
  shown.lifetime.abort();
  // At once, so that no part of the old view reacts to the new URL.
  page.replaceChildren();
  shown = { key, lifetime: new AbortController(), update() {} };
  const { signal } = shown.lifetime;
  page.ariaBusy = "true";
  try {
    await open(name, signal);
  } catch (error) {
    if (signal.aborted) return;
    shown.key = "";
    page.replaceChildren(errorBox(error));
  }
  if (!signal.aborted) page.ariaBusy = "false";
}

/** @param {string} name @param {AbortSignal} signal */
async function open(name, signal) {
  if (!tabs.has(name) && name !== "guide") throw new Error(`There is no view "${name}".`);
  loadStyle(`views/${name}/style.css`);
  const view = await styled(import(`./views/${name}/view.js`));
  signal.throwIfAborted();
  document.title = [tabs.get(name)?.tab.textContent, param("tenant"), "Watershed"].filter(Boolean).join(" · ");
  shown.update = view.default(page, signal);
  shown.update();
}

addEventListener("click", (event) => {
  const anchor = /** @type {Element} */ (event.target).closest("a[href]:not([download], [target])");
  if (!anchor || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  if (anchor.id === "skip") page.focus();
  else navigate(anchor.getAttribute("href") ?? "");
});

addEventListener(
  "keydown",
  (event) => {
    const typing = /** @type {Element} */ (event.target).closest("input, textarea, select, dialog");
    if (typing || event.ctrlKey || event.metaKey || event.altKey) return;
    const find = (/** @type {string} */ selector) => /** @type {HTMLElement?} */ (page.querySelector(selector));
    if (event.key === "/") {
      event.preventDefault();
      find("input, textarea")?.focus();
    }
    if (event.key === "j" || event.key === "k") {
      if (find("ws-list") && !find("tr:focus-within")) find("ws-list")?.focus();
      else import("./ui/row-keys.js").then((keys) => keys.move(page, event.key === "j" ? 1 : -1));
    }
    if (event.key === "Escape") find("[data-close]")?.click();
  },
  { capture: true },
);

document
  .getElementById("settings")
  ?.addEventListener("click", async () => (await import("./ui/dialogs.js")).editSettings());
menu.addEventListener("click", () => menu.setAttribute("aria-expanded", `${menu.ariaExpanded !== "true"}`));
document.documentElement.dataset.theme = onDevice.get("theme") ?? "";
addEventListener("popstate", route);
if (!currentView()) history.replaceState(null, "", link("overview"));
route();
