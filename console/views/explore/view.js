/** @file Explore: a search with its facets, its histogram and its events. */

import { h } from "../../lib/dom.js";
import { rangeKey } from "../../lib/time.js";
import { params } from "../../lib/url.js";
import { columnControls } from "../../ui/columns.js";
import { detailsPanel, searchBox, tabs, toggleButton } from "../../ui/controls.js";
import { toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { counts } from "./counts.js";
import { eventList } from "./events.js";
import { conditionSql, currentKind, histogramPanel, KINDS } from "./kinds.js";
import { savedSearches } from "./saved.js";

const FACETS = ["event_type", "service_name", "outcome", "log_level", "event_name"];

/** @type {import("../../main.js").View} */
export default function explore(page, signal) {
  const { summary, aside, showFacets, update, onArrival } = counts(
    { noun: "event", fields: FACETS, condition: conditionSql, panel: histogramPanel, note: () => currentKind().note },
    signal,
  );
  const events = region("card grow events");
  const labels = Object.fromEntries(Object.entries(KINDS).map(([name, { label }]) => [name, label]));
  page.append(
    toolbar(
      "Explore",
      searchBox(signal),
      rangePicker(signal),
      toggleButton("live", "Live", signal, () => ({ from: "", to: "" })),
    ),
    h(
      "div",
      "row",
      tabs("show", labels, signal, { event: "" }),
      showFacets,
      columnControls(events, signal),
      savedSearches(),
    ),
    h("div", "split explore", aside, h("div", "stack grow", summary, events), detailsPanel(signal)),
  );
  return () => {
    events.load([["q", "show", "live", "columns"].map(params), rangeKey()], (loading, show) =>
      eventList(loading, show, onArrival),
    );
    update();
  };
}
