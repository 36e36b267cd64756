/** @file Time ranges. Times are milliseconds since the epoch; `last=15m` in a URL stays relative. */
import { onDevice } from "./storage.js";
import { param, setParams } from "./url.js";

/** @typedef {{ from: number, to: number }} Range */

export const DAY = 86_400_000;
/** @type {[RegExp, number][]} */
const UNITS = [
  [/^(M|months?)$/, 30 * DAY],
  [/^(y|yrs?|years?)$/, 365 * DAY],
  [/^(w|wks?|weeks?)$/, 7 * DAY],
  [/^(d|days?)$/, DAY],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(m|mins?|minutes?)$/i, 60_000],
  [/^(s|secs?|seconds?)$/i, 1000],
  [/^(ms|msec|millis)$/i, 1],
  [/^([uµμ]s|usec)$/i, 1e-3],
  [/^(ns|nsec|nanos)$/i, 1e-6],
];
const STEPS = "1ms 10ms 100ms 1s 2s 5s 10s 30s 1m 2m 5m 10m 30m 1h 3h 6h 12h 1d 2d 1w".split(" ").map(parseDuration);

/** Reads a duration of 1 ms to 300 years as the server does in documents, such as `1h30m`. @param {string} text */
export function parseDuration(text) {
  const terms = [...text.trim().matchAll(/([\d.\s]+(?:e[+-]?\d+\s*)?)(\p{L}+)/giuy)];
  const each = terms.map(([, number, unit]) => {
    const size = UNITS.find(([names]) => names.test(unit))?.[1] ?? Number.NaN;
    return number.trim() ? Number(number.replace(/\s/g, "")) * size : Number.NaN;
  });
  const ms = Math.round(each.reduce((sum, one) => sum + one, 0));
  if (terms.map(([term]) => term).join("") === text.trim() && ms > 0 && ms <= 300 * 365 * DAY) return ms;
  throw new Error(`"${text}" is not a duration such as 15m, 4h or 7d.`);
}

/** Consecutive events mostly share their second, and `Date.parse` is slow. */
let lastParsed = { second: "", time: 0 };

/** Keeps microseconds. @param {string | number} value RFC 3339 in UTC from SQL, or microseconds */
export function parseTime(value) {
  if (typeof value === "number") return value / 1000;
  const second = value.slice(0, 19);
  if (second !== lastParsed.second) lastParsed = { second, time: Date.parse(`${second}Z`) };
  return lastParsed.time + (value[19] === "." ? Math.round(Number.parseFloat(value.slice(19)) * 1e6) / 1000 : 0);
}

/** @param {number} time */
export const iso = (time) => new Date(time).toISOString();

/** Identifies the range in the URL, independent of the clock. */
export const rangeKey = () => [param("last"), param("from"), param("to")];

/** @returns {Range} */
export function currentRange(fallback = "1h") {
  const now = Date.now();
  if (!param("from")) return { from: now - parseDuration(param("last", fallback)), to: now };
  const range = { from: Date.parse(param("from")), to: Date.parse(param("to", iso(now))) };
  if (!(range.from < range.to)) throw new Error("The time range needs two valid times, the earlier one first.");
  return range;
}

/** @param {Range} range */
export const bounds = ({ from, to }) => ({ from: iso(from), to: iso(Math.ceil(to)) });

/** @param {Range} range */
export const rangeParams = (range) => ({ ...bounds(range), last: "", live: "" });

/** @param {Range} range */
export const setRange = (range) => setParams(rangeParams(range));

/** @param {Range} range */
export const rangeSql = ({ from, to }) => `timestamp >= '${iso(from)}' AND timestamp <= '${iso(Math.ceil(to))}'`;

/** Returns a round duration that divides a range into at most `count` parts. @param {Range} range @param {number} count */
export function stepOf({ from, to }, count) {
  const least = (to - from) / count;
  return STEPS.find((step) => step >= least) ?? Math.ceil(least / DAY) * DAY;
}

export const showsUtc = () => onDevice.get("zone") === "utc";

/** Offset from UTC of the zone that times are shown in. @param {number} time */
export const zoneOffset = (time) => (showsUtc() ? 0 : -60_000 * new Date(time).getTimezoneOffset());

/** The IANA name of that zone. */
export const zoneName = () => (showsUtc() ? "UTC" : Intl.DateTimeFormat().resolvedOptions().timeZone);
