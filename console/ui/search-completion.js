/** @file Completes a search: columns, attributes of stored events, and the frequent values of a field. */
import { facets, json } from "../lib/api.js";
import { term } from "../lib/conditions.js";
import { count } from "../lib/format.js";
import { computedFields, isComputed, parse } from "../lib/search.js";
import { bounds, currentRange, rangeKey } from "../lib/time.js";
import { refreshes } from "../lib/url.js";
import { complete, matching } from "./completion.js";

/** @import { Suggestion } from "./completion.js" */
/** @import { Range } from "../lib/time.js" */

/** @param {HTMLInputElement} input @param {string} defaultRange @param {boolean} computed offers the computed columns too */
export function completeSearch(input, defaultRange, computed) {
  /** @type {Map<string, Promise<Suggestion[]>>} */
  const cache = new Map();
  complete(input, async (text) => {
    const last = parse(text.replace(/(^|\s)\(+/g, (opening) => " ".repeat(opening.length))).at(-1);
    if (!last || last.operator || last.start + last.text.length < text.length) return { start: 0, suggestions: [] };
    const key = JSON.stringify([last.field, rangeKey(), refreshes]);
    const range = currentRange(defaultRange);
    const all = cache.get(key) ?? (last.field ? values(last.field, range) : names(range, computed));
    cache.set(key, all);
    return { start: last.start + Number(last.negated), suggestions: matching(await all, last.value) };
  });
}

/** @param {Range} range @param {boolean} computed */
export async function names(range, computed) {
  /** @type {Record<"columns" | "computed_columns", { name: string, description: string }[]> & { paths: string[] }} */
  const { columns, computed_columns, paths } = await json(`fields?${new URLSearchParams(bounds(range))}`);
  const others = [...(computed ? computedFields(paths) : []), ...paths];
  return [
    ...columns,
    ...computed_columns.filter(({ name }) => !isComputed(name)),
    ...others.map((name) => ({ name, description: "" })),
  ].map(({ name, description }) => ({
    label: name,
    hint: description,
    insert: term(name, "").replace(/""$/, ""),
  }));
}

/** @param {string} field @param {Range} range */
export async function values(field, range) {
  const found = isComputed(field)
    ? await computedValues(field, range)
    : (await facets({ fields: [field], limit: 1000, ...bounds(range) })).facets[0].values;
  return found.map((one) => ({
    label: one.value,
    hint: count(one.count),
    insert: `${term(field, one.value)} `,
  }));
}

/** @param {string} by @param {Range} range */
async function computedValues(by, range) {
  /** @type {{ points: { group?: string, value: number }[] }} */
  const { points } = await json("analytics/track", { body: { by, filters: ["is_product_event"], ...bounds(range) } });
  return points
    .flatMap(({ group, value }) => (group ? { value: group, count: value } : []))
    .sort((a, b) => b.count - a.count);
}
