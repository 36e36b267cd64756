/** @file What all reports share: the events that they cover and who is counted, for the analytics API and for SQL. */

import { json, quote } from "../../lib/api.js";
import { inEnvironment } from "../../lib/environment.js";
import { count } from "../../lib/format.js";
import { searchSql } from "../../lib/search.js";
import { bounds, zoneName } from "../../lib/time.js";
import { param } from "../../lib/url.js";

/** @typedef {Awaited<ReturnType<typeof readScope>>} Scope */

/** Means any event where a name is expected. */
export const ANY = "*";
export const DEFAULT_RANGE = "14d";
export const NOT_SET = "(not set)";

/** By their names in the API. @type {Record<string, { label: string, one: string, many: string, sql: string }>} */
export const ACTORS = {
  person: { label: "People", one: "person", many: "people", sql: "person_id" },
  anonymous_id: { label: "Browsers", one: "browser", many: "browsers", sql: "anonymous_id" },
  session: { label: "Sessions", one: "session", many: "sessions", sql: "session_id" },
  group_id: { label: "Groups", one: "group", many: "groups", sql: "group_id" },
  unlinked: { label: "Unlinked ids", one: "id", many: "ids", sql: "coalesce(actor_id, anonymous_id)" },
};

/** @param {import("../../lib/time.js").Range} range @param {{ value: string, count: number }[]} names of product events */
export async function readScope(range, names) {
  const id = param("actor", "person");
  if (!Object.hasOwn(ACTORS, id)) throw new Error(`The actor "${id}" is not one of ${Object.keys(ACTORS).join(", ")}.`);
  const actor = { id, ...ACTORS[id] };
  const filter = searchSql(inEnvironment(param("q"))) + (param("humans") ? " AND NOT is_crawler" : "");
  const timezone = zoneName();
  return {
    range,
    names,
    actor,
    filter,
    timezone,
    /** Returns a request for these events. @param {{ filters?: string[] } & Record<string, unknown>} fields */
    request: (fields) => ({ ...bounds(range), timezone, ...fields, filters: [filter, ...(fields.filters ?? [])] }),
    /** Returns the query of a panel for these events. @param {string} kind @param {{ filters?: string[] } & Record<string, unknown>} fields */
    query: (kind, { filters = [], ...fields }) => ({
      search: param("q") || undefined,
      [kind]: { ...fields, filters: param("humans") ? ["NOT is_crawler", ...filters] : filters },
    }),
    /** `12 people` @param {number} value */
    counted: (value) => `${count(value)} ${value === 1 ? actor.one : actor.many}`,
  };
}

/** @param {string} kind @param {object} body @param {AbortSignal} signal @returns {Promise<import("../../lib/api.js").Row>} */
export const analyse = (kind, body, signal) => json(`analytics/${kind}`, { body, signal });

/** @param {string} name */
export const eventStep = (name) => ({ event: name === ANY ? "*" : name });

/** @param {string} name */
export const eventSql = (name) => (name === ANY ? "is_product_event" : `event_name = ${quote(name)}`);

/** @param {string} name */
export const eventLabel = (name) => (name === ANY ? "Any event" : name);

/** SQL for the text by which the API splits. @param {string} field */
export function fieldSql(field) {
  const [name, ...path] = field.split(".");
  const column = `"${name.replaceAll('"', '""')}"`;
  return path.length > 0 ? `json_get(${column}, ${quote(path.join("."))})` : `CAST(${column} AS TEXT)`;
}

/** A group as a URL parameter, which cannot be empty. @param {string | null | undefined} group */
export const groupParam = (group) => (typeof group === "string" ? `=${group}` : "-");

/** @param {string} value SQL @param {string} group see `groupParam` */
export const isGroupSql = (value, group) =>
  group[0] === "=" ? `${value} = ${quote(group.slice(1))}` : `${value} IS NULL`;
