/** @file Names of persons, for lists. */
import { quote, sql } from "./api.js";

/** @typedef {{ id: string, isIdentified: boolean, label: string, email?: string }} Person */

/** SQL for the latest value that is not null. @param {string} value */
const latest = (value) => `last_value(${value} ORDER BY timestamp) FILTER (WHERE ${value} IS NOT NULL)`;

/** The e-mail address in an `identify` call. */
const EMAIL_SQL = "CASE WHEN event_name = 'identify' THEN json_get(traits, 'email') END";

/**
 * Returns a function that describes each of these persons.
 * @param {(string | undefined)[]} ids values of `person_id` @param {AbortSignal} signal
 * @param {string[]} identified those that are known to be users @returns {Promise<(id: string) => Person>}
 */
export async function namePersons(ids, signal, identified = []) {
  const users = new Map();
  // Few files have names. Only the remaining ids are sought in all others.
  for (const [values, condition] of [
    [`${latest("actor_name")} AS name, ${latest(EMAIL_SQL)} AS email`, "actor_name IS NOT NULL OR traits IS NOT NULL"],
    ["NULL AS name", "true"],
  ]) {
    const list = [...new Set(ids)].flatMap((id) => (id && !users.has(id) ? quote(id) : []));
    if (list.length === 0) break;
    const statement = `SELECT actor_id, ${values} FROM events WHERE actor_id IN (${list}) AND (${condition}) GROUP BY 1`;
    for (const row of await sql(statement, signal)) users.set(row.actor_id, row);
    for (const id of identified) if (!users.has(id)) users.set(id, {});
  }
  return (id) => {
    const user = users.get(id);
    const label = user ? user.name || user.email || id : `Visitor ${id.length > 16 ? id.slice(0, 8) : id}`;
    return { id, isIdentified: user !== undefined, label, email: user?.email };
  };
}
