/** @file Time ranges. Times are milliseconds since the epoch; `last=15m` in a URL stays relative. */
import { param, setParams } from "./url.js";

/** @typedef {{ from: number, to: number }} Range */

export const DAY = 86_400_000;
/** @type {Record<string, number>} */
const UNITS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: DAY, w: 7 * DAY };
const STEPS = "1ms 10ms 100ms 1s 2s 5s 10s 30s 1m 2m 5m 10m 30m 1h 3h 6h 12h 1d 2d 1w".split(" ").map(parseDuration);

/** @param {string} text */
export function parseDuration(text) {
  const match = /^([1-9]\d{0,3})(ms|[smhdw])$/.exec(text);
  if (!match) throw new Error(`"${text}" is not a duration such as 15m, 4h or 7d.`);
  return Number(match[1]) * UNITS[match[2]];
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

/** SQL for the start of an event's bucket. @param {number} step */
export const bucketSql = (step, shift = 0) => `(CAST(timestamp AS BIGINT) / 1000 + ${shift}) / ${step} * ${step}`;

export const showsUtc = () => localStorage.getItem("zone") === "utc";

/** Offset from UTC of the zone that times are shown in. @param {number} time */
export const zoneOffset = (time) => (showsUtc() ? 0 : -60_000 * new Date(time).getTimezoneOffset());

/** The IANA name of that zone. */
export const zoneName = () => (showsUtc() ? "UTC" : Intl.DateTimeFormat().resolvedOptions().timeZone);
