/** @file Log messages by template. */

import { json } from "../../lib/api.js";
import { BLUE, count, plural, RED } from "../../lib/format.js";
import { bounds, currentRange } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { toggleButton } from "../../ui/controls.js";
import { nothing } from "../../ui/nothing.js";
import { heading, levelLabel, swatch } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { trend } from "../../ui/trend.js";
import { leftOut } from "../../ui/unseen.js";
import { template } from "./template.js";

/** @import { Row } from "../../lib/api.js" */

/** @param {AbortSignal} signal */
export async function patterns(signal) {
  const query = new URLSearchParams({
    q: param("q"),
    sample: "true",
    ...bounds(currentRange()),
  });
  /** @type {{ patterns: Row[], is_truncated: boolean }} */
  const { patterns, is_truncated } = await json(`logs/patterns?${query}`, { signal });
  if (patterns.length === 0) return nothing("log lines", "is_log:true", signal);
  const fresh = patterns.filter(({ is_new }) => is_new);
  const lines = patterns.reduce((sum, pattern) => sum + pattern.count, 0);
  const isFailure = (/** @type {Row} */ { level }) => level === "error" || level === "fatal";
  return [
    heading(
      `${plural(patterns.length, "pattern")} in ${plural(lines, "line")}`,
      is_truncated && leftOut("Rarer patterns"),
      toggleButton("new", `Only new (${count(fresh.length)})`, signal),
    ),
    table(param("new") ? fresh : patterns, [
      { title: "Lines", numeric: true, sortBy: (pattern) => pattern.count, cell: (pattern) => count(pattern.count) },
      { title: "Trend", wideOnly: true, cell: (pattern) => trend(pattern.trend, isFailure(pattern) ? RED : BLUE) },
      { title: "Level", wideOnly: true, cell: (pattern) => levelLabel(pattern.level) },
      { title: "Pattern", cell: template },
      { title: "Services", cell: ({ services }) => services.map((/** @type {string} */ name) => swatch(name)) },
    ]),
  ];
}
