/** @file The five web vitals: their names, and the server's figures for them. */
import { json } from "../../lib/api.js";
import { duration } from "../../lib/format.js";
import { bounds } from "../../lib/time.js";
import { param } from "../../lib/url.js";

/** @typedef {{ name: string, p75: number, rating: string, samples: number, good: number, poor: number }} Measure */
/**
 * @typedef {object} Report
 * @property {{ name: string, good: number, poor: number }[]} metrics the thresholds
 * @property {{ value: string | null, at_ms: number, figures: Measure[] }[]} groups
 * @property {boolean} is_truncated
 */

/** @type {Record<string, string>} */
export const TITLES = {
  LCP: "Largest contentful paint",
  INP: "Interaction to next paint",
  CLS: "Cumulative layout shift",
  FCP: "First contentful paint",
  TTFB: "Time to first byte",
};

/** Labels by the class that colours them. */
export const RATINGS = { good: "Good", warn: "Needs improvement", bad: "Poor" };

/** @param {Measure} measure */
export const rate = ({ rating }) => (rating === "poor" ? "bad" : rating === "good" ? "good" : "warn");

/** @param {string} name @param {number} value */
export const format = (name, value) => (name === "CLS" ? `${Number(value.toFixed(3))}` : duration(value));

/** @param {Record<string, string>} split @param {import("../../lib/time.js").Range} range @param {AbortSignal} signal @returns {Promise<Report>} */
export const measure = (split, range, signal) =>
  json(`web-vitals?${new URLSearchParams({ q: param("q"), ...bounds(range), ...split })}`, { signal });

/** The same percentile over time, for one metric. @param {string} name @param {string} search */
export const panelOf = (name, search) => ({
  title: `${TITLES[name]}, p75`,
  query: { measure: name.toLowerCase(), search },
  display: "lines",
});
