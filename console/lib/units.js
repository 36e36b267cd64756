/** @file Formats for the units of metrics, from UCUM or from the suffixes of Prometheus. */
import { bytes, duration } from "./format.js";

/** @import { Format } from "./format.js" */

/** @param {number} value @param {number} digits */
function decimal(value, digits) {
  const rounded = Number(value.toPrecision(digits));
  return rounded !== 0 && Math.abs(rounded) < 1e-5 ? rounded.toExponential() : `${rounded}`;
}

/** Uses the largest unit that a value reaches. @param {Record<string, number>} sizes ascending, by suffix @returns {Format} */
function ladder(sizes) {
  const steps = Object.entries(sizes);
  return (value, digits = 3) => {
    const reached = Math.abs(Number(value.toPrecision(digits))) || 1;
    const [suffix, size] = steps.findLast(([, size]) => size <= reached) ?? steps[0];
    return decimal(value / size, digits) + suffix;
  };
}

/** @param {Format} format @param {number} factor @returns {Format} */
function times(format, factor, suffix = "") {
  /** @type {Format} */
  const scaled = (value, digits) => format(value * factor, digits) + suffix;
  scaled.step = (least) => {
    const step = format.step?.(least * factor);
    return step && step / factor;
  };
  return scaled;
}

const plain = ladder({ "": 1, k: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15 });
const seconds = ladder({ " ns": 1e-9, " µs": 1e-6, " ms": 1e-3, " s": 1, " min": 60, " h": 3600, " d": 86_400 });
seconds.step = times(duration, 1000).step;

/** @type {Format} */
export const ratio = (value, digits = 3) => `${decimal(value * 100, digits)}%`;

/** UCUM, the suffix, and the length in seconds. @type {[string, string, number][]} */
const TIMES = [
  ["ns", "nanoseconds", 1e-9],
  ["us", "microseconds", 1e-6],
  ["ms", "milliseconds", 1e-3],
  ["s", "seconds", 1],
  ["min", "minutes", 60],
  ["h", "hours", 3600],
  ["d", "days", 86_400],
];
/** @type {[string, string, Format][]} */
const UNITS = [
  ...TIMES.map(([code, word, size]) => /** @type {[string, string, Format]} */ ([code, word, times(seconds, size)])),
  ["By", "bytes", bytes],
  ["KiBy", "kibibytes", times(bytes, 2 ** 10)],
  ["MiBy", "mebibytes", times(bytes, 2 ** 20)],
  ["GiBy", "gibibytes", times(bytes, 2 ** 30)],
  ["kBy", "kilobytes", times(bytes, 1e3)],
  ["MBy", "megabytes", times(bytes, 1e6)],
  ["GBy", "gigabytes", times(bytes, 1e9)],
  ["bit", "bits", ladder({ " bit": 1, " kbit": 1e3, " Mbit": 1e6, " Gbit": 1e9, " Tbit": 1e12 })],
  ["ratio", "ratio", ratio],
  ["%", "percent", times(ratio, 0.01)],
  ["Hz", "hertz", ladder({ " Hz": 1, " kHz": 1e3, " MHz": 1e6, " GHz": 1e9 })],
  ["Cel", "celsius", times(plain, 1, " °C")],
  ["V", "volts", times(plain, 1, " V")],
  ["A", "amperes", times(plain, 1, " A")],
  ["W", "watts", times(plain, 1, " W")],
  ["J", "joules", times(plain, 1, " J")],
];

/**
 * The unit of a metric as UCUM. Without one that was sent, the name decides. `1` is used for counts too, so it
 * means a ratio only if the name does.
 * @param {string} name @param {string} sent
 */
export function unitOf(name, sent = "") {
  const [, stem, rate] = /^(.*?)(_per_second)?(?:_total)?$/s.exec(name) ?? [];
  // Moments, such as the start of a process, are not durations.
  if (/(timestamp|(start|boot|last_gc|node)_time)_seconds$/.test(stem)) return "";
  const unit = sent.replace(/\{[^}]*\}/g, "");
  if (unit && unit !== "1") return UNITS.find(([, word]) => word === unit)?.[0] ?? unit;
  // The suffix of such a gauge comes from its unit, not from its author.
  if (unit && stem.endsWith("_ratio") && !/(utilization|usage|fraction|share|hit)_ratio$/.test(stem)) return "";
  return (UNITS.find(([, word]) => stem.endsWith(`_${word}`))?.[0] ?? "") + (rate ? "/s" : "");
}

/** Time per second is a share, such as that of one CPU. @param {string} unit UCUM @returns {Format} */
export function unitFormat(unit) {
  const [, base, per = ""] = /^(.*?)(\/(?:s|min|h|d))?$/s.exec(unit) ?? [];
  const time = TIMES.find(([code]) => code === base);
  if (time && per === "/s") return times(ratio, time[2]);
  const known = UNITS.find(([code]) => code === base)?.[2];
  return times(known ?? plain, 1, (known || base === "" || base === "1" ? "" : ` ${base.slice(0, 12)}`) + per);
}

/** The format for the unit that the names of these fields end in, if any. @param {string[]} names */
export function formatOf(names) {
  if (names.every((name) => /_ms\)?$/.test(name))) return duration;
  return names.every((name) => /(bytes|_size)\)?$/.test(name)) ? bytes : undefined;
}
