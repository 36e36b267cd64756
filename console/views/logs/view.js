/** @file Logs: lines with their volume and facets, the lines around one, and patterns. */

import { h } from "../../lib/dom.js";
import { rangeKey } from "../../lib/time.js";
import { param, params, setParams } from "../../lib/url.js";
import { columnControls } from "../../ui/columns.js";
import { detailsPanel, searchBox, tabs, toggleButton } from "../../ui/controls.js";
import { keepActions } from "../../ui/keep.js";
import { toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { counts } from "../explore/counts.js";
import { savedSearches } from "../explore/saved.js";
import { downloads } from "./download.js";
import { around, linesPanel, linesSql, newest } from "./lines.js";
import { patterns } from "./patterns.js";
import { byLevel, volumePanel } from "./volume.js";

const FACETS = ["log_level", "service_name", "resource_ns", "host_name"];

/** @type {import("../../main.js").View} */
export default function logs(page, signal) {
  const content = region("card grow logs");
  const bar = toolbar(
    "Logs",
    tabs("tab", { "": "Lines", patterns: "Patterns" }, signal, { around: "", event: "", live: "" }),
    searchBox(signal, 'Search: level:>=warn service:orders "timed out"'),
    rangePicker(signal),
  );
  if (param("tab") === "patterns") {
    page.append(bar, h("div", "split", content, detailsPanel(signal)));
    return () => content.load([param("q"), param("new"), rangeKey()], patterns);
  }

  const { summary, aside, showFacets, update, onArrival } = counts(
    { noun: "line", fields: FACETS, condition: linesSql, panel: volumePanel, histogram: byLevel },
    signal,
  );
  bar.append(toggleButton("live", "Live", signal, () => ({ from: "", to: "", around: "" })));
  bar.querySelector("form")?.addEventListener("submit", () => setParams({ around: "" }, { replace: true }));
  page.append(
    bar,
    h(
      "div",
      "row",
      showFacets,
      columnControls(content, signal),
      savedSearches("logs"),
      keepActions(linesPanel, { asIcons: true }),
      downloads(signal),
    ),
    h("div", "split", aside, h("div", "stack grow", summary, content), detailsPanel(signal)),
  );
  return () => {
    content.load([["q", "live", "columns", "around"].map(params), rangeKey()], (loading, show) =>
      param("around") ? around(loading) : newest(loading, show, onArrival),
    );
    // The lines around one are not those of the search.
    update({ hidden: param("around") !== "" });
  };
}
