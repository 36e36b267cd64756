/** @file The newest or slowest traces that match a search, one row each. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, duration, shownPath, timestamp } from "../../lib/format.js";
import { bounds, currentRange, parseTime, rangeKey } from "../../lib/time.js";
import { link, navigate, param } from "../../lib/url.js";
import { searchBox, tabs } from "../../ui/controls.js";
import { nothing } from "../../ui/nothing.js";
import { heading, muted, swatch, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { leftOut } from "../../ui/unseen.js";

/** @import { Row } from "../../lib/api.js" */

const TRACES_MAX = 100;

/** @type {import("../../main.js").View} */
export default function recentTraces(page, signal) {
  const content = region("card traces");
  page.append(
    toolbar(
      "Traces",
      searchBox(signal, "Search: actor_id:u1 is_error:true, or paste a trace id"),
      tabs("match", { "": "Whole trace", span: "One span" }, signal),
      tabs("sort", { "": "Newest", slowest: "Slowest" }, signal),
      rangePicker(signal),
    ),
    content,
  );
  return () =>
    content.load([param("q"), param("sort"), param("match"), rangeKey()], async (loading) => {
      const sort = param("sort") ? "slowest" : "newest";
      const query = new URLSearchParams({
        q: param("q"),
        sort,
        whole: `${!param("match")}`,
        ...bounds(currentRange()),
        limit: `${param("first") ? 1 : TRACES_MAX}`,
      });
      /** @type {Row[]} */
      const traces = await json(`search/traces?${query}`, { signal: loading });
      if (traces.length === 0) return nothing("traces", "event_type:trace", loading);
      if (param("first")) navigate(link("trace", { id: traces[0].trace_id, critical: 1 }), { replace: true });
      const byMatch = "match_ms" in traces[0];
      return [
        heading(
          traces.length === 1 ? "1 trace" : `The ${count(traces.length)} ${sort} traces`,
          traces.length === TRACES_MAX && leftOut(sort === "newest" ? "Older ones" : "Faster ones"),
          byMatch && muted("Sorted by their longest matching span"),
        ),
        traceTable(traces),
      ];
    });
}

/** A span that is named by its method alone gets its path. @param {Row} trace */
const nameOf = ({ name, http_path }) =>
  /^[A-Z]+$/.test(name) && http_path ? `${name} ${shownPath(http_path)}` : name || "unnamed";

/** @param {Row[]} traces */
function traceTable(traces) {
  const longest = Math.max(...traces.map((trace) => trace.duration_ms));
  return table(traces, [
    {
      title: "Operation",
      cell: (trace) => [
        h("a", { href: link("trace", { id: trace.trace_id }) }, nameOf(trace).slice(0, 300)),
        !trace.has_root && muted(" (root missing)"),
      ],
    },
    {
      title: "Duration",
      sortBy: (trace) => trace.duration_ms,
      numeric: true,
      cell: (trace) => [
        duration(trace.duration_ms),
        h("i", { class: "length", style: { "--share": `${(100 * trace.duration_ms) / longest}%` } }),
      ],
    },
    {
      title: "Errors",
      cell: (trace) => trace.failed_spans > 0 && h("span", "badge bad", `${count(trace.failed_spans)} failed`),
    },
    { title: "Spans", wideOnly: true, numeric: true, cell: (trace) => count(trace.spans) },
    { title: "Service", wideOnly: true, cell: (trace) => swatch(trace.service ?? "unknown") },
    {
      title: "Started",
      wideOnly: true,
      cell: (trace) => h("span", "mono muted", timestamp(parseTime(trace.started_at))),
    },
  ]);
}
