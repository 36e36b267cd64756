/** @file Ranks fields by how much their values differ between two samples of events. */

import { term } from "../../lib/conditions.js";
import { asText, flatten } from "../../lib/event.js";
import { compact } from "../../lib/format.js";

/** @typedef {{ label: string, filter: string, inside: number, outside: number }} Share */

/** The axes of the heat map differ by construction, and storage columns explain nothing. */
const IGNORED = /^(_.*|id|timestamp(_ns)?|(started|ended|ingested)_at|duration_ms|hour|day|batch_id|replay_data)$/;
/** A numeric field with more distinct values is compared by ranges. */
const DISTINCT_NUMBERS_MAX = 20;
/** A field explains a selection only if a few of its values do. */
const VALUES_SCORED = 5;
/** Fields that fewer events of both samples have are not ranked. */
const PRESENCE_MIN = 0.02;

/**
 * The score is the share of the selection that is in excess of the baseline, over the top values. One standard
 * error is taken off each value, so that unique values such as ids score nothing.
 * @param {import("../../lib/api.js").Row[]} inside @param {import("../../lib/api.js").Row[]} outside
 */
export function rank(inside, outside) {
  /** @type {Map<string, unknown[][]>} */
  const fields = new Map();
  for (const [side, events] of [inside, outside].entries()) {
    for (const [field, value] of events.flatMap((event) => [...flatten(event)])) {
      if (!fields.has(field) && !IGNORED.test(field)) fields.set(field, [[], []]);
      fields.get(field)?.[side].push(value);
    }
  }
  return [...fields]
    .filter(([, [a, b]]) => Math.max(a.length / inside.length, b.length / outside.length) >= PRESENCE_MIN)
    .map(([field, values]) => {
      const shares = sharesOf(field, values, inside.length, outside.length);
      const excess = shares.map(
        (one) => one.inside - one.outside - Math.sqrt(one.inside / inside.length + one.outside / outside.length),
      );
      shares.sort((a, b) => Math.max(b.inside, b.outside / 2) - Math.max(a.inside, a.outside / 2));
      return {
        field,
        shares,
        score: excess
          .sort((a, b) => b - a)
          .slice(0, VALUES_SCORED)
          .reduce((sum, part) => sum + Math.max(0, part), 0),
      };
    })
    .sort((a, b) => b.score - a.score);
}

/** @param {string} field @param {unknown[][]} values @param {number} insideEvents @param {number} outsideEvents @returns {Share[]} */
function sharesOf(field, [inside, outside], insideEvents, outsideEvents) {
  const prefix = term(field, "").replace(/""$/, "");
  const numbers = [...inside, ...outside].filter((value) => typeof value === "number").sort((a, b) => a - b);
  const edges =
    new Set(numbers).size > DISTINCT_NUMBERS_MAX
      ? [0, 0.25, 0.5, 0.75, 0.95].map((part) => numbers[Math.floor(part * numbers.length)])
      : [];
  /** @type {Map<string, Share>} */
  const shares = new Map();
  const shareOf = (/** @type {unknown} */ value) => {
    let label = asText(value);
    let filter = term(field, label);
    if (typeof value === "number" && edges.length > 0) {
      const [low, high] = edges.slice(edges.findLastIndex((edge) => edge <= value));
      label = high === undefined ? `≥ ${compact(low)}` : `${compact(low)} – ${compact(high)}`;
      filter = high === undefined ? `${prefix}>=${low}` : `${prefix}>=${low} ${prefix}<${high}`;
    }
    const share = shares.get(filter) ?? { label, filter, inside: 0, outside: 0 };
    shares.set(filter, share);
    return share;
  };
  for (const value of inside) shareOf(value).inside += 1 / insideEvents;
  for (const value of outside) shareOf(value).outside += 1 / outsideEvents;
  const absent = {
    label: "(not set)",
    filter: `-${prefix}*`,
    inside: 1 - inside.length / insideEvents,
    outside: 1 - outside.length / outsideEvents,
  };
  return [...shares.values(), absent].filter((share) => share.inside + share.outside > 0);
}
