/** @file Completes a search: columns, attributes of stored events, and the frequent values of a field. */
import { facets, json } from "../lib/api.js";
import { count } from "../lib/format.js";
import { parse, term } from "../lib/search.js";
import { bounds, currentRange, rangeKey } from "../lib/time.js";
import { refreshes } from "../lib/url.js";
import { complete, matching } from "./completion.js";

/** @import { Suggestion } from "./completion.js" */
/** @import { Range } from "../lib/time.js" */

/** @param {HTMLInputElement} input @param {string} defaultRange */
export function completeSearch(input, defaultRange) {
  /** @type {Map<string, Promise<Suggestion[]>>} */
  const cache = new Map();
  complete(input, async (text) => {
    const last = parse(text).at(-1);
    if (!last || last.operator || last.start + last.text.length < text.length) return { start: 0, suggestions: [] };
    const key = JSON.stringify([last.field, rangeKey(), refreshes]);
    const range = currentRange(defaultRange);
    const all = cache.get(key) ?? (last.field ? values(last.field, range) : names(range));
    cache.set(key, all);
    return { start: last.start + Number(last.negated), suggestions: matching(await all, last.value) };
  });
}

/** @param {Range} range */
async function names(range) {
  /** @type {{ columns: { name: string, description: string }[], paths: string[] }} */
  const { columns, paths } = await json(`fields?${new URLSearchParams(bounds(range))}`);
  return [...columns, ...paths.map((name) => ({ name, description: "" }))].map(({ name, description }) => ({
    label: name,
    hint: description,
    insert: term(name, "").replace(/""$/, ""),
  }));
}

/** @param {string} field @param {Range} range */
async function values(field, range) {
  const [facet] = (await facets({ fields: [field], limit: 1000, ...bounds(range) })).facets;
  return facet.values.map((one) => ({
    label: one.value,
    hint: count(one.count),
    insert: `${term(field, one.value)} `,
  }));
}
