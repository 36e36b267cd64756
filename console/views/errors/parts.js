/** @file What the list of errors and the page of a group share. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, dateTime } from "../../lib/format.js";
import { bounds, currentRange, DAY } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { howToJoin } from "../../ui/unseen.js";

/** @import { Row } from "../../lib/api.js" */

export const UNRESOLVED = ["open", "regressed"];

/** Requests a path for the search and the range in the URL. @param {string} path @param {AbortSignal} signal */
export const load = (path, signal, more = {}) =>
  json(`${path}?${new URLSearchParams({ q: param("q"), ...bounds(currentRange()), ...more })}`, { signal });

/**
 * The groups with some statuses. If the range has too many for one list, each status gets its own.
 * @param {string[]} statuses @param {(more: object) => Promise<{ groups: Row[], is_truncated: boolean }>} read
 */
export async function groupsWith(statuses, read, areTooMany = false) {
  const all = areTooMany ? undefined : await read({});
  const lists = all && !all.is_truncated ? [all] : await Promise.all(statuses.map((status) => read({ status })));
  const groups = lists.flatMap((list) => list.groups).filter(({ status }) => statuses.includes(status));
  return {
    groups: groups.sort((a, b) => b.count - a.count),
    isCut: lists.some((list) => list.is_truncated),
    hasAny: all?.groups.length !== 0,
    areTooMany: lists[0] !== all,
  };
}

/** The number of people that a group affects. @param {Row} group */
export const affected = ({ persons, has_unknown_persons }) =>
  persons === 0 ? howToJoin("Unknown") : has_unknown_persons ? howToJoin(`≥ ${count(persons)}`) : count(persons);

/** @param {string} text RFC 3339 */
export function ago(text) {
  const time = Date.parse(text);
  const age = Date.now() - time;
  const [unit, ms] = age >= 2 * DAY ? ["d", DAY] : age >= 7_200_000 ? ["h", 3_600_000] : ["min", 60_000];
  return h("time", { title: dateTime(time) }, age < 60_000 ? "just now" : `${Math.floor(age / ms)} ${unit} ago`);
}
