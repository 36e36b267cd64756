/** @file Events for dashboards, and the steps that their tests share. */
import { click, settled, visit } from "./browser.mjs";
import { logs } from "./data.mjs";

/** @import { Page } from "playwright-core" */
/** @import { Server } from "./server.mjs" */

const MINUTE = Math.floor(Date.now() / 60_000) * 60_000;

/** One second after the start of an earlier minute. @param {number} minutes */
export const ago = (minutes) => new Date(MINUTE - minutes * 60_000 + 1000).toISOString();

export const EVENTS = [
  ...logs("cart", 3, { service_name: "cart", timestamp: ago(35), duration_ms: 100 }),
  ...logs("pay", 2, { service_name: "pay", timestamp: ago(5), duration_ms: 3 }),
  ...["ann View", "ann Buy", "bob View"].map((text, at) => {
    const [actor_id, event_name] = text.split(" ");
    return { event_type: "track", event_name, actor_id, timestamp: ago(10 - at) };
  }),
];
export const LOGS = { search: "event_type:log", by: "service_name" };

/** @param {Page} page @param {string} title */
export const tile = (page, title) => page.getByRole("region", { name: title, exact: true });

/** Stores a dashboard and opens it. @param {Page} page @param {Server} server @param {string} name @param {object} dashboard */
export async function show(page, server, name, dashboard) {
  await server.json(`/v1/dashboards/${encodeURIComponent(name)}`, { title: name, ...dashboard });
  await visit(page, server, "dashboards", { name });
}

/** Chooses an entry of a panel's menu. @param {Page} page @param {string} title @param {string} entry */
export async function choose(page, title, entry) {
  await tile(page, title).locator(".opener").click();
  await click(tile(page, title).getByText(entry, { exact: true }));
}

/** Submits the dialog that is open. @param {Page} page */
export async function submit(page, action = "Apply") {
  await page.getByRole("dialog").getByRole("button", { name: action, exact: true }).click();
  await page.locator("dialog").waitFor({ state: "detached" });
  await settled(page);
}

/** The bodies of the requests for panels, from now on. @param {Page} page */
export function panelRequests(page) {
  /** @type {import("../../../console/lib/api.js").Row[]} */
  const bodies = [];
  page.on("request", (request) => request.url().endsWith("/v1/panels") && bodies.push(request.postDataJSON()));
  return bodies;
}
