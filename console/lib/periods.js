/** @file Periods of the calendar, in the zone that times are shown in. */
import { iso, parseDuration, showsUtc, zoneOffset } from "./time.js";

/** The start of a later period. @param {number} start @param {string} unit minute, hour, day, week or month @param {number} periods */
export function addPeriods(start, unit, periods) {
  if (unit === "minute" || unit === "hour") return start + periods * parseDuration(`1${unit[0]}`);
  const wall = new Date(start + zoneOffset(start));
  const [months, days] = unit === "month" ? [periods, 0] : [0, unit === "week" ? 7 * periods : periods];
  const date = /** @type {const} */ ([wall.getUTCFullYear(), wall.getUTCMonth() + months, wall.getUTCDate() + days]);
  return showsUtc() ? Date.UTC(...date) : new Date(...date).getTime();
}

/** @param {number} start @param {string} unit */
export const periodSql = (start, unit) =>
  `timestamp >= '${iso(start)}' AND timestamp < '${iso(addPeriods(start, unit, 1))}'`;
