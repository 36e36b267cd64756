/** @file Logs: lines with chosen columns, the lines around one, and patterns. */

import { h } from "../../lib/dom.js";
import { rangeKey } from "../../lib/time.js";
import { param, params, setParams } from "../../lib/url.js";
import { columnControls } from "../../ui/columns.js";
import { detailsPanel, searchBox, tabs, toggleButton } from "../../ui/controls.js";
import { keepActions } from "../../ui/keep.js";
import { toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { savedSearches } from "../explore/saved.js";
import { around, linesPanel, newest } from "./lines.js";
import { patterns } from "./patterns.js";

/** @type {import("../../main.js").View} */
export default function logs(page, signal) {
  const content = region("card grow logs");
  const bar = toolbar(
    "Logs",
    tabs("tab", { "": "Lines", patterns: "Patterns" }, signal, { around: "", event: "", live: "" }),
    searchBox(signal, 'Search: level:>=warn service:orders "timed out"'),
    rangePicker(signal),
  );
  page.append(bar, h("div", "split", content, detailsPanel(signal)));
  if (param("tab") === "patterns") return () => content.load([param("q"), param("new"), rangeKey()], patterns);

  bar.append(toggleButton("live", "Live", signal, () => ({ from: "", to: "", around: "" })));
  bar.after(
    h("div", "row", columnControls(content, signal), savedSearches("logs"), keepActions(linesPanel, { asIcons: true })),
  );
  bar.querySelector("form")?.addEventListener("submit", () => setParams({ around: "" }, { replace: true }));
  return () => {
    content.load([["q", "live", "columns", "around"].map(params), rangeKey()], param("around") ? around : newest);
  };
}
