/** @file The number of firing alerts, beside their entry in the navigation. */
import { ApiError, apiKey, json } from "../lib/api.js";
import { param } from "../lib/url.js";

/** @import { Group } from "../views/alerts/groups.js" */

const REFRESH_MS = 60_000;

const entry = /** @type {HTMLElement} */ (document.querySelector('#views a[href^="alerts"]'));
/** The tenant and the key of the number. */
let owner = "";

/** @param {string} mark @param {string} description */
function show(mark, description) {
  if (mark) entry.dataset.firing = mark;
  else delete entry.dataset.firing;
  entry.title = mark && description;
}

/** Shows the number of groups that have just been loaded. @param {Group[]} groups */
export function countFiring(groups) {
  const alerts = groups.flatMap((group) => group.rules).flatMap((rule) => rule.alerts);
  const { length } = alerts.filter((alert) => alert.fired_at_ms);
  show(length > 0 ? `${length}` : "", `${length} firing`);
}

async function refresh() {
  const own = owner;
  try {
    const { groups } = await json("rules", { isBackground: true });
    if (own === owner) countFiring(groups);
  } catch (error) {
    const isDenied = error instanceof ApiError && (error.isDenied || error.status === 401);
    if (own === owner) show(isDenied ? "" : "?", "The alerts cannot be loaded");
  }
}

/** Begins to follow the alerts of the tenant in the URL. */
export function showFiring() {
  const wanted = JSON.stringify([param("tenant"), apiKey()]);
  if (wanted === owner) return;
  if (!owner) setInterval(() => document.hidden || refresh(), REFRESH_MS);
  owner = wanted;
  show("", "");
  refresh();
}
