/** @file Reads and changes groups of rules. A change never replaces one that it has not seen. */
import { ApiError, json } from "../../lib/api.js";
import { countFiring } from "../../ui/firing.js";

/** @import { Row } from "../../lib/api.js" */
/** @typedef {Record<string, string>} Labels */
/** @typedef {{ labels: Labels, annotations: Labels, value: number?, active_at_ms: number, fired_at_ms: number?, ended_at_ms: number?, link: string, is_silenced: boolean, no_data_since_ms: number?, reading: string }} Alert */
/** @typedef {Row & { name: string, warnings: string[], alerts: Alert[] }} Status */
/** @typedef {{ name: string, version: number, interval_ms: number, definition: string, rules: Status[] }} Group */
/** @typedef {Row & { name: string, rules: Row[] }} Definition a group as in a rule file */

const CONFLICT = 409;
const ATTEMPTS_MAX = 3;

/** Another client has changed what was to be changed. */
export class Conflict extends Error {}

/** @param {AbortSignal} [signal] @returns {Promise<{ groups: Group[], destinations: string[] }>} */
export async function loadGroups(signal) {
  const loaded = await json("rules", { signal });
  countFiring(loaded.groups);
  return loaded;
}

/** @param {Group | undefined} group @param {string} name @returns {Definition} */
export const definitionOf = (group, name) => (group ? JSON.parse(group.definition) : { name, rules: [] });

/** @param {unknown} error */
const isConflict = (error) => error instanceof ApiError && error.status === CONFLICT;

/** @param {Group} group */
export async function deleteGroup({ name, version }) {
  await json(`rules/${encodeURIComponent(name)}/delete?version=${version}`, { body: {} }).catch((error) => {
    throw isConflict(error) ? new Conflict("The group has just been changed, and was not deleted.") : error;
  });
}

/**
 * Adds, replaces or deletes one rule, and keeps what others have done to the rest of its group.
 * @param {string} name of the group
 * @param {{ before?: Row, after?: Row, at?: number, settings?: Row }} change `before` is the rule as it was read, `at` its index then
 */
export async function changeRule(name, change, attempt = 1) {
  const { before, after, at = 0, settings } = change;
  const group = (await loadGroups()).groups.find((one) => one.name === name);
  const { rules, ...rest } = definitionOf(group, name);
  const isSame = (/** @type {Row} */ rule) => JSON.stringify(rule) === JSON.stringify(before);
  const index = !before ? rules.length : isSame(rules[at]) ? at : rules.findIndex(isSame);
  if (index < 0) throw new Conflict("This rule has been changed or deleted since you opened it. Nothing was saved.");
  rules.splice(index, 1, ...(after ? [after] : []));
  try {
    if (group && rules.length === 0) await deleteGroup(group);
    else await json(`rules?version=${group?.version ?? 0}`, { body: { groups: [{ ...rest, ...settings, rules }] } });
  } catch (error) {
    if (!isConflict(error) || attempt === ATTEMPTS_MAX) throw error;
    await changeRule(name, change, attempt + 1);
  }
}
