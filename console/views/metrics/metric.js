/** @file The page of one metric, or of free queries: controls, the chart, the PromQL and exemplars. */

import { TimeChart } from "../../charts/time/chart.js";
import { ApiError } from "../../lib/api.js";
import { errorBox, h } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { currentRange, rangeKey, setRange } from "../../lib/time.js";
import { unitFormat } from "../../lib/units.js";
import { link, param, params, watch } from "../../lib/url.js";
import { keepActions } from "../../ui/keep.js";
import { card, empty, linkButton, muted } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { builder, CHOICE_PARAMS, currentChoice } from "./builder.js";
import { findMetric } from "./catalog.js";
import { queryEditor } from "./editor.js";
import { exemplarTable, loadExemplars, markersOf } from "./exemplars.js";
import { loadGraph } from "./graph.js";
import { durationText, measureOf, measuresOf, queriesOf, seriesOf, stepFor } from "./promql.js";

/** @import { Range } from "../../lib/time.js" */
/** @import { Metric } from "./catalog.js" */
/** @typedef {ReturnType<typeof panelOf>} Panel */

/** @type {import("../../main.js").View} */
export function metricPage(page) {
  const content = page.appendChild(region("stack metric"));
  const [graph, examples] = [region("card graph"), region()];
  const chart = new TimeChart({ height: 320, onZoom: setRange });
  const editor = queryEditor();
  return () =>
    content.load([rangeKey()], async (loading) => {
      const range = currentRange();
      const metric = param("id") ? await findMetric(param("id"), range, loading) : undefined;
      if (param("id") && !metric && !param("query"))
        return card(empty(`${param("id")} has no points in this time range`, "Choose a longer one."));
      const controls = metric && (await builder(metric, range, loading));
      loading.throwIfAborted();
      watch([...CHOICE_PARAMS, "query", "unit"], loading, () => {
        const panel = panelOf(metric, range);
        if (controls) controls.hidden = param("query") !== "";
        editor.show(panel);
        graph.load([panel], async (signal) => {
          /** @type {import("../../lib/dom.js").Child[]} */
          const parts = await draw(chart, panel, signal).catch(failure);
          // The exemplars need not hold up the lines.
          const isDrawn = parts.includes(chart.element);
          if (!signal.aborted) examples.load([panel], async () => isDrawn && addExemplars(chart, panel, signal));
          return parts;
        });
      });
      return metric
        ? [card(about(metric), controls), graph, editor.element, examples]
        : [editor.element, graph, examples];
    });
}

/** @param {Metric} metric */
function about({ name, original, kind, help, isNative, isGuessed }) {
  return h(
    "header",
    "row",
    h("h2", "mono", name),
    h(
      "span",
      { class: "badge", title: isGuessed && "Guessed from the name" },
      isNative && "native ",
      kind,
      isGuessed && "?",
    ),
    h("p", "muted", original !== name && h("span", "mono", original, help && " · "), help),
    h("span", "grow"),
    linkButton("Its series", link("metrics", { tab: "series", id: name })),
  );
}

/** What the URL asks for. @param {Metric | undefined} metric @param {Range} range */
function panelOf(metric, range) {
  if (!metric || param("query")) {
    const [queries, unit] = [params("query"), param("unit")];
    const sharesAxis = /^histogram_(quantile|avg)\b/.test(queries[0]);
    const exemplars = { query: queries[0], unit: sharesAxis ? unit : (metric?.unit ?? ""), sharesAxis };
    const kept = { title: queries[0], query: { promql: queries } };
    return { label: "Result", queries, kept, unit, range, fitsValues: true, exemplars };
  }
  const choice = currentChoice();
  const measure = measureOf(metric, choice);
  const hasExemplars = metric.kind === "histogram" || metric.kind === "counter";
  const sharesAxis = metric.kind === "histogram" && measure !== "rate" && measure !== "sum";
  const label = metric.kind === "gauge" && measure === "each" ? "Level" : measuresOf(metric)[measure];
  return {
    label,
    kept: { title: `${metric.name}: ${label}`, query: { promql: queriesOf(metric, choice).queries } },
    ...queriesOf(metric, choice, stepFor(range)),
    range,
    fitsValues: metric.kind === "gauge" || measure === "total",
    exemplars: { query: hasExemplars ? seriesOf(metric, choice.filters) : "", unit: metric.unit, sharesAxis },
  };
}

/** @param {TimeChart} chart @param {Panel} panel @param {AbortSignal} signal */
async function draw(chart, panel, signal) {
  if (panel.queries.length === 0)
    return [empty("No query yet", "Enter runs the query, and Shift+Enter starts a new line.")];
  const { data, warnings, infos } = await loadGraph(panel, signal);
  signal.throwIfAborted();
  const notes = [
    ...warnings.map((text) => h("p", "alert warn", text)),
    ...infos.map((text) => h("p", "alert muted", text)),
  ];
  if (data.series.length === 0) {
    const isFiltered = panel.queries.some((query) => /[=~]\s*["'`]/.test(query));
    const hint = `${isFiltered ? "Remove a filter or choose" : "Choose"} a longer time range. A rate needs two points of a series, and a percentile needs new measurements.`;
    return [...notes, empty("No values", hint)];
  }
  chart.setData({ ...data, fitsValues: panel.fitsValues });
  const size = muted(`${count(data.series.length)} series, every ${durationText(stepFor(panel.range))}`);
  const actions = keepActions(() => ({ ...panel.kept, display: "lines", unit: panel.unit }));
  return [
    h("header", "row", h("h2", "grow", panel.label), size, actions),
    ...notes,
    chart.element,
    chart.legend.element,
  ];
}

/** @param {unknown} error */
function failure(error) {
  const isTooLarge = error instanceof ApiError && error.reason === "too_large";
  const href = link("metrics", { tab: "series", id: param("id") });
  return [
    errorBox(error),
    isTooLarge &&
      h(
        "p",
        "pad",
        "Add a filter or choose a shorter time range. ",
        h("a", { href }, "See which labels have the most series"),
      ),
  ];
}

/** @param {TimeChart} chart @param {Panel} panel @param {AbortSignal} signal */
async function addExemplars(chart, { exemplars: { query, unit, sharesAxis }, range }, signal) {
  const exemplars = query ? await loadExemplars(query, range, signal) : [];
  signal.throwIfAborted();
  if (exemplars.length === 0 || !chart.data) return false;
  chart.setData({ ...chart.data, markers: markersOf(exemplars, unitFormat(unit), sharesAxis) });
  return exemplarTable(exemplars, unitFormat(unit));
}
