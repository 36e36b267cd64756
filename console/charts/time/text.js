/** @file The times and values of a time chart as text. */
import { dateTime, timestamp } from "../../lib/format.js";

/** @import { Data } from "./chart.js" */

/** @param {Data} data @param {number} index */
export const timeText = ({ times }, index) => (times[index] % 1000 === 0 ? dateTime : timestamp)(times[index]);

/** @param {Pick<Data, "format">} data @param {number} value */
export function valueText({ format }, value) {
  if (Number.isNaN(value)) return "";
  if (format && Number.isFinite(value)) return format(value, 4);
  return value.toLocaleString("en", Math.abs(value) < 1000 ? { maximumSignificantDigits: 4 } : {});
}
