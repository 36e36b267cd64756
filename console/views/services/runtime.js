/** @file The metrics that the processes of a service report about themselves. */

import { TimeChart } from "../../charts/time/chart.js";
import { h } from "../../lib/dom.js";
import { setRange } from "../../lib/time.js";
import { link } from "../../lib/url.js";
import { keepActions } from "../../ui/keep.js";
import { empty, heading, muted } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { loadMetrics } from "../metrics/catalog.js";
import { loadGraph } from "../metrics/graph.js";
import { filterText, literal, queriesOf, selector, stepFor } from "../metrics/promql.js";

/** @import { Range } from "../../lib/time.js" */
/** @import { Metric } from "../metrics/catalog.js" */
/** @import { Choice } from "../metrics/promql.js" */

const PREFIXES = "(process|nodejs|v8js|jvm|go|dotnet|cpython|python|ruby|php|erlang|system|runtime)_.+";
const CHARTS_MIN = 6;
const CHARTS_MAX = 12;
/**
 * A title, a measure, and the names that OpenTelemetry and the clients of Prometheus use. The first that exists is drawn.
 * @type {[string, string, string][]}
 */
const PANELS = [
  [
    "CPU, share of one core",
    "rate",
    "process_cpu_time_seconds_total process_cpu_seconds_total jvm_cpu_time_seconds_total dotnet_process_cpu_time_seconds_total process_runtime_cpython_cpu_time_seconds_total",
  ],
  ["Memory", "sum", "process_memory_usage_bytes process_resident_memory_bytes dotnet_process_memory_working_set_bytes"],
  [
    "Heap",
    "sum",
    "v8js_memory_heap_used_bytes nodejs_heap_size_used_bytes go_memstats_heap_alloc_bytes process_runtime_go_mem_heap_alloc_bytes dotnet_gc_last_collection_heap_size_bytes process_runtime_dotnet_gc_heap_size_bytes dotnet_total_memory_bytes",
  ],
  [
    "Memory of the runtime",
    "sum",
    "jvm_memory_used_bytes jvm_memory_bytes_used process_runtime_jvm_memory_usage_bytes go_memory_used_bytes",
  ],
  ["Event loop utilization", "max", "nodejs_eventloop_utilization_ratio"],
  ["Event loop delay, p99", "max", "nodejs_eventloop_delay_p99_seconds nodejs_eventloop_lag_p99_seconds"],
  [
    "Garbage collection, average duration",
    "avg",
    "v8js_gc_duration_seconds nodejs_gc_duration_seconds jvm_gc_duration_seconds jvm_gc_pause_seconds jvm_gc_collection_seconds go_gc_duration_seconds",
  ],
  [
    "Garbage collections",
    "rate",
    "cpython_gc_collections_total python_gc_collections_total dotnet_gc_collections_total dotnet_collection_count_total process_runtime_go_gc_count_total",
  ],
  [
    "Allocations",
    "rate",
    "go_memory_allocated_bytes_total go_memstats_alloc_bytes_total dotnet_gc_heap_allocated_bytes_total dotnet_gc_heap_total_allocated_bytes_total jvm_gc_memory_allocated_bytes_total",
  ],
  ["Goroutines", "sum", "go_goroutine_count go_goroutines process_runtime_go_goroutines"],
  [
    "Threads",
    "sum",
    "process_thread_count jvm_thread_count jvm_threads_live_threads jvm_threads_current dotnet_thread_pool_thread_count process_threads process_num_threads go_threads",
  ],
  [
    "Open files",
    "sum",
    "process_open_file_descriptor_count process_unix_file_descriptor_count process_open_fds process_files_open_files",
  ],
  ["Disk traffic", "rate", "process_disk_io_bytes_total"],
  ["Network traffic of the host", "rate", "system_network_io_bytes_total"],
];

/**
 * @param {{ service: string, namespace: string, environment: string, range: Range, cursor: Set<TimeChart> }} scope
 * @param {AbortSignal} signal
 */
export async function runtime({ service, namespace, environment, range, cursor }, signal) {
  const job = namespace
    ? { label: "job", operator: "=", value: `${namespace}/${service}` }
    : { label: "job", operator: "=~", value: `(.*/)?${literal(service)}` };
  const metrics = await loadMetrics(
    selector("", [{ label: "__name__", operator: "=~", value: PREFIXES }, job]),
    range,
    signal,
  );
  if (metrics.length === 0) return false;
  const byName = new Map(metrics.map((metric) => [metric.name, metric]));
  const panels = PANELS.flatMap(([title, measure, names]) => {
    const metric = names.split(" ").flatMap((name) => byName.get(name) ?? [])[0];
    return metric ? { title, measure, metric } : [];
  }).slice(0, CHARTS_MAX);
  const rest = metrics.filter((metric) => !panels.some((panel) => panel.metric === metric));
  if (panels.length === 0)
    panels.push(...rest.splice(0, CHARTS_MIN).map((metric) => ({ title: metric.original, measure: "", metric })));
  const where = filterText(job);
  const cards = panels.map(({ title, measure, metric }) => {
    const choice = { measure, filters: [job], by: ["instance"] };
    const href = link("metrics", { id: metric.name, show: measure, where, by: choice.by });
    const { queries: promql, unit } = queriesOf(metric, choice);
    const panel = () => ({ title: `${service}: ${title}`, query: { promql }, display: "lines", unit });
    const name = h("h2", "clip grow", h("a", { href, title: metric.original }, title));
    const header = h("header", "row", name, keepActions(panel, { asIcons: true }));
    const body = region();
    body.load([], (loading) => picture({ title, metric, choice, range, cursor }, loading));
    return h("section", "card", header, body);
  });
  const others = rest.map(({ name, original, help }) =>
    h("a", { class: "mono", href: link("metrics", { id: name, where }), title: help }, original),
  );
  return [
    heading(
      "Runtime",
      muted(environment ? "A line for each instance, in all environments" : "A line for each instance"),
    ),
    h("div", "trends", cards),
    rest.length > 0 &&
      h("details", {}, h("summary", "muted", `Other runtime metrics (${rest.length})`), h("div", "row", others)),
  ];
}

/** @param {{ title: string, metric: Metric, choice: Choice, range: Range, cursor: Set<TimeChart> }} panel @param {AbortSignal} signal */
async function picture({ title, metric, choice, range, cursor }, signal) {
  const { data, warnings } = await loadGraph(
    { label: title, range, ...queriesOf(metric, choice, stepFor(range)) },
    signal,
  );
  return [
    ...warnings.map((text) => h("p", "alert warn", text)),
    data.series.length > 0
      ? new TimeChart({ height: 115, cursor, onZoom: setRange }).setData(data).element
      : empty("No values", "There are too few points in this time range."),
  ];
}
