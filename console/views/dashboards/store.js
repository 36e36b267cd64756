/** @file Reads and changes stored dashboards. */
import { ApiError, json } from "../../lib/api.js";
import { createDashboard, keepDraft, pathOf } from "../../lib/dashboards.js";
import { h } from "../../lib/dom.js";
import { link, navigate } from "../../lib/url.js";
import { askUntilDone } from "../../ui/ask.js";

/** @import { Dashboard } from "./model.js" */
/** @typedef {{ dashboard: Dashboard, version: number }} Stored a ready-made one has the version 0 */

/** @param {unknown} error @param {...number} statuses */
const hasStatus = (error, ...statuses) => error instanceof ApiError && statuses.includes(error.status);

/** Whether another change, or a deletion, came first. @param {unknown} error */
export const isConflict = (error) => hasStatus(error, 404, 409);

/** @param {unknown} error @returns {never} */
function explain(error) {
  if (!(error instanceof ApiError && error.status === 403)) throw error;
  throw new Error(
    `Changing dashboards needs an API key with the scope edit; enter one in Settings. (${error.message})`,
  );
}

/** @param {string} name @param {AbortSignal} [signal] @returns {Promise<Stored>} */
export async function read(name, signal) {
  const { name: _name, version, ...dashboard } = await json(pathOf(name), { signal });
  return { dashboard: { panels: [], ...dashboard }, version };
}

/** Like `read`, and nothing if there is no such dashboard. @param {string} name @param {AbortSignal} [signal] */
export const find = (name, signal) =>
  read(name, signal).catch((error) => (hasStatus(error, 404) ? undefined : Promise.reject(error)));

/** Returns the new version. @param {string} name @param {Stored} stored @returns {Promise<number>} */
export const write = async (name, { dashboard, version }) =>
  (await json(`${pathOf(name)}?version=${version}`, { body: dashboard }).catch(explain)).version;

/** Prompts for a title, stores a new dashboard and opens it. @param {string} heading @param {Dashboard} dashboard @param {() => void} [onStored] */
export function askToCreate(heading, dashboard, onStored) {
  const title = h("input", { required: true, value: dashboard.title });
  return askUntilDone(heading, "Create", [h("label", {}, "Title", title)], async () => {
    const name = await createDashboard({ ...dashboard, title: title.value.trim() }).catch(explain);
    onStored?.();
    navigate(link("dashboards", { name }));
  });
}

/** @param {Dashboard} dashboard @param {() => void} [onStored] */
export const askToCopy = (dashboard, onStored) =>
  askToCreate("Copy the dashboard", { ...dashboard, title: `${dashboard.title} (copy)` }, onStored);

/** Resolves to whether it was deleted. @param {{ name: string, title: string, version: number }} entry */
export const askToDelete = ({ name, title, version }) =>
  askUntilDone("Delete the dashboard", "Delete", [h("p", {}, `“${title}” is deleted for all users.`)], async () => {
    await json(`${pathOf(name)}/delete?version=${version}`, { body: {} }).catch((error) => {
      if (isConflict(error)) throw new Error("It was changed or deleted meanwhile. Look at it again first.");
      explain(error);
    });
    keepDraft(name, undefined);
  });
