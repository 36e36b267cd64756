/** @file The note in place of an empty list. It tells a narrow search from data that has never arrived. */
import { sql } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { link, param } from "../lib/url.js";
import { empty } from "./parts.js";

/** @param {string} things such as `log lines` @param {string} where SQL for all of them @param {AbortSignal} signal */
export async function nothing(things, where, signal) {
  const found = await sql(`SELECT 1 FROM events WHERE ${where} LIMIT 1`, signal).catch(() => undefined);
  if (found?.length === 0) {
    const note = empty(`No ${things} yet`, "They appear here once an application sends them.");
    note.append(h("p", {}, h("a", { href: link("start") }, "Add data")));
    return note;
  }
  return param("q")
    ? empty(`No ${things} match`, "Remove a filter or choose a longer time range.")
    : empty(`No ${things} in this time range`, "Choose a longer one.");
}
