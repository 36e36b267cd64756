/** @file Turns the series of a panel into the data of a time chart: lines, bars or a heat map. */
import { columnsOf } from "../../charts/time/columns.js";
import { term } from "../../lib/conditions.js";
import { BLUE, colorOf, duration, PALETTE, RED } from "../../lib/format.js";
import { unitFormat } from "../../lib/units.js";
import { kindOf, listOf, titleOf } from "./model.js";
import { eventsLink, formatFor, pointLink } from "./series.js";

/** @import { Data, Panel } from "./model.js" */
/** @import { Named } from "./series.js" */

const COLORS_MAX = 5000;
const FAILURES = ["error", "fatal", "poor", "STATUS_CODE_ERROR"];

/** @param {Panel} panel @param {Data} data @param {Named[]} found @param {{ open: (href: string) => void, colors: Map<string, string> }} options @returns {import("../../charts/time/chart.js").Data} */
export function overTime(panel, data, found, { open, colors }) {
  const { display = "lines", query } = panel;
  const [source, step] = [kindOf(query), data.step_ms];
  const isBanded = display === "heatmap" && found.every(({ labels }) => Object.keys(labels).join() === "le");
  const all = !isBanded
    ? found
    : source === "search" && !listOf(query.by)[0]
      ? durations(found)
      : buckets(panel, found);
  const isCount =
    source === "search" || ["requests", "request_rate", "failed_requests", "exceptions"].includes(query.measure ?? "");
  const isAdditive = query.measure
    ? isCount
    : !query.cohort && ["count", "sum"].includes(query.count?.aggregate || "count");
  const kind = display === "lines" ? "lines" : display === "heatmap" ? "cells" : isAdditive ? "stacked" : "bars";
  // A value of PromQL belongs to a moment, and its bar to the step before that.
  const shift = source === "promql" && kind !== "lines" ? step : 0;
  const zeros = isCount && kind === "lines" ? zerosOf(data) : [];
  const palette = kind === "cells" ? all.map(() => BLUE) : colorsOf(all, colors);
  const columns = columnsOf(
    all.map(({ name, points }, at) => ({
      name,
      color: palette[at],
      points: new Map([
        ...zeros,
        ...points.map(([time, value]) => /** @type {const} */ ([time - shift, value ?? Number.NaN])),
      ]),
    })),
    step,
  );
  return {
    ...columns,
    step: source === "promql" ? shift : step,
    kind,
    label: titleOf(panel),
    range: { from: data.from_ms, to: data.to_ms },
    format: isBanded ? undefined : formatFor(panel),
    fitsValues: source === "promql",
    levels: kind === "cells" ? [] : data.thresholds,
    markers: data.releases?.map(({ labels: { service, version }, points: [[time]] }) => ({
      time,
      label: `Release ${version}${service ? ` of ${service}` : ""}`,
      href: eventsLink(term("service_version", version), time, Math.max(time + 1, data.to_ms)),
      hasLine: true,
    })),
    onPick: (time, at) => open(pointLink(panel, data, all[at], time + shift)),
  };
}

/** A name has the colour that it has in other panels, unless that is taken here. @param {Named[]} all @param {Map<string, string>} known */
function colorsOf(all, known) {
  const wanted = all.map(({ name }) => (FAILURES.includes(name) ? RED : known.get(name)));
  const free = PALETTE.filter((color) => !wanted.includes(color));
  return all.map(({ name }, at) => {
    const color = (wanted.indexOf(wanted[at]) === at && wanted[at]) || (free.shift() ?? colorOf(name));
    if (!known.has(name) && known.size < COLORS_MAX) known.set(name, color);
    return color;
  });
}

/** A bucket without events has the count 0. @param {Data} data */
function zerosOf({ from_ms, to_ms, step_ms }) {
  const first = Math.floor(from_ms / step_ms);
  const length = Math.ceil(to_ms / step_ms) - first;
  return Array.from({ length }, (_, at) => /** @type {const} */ ([(first + at) * step_ms, 0]));
}

/** A row for each power of two, also without events. @param {Named[]} found @returns {Named[]} */
function durations(found) {
  const bands = new Map(found.map((series) => [Math.round(Math.log2(Number(series.labels.le))), series]));
  const powers = [...bands.keys()].filter(Number.isFinite);
  const least = Math.min(...powers);
  const search = found[0].events.trim();
  return Array.from({ length: Math.max(...powers) - least + 1 }, (_, at) => {
    const high = 2 ** (least + at);
    const terms = [search && `(${search})`, `duration_ms:>${high / 2}`, `duration_ms:<=${high}`];
    const points = bands.get(least + at)?.points ?? [];
    return { name: `≤ ${duration(high) || high}`, labels: {}, points, events: terms.filter(Boolean).join(" AND ") };
  });
}

/** The buckets of a histogram, by their bounds. Those of PromQL include the lower ones. @param {Panel} panel @param {Named[]} found @returns {Named[]} */
function buckets({ query, unit = "" }, found) {
  const boundOf = (/** @type {Named} */ { labels }) => Number(labels.le.replace("Inf", "Infinity"));
  return found
    .toSorted((a, b) => boundOf(a) - boundOf(b))
    .map((series, at, sorted) => {
      const lower = new Map(kindOf(query) === "promql" ? sorted[at - 1]?.points : []);
      const bound = boundOf(series);
      return {
        ...series,
        name: `≤ ${Number.isFinite(bound) ? unitFormat(unit)(bound, 4) : series.labels.le}`,
        points: series.points.map(([time, value]) => [time, value && Math.max(0, value - (lower.get(time) ?? 0))]),
      };
    });
}
