/** @file The note in place of an empty list. It tells a narrow search from data that has never arrived. */

import { json, sql } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { inEnvironment } from "../lib/environment.js";
import { isEmpty } from "../lib/lookup.js";
import { searchSql } from "../lib/search.js";
import { bounds, currentRange } from "../lib/time.js";
import { currentView, link, linkWith, param } from "../lib/url.js";
import { empty, linkButton } from "./parts.js";

const NAMED_MAX = 10;

/** The note for data that has never arrived; nothing if it has. @param {string} things such as `log lines` @param {string} where SQL for all of them @param {AbortSignal} signal */
export async function neverSent(things, where, signal) {
  const found = await sql(`SELECT 1 FROM events WHERE ${where} LIMIT 1`, signal).catch(() => undefined);
  if (found?.length !== 0) return undefined;
  const note = empty(`No ${things} yet`, "They appear here once an application sends them.");
  note.append(
    h("p", {}, h("a", { href: link("start") }, "Add data")),
    (await isEmpty(signal).catch(() => false)) ? await otherTenants(signal) : "",
  );
  return note;
}

/** @param {string} things @param {string} within the search for all of them @param {AbortSignal} signal */
export async function nothing(things, within, signal) {
  const never = await neverSent(things, searchSql(within), signal);
  if (never) return never;
  if (param("environment") && !param("q")) return notInEnvironment(things);
  if (!param("q")) return empty(`No ${things} in this time range`, "Choose a longer one.");
  const note = empty(`No ${things} match`, "Remove a filter or choose a longer time range.");
  // The note is true without its reason, and does not wait for it.
  reason(within, signal).then(
    (text) => text && note.querySelector("h2")?.after(h("p", { class: "reason", role: "status" }, text)),
    () => {},
  );
  return note;
}

/** The term of the search that matches nothing, and a link to one that does. @param {string} within @param {AbortSignal} signal */
async function reason(within, signal) {
  const query = new URLSearchParams({ q: param("q"), within: inEnvironment(within), ...bounds(currentRange()) });
  /** @type {{ term: string | null, suggestion: string | null, search: string, is_combination: boolean }} */
  const found = await json(`search/unmatched?${query}`, { signal, isPlain: true });
  if (!found.term) return found.is_combination && ["Each term has matches, but not together."];
  const other = found.suggestion && h("a", { href: linkWith({ q: found.search }) }, h("code", {}, found.suggestion));
  return [
    "Nothing matches ",
    h("code", {}, found.term),
    ".",
    ...(other ? [" There are matches for ", other, "."] : []),
  ];
}

/** @param {string} things */
export function notInEnvironment(things) {
  const note = empty(
    `No ${things} of ${param("environment")} in this time range`,
    "Events without an environment are left out too.",
  );
  note.append(h("a", { href: linkWith({ environment: "" }) }, "Show all environments"));
  return note;
}

/** For an empty tenant: links to those with events that the key may read. @param {AbortSignal} signal */
export async function otherTenants(signal, view = currentView()) {
  /** @type {{ tenants: string[] }} */
  const { tenants } = await json("tenants", { signal }).catch(() => ({ tenants: [] }));
  const names = tenants.filter((name) => name !== "_audit");
  if (names.length === 0) return "";
  return h(
    "p",
    "row other-tenants",
    "Tenants with events:",
    names.slice(0, NAMED_MAX).map((tenant) => linkButton(tenant, link(view, { tenant, environment: "" }))),
    names.length > NAMED_MAX && `and ${names.length - NAMED_MAX} more`,
  );
}
