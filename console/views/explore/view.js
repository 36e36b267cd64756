/** @file Explore: a search with its facets, its histogram and its events. */

import { TimeChart } from "../../charts/time/chart.js";
import { byOutcome } from "../../charts/time/columns.js";
import { facets } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { compact, plural } from "../../lib/format.js";
import { filters, toggle } from "../../lib/search.js";
import { bounds, currentRange, rangeKey, setRange, stepOf } from "../../lib/time.js";
import { param, params, setParams } from "../../lib/url.js";
import { columnControls } from "../../ui/columns.js";
import { detailsPanel, searchBox, tabs, toggleButton } from "../../ui/controls.js";
import { keepActions } from "../../ui/keep.js";
import { button, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { eventList } from "./events.js";
import { conditionSql, currentKind, histogramPanel, KINDS } from "./kinds.js";
import { savedSearches } from "./saved.js";

const FACETS = ["event_type", "service_name", "outcome", "log_level", "event_name"];
const RECOUNT_MS_MIN = 5000;

/** @type {import("../../main.js").View} */
export default function explore(page, signal) {
  const facetList = h("div", "stack");
  const summary = region("card summary");
  const chart = new TimeChart({ height: 120, onZoom: setRange });
  const [total, note] = [h("h2"), muted()];
  const header = h("header", "row", total, h("span", "grow"), note, chart.legend.element, keepActions(histogramPanel));
  const events = region("card grow events");
  const added = h("input", {
    "aria-label": "More facets",
    placeholder: "More facets: geo_country …",
    onchange: () => setParams({ facet: added.value.split(/[\s,]+/) }),
  });
  const aside = h("aside", { class: "facets stack scroll", "aria-label": "Facets" }, facetList, added);
  const showFacets = button(
    "Facets",
    () => showFacets.setAttribute("aria-pressed", `${aside.classList.toggle("open")}`),
    {
      class: "show-facets",
      "aria-pressed": false,
    },
  );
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

  let arrivals = 0;
  let nextCountAt = 0;
  const count = () =>
    summary.load([param("q"), param("show"), params("facet"), rangeKey(), arrivals], async (loading) => {
      const startedAt = Date.now();
      const range = currentRange();
      const step = stepOf(range, 120);
      const fields = [...new Set([...params("facet"), ...FACETS])];
      const found = await facets({ fields, filters: [conditionSql()], bucket_ms: step, ...bounds(range) }, loading);
      // A live tail keeps the server counting for at most a tenth of the time.
      nextCountAt = Date.now() + Math.max(RECOUNT_MS_MIN, 10 * (Date.now() - startedAt));
      const focused = document.activeElement?.getAttribute("title");
      facetList.replaceChildren(...found.facets.filter(({ total }) => total > 0).map(facet));
      [...facetList.querySelectorAll("button")].find(({ title }) => title === focused)?.focus({ preventScroll: true });
      chart.setData({ ...byOutcome(found.histogram, step), range });
      total.textContent = plural(found.total, "event");
      note.textContent = currentKind().note ?? "";
      return [header, chart.element];
    });
  const timer = setInterval(() => summary.ariaBusy === "false" && Date.now() > nextCountAt && count(), 1000);
  signal.addEventListener("abort", () => clearInterval(timer));

  return () => {
    added.value = params("facet").join(" ");
    events.load([["q", "show", "live", "columns"].map(params), rangeKey()], (loading) =>
      eventList(loading, () => arrivals++),
    );
    count();
  };
}

/** @param {import("../../lib/api.js").Facet} facet */
function facet({ field, values, total, max_error }) {
  const active = (filters(param("q")) ?? []).filter((term) => term.field === field && !term.negated);
  return h(
    "section",
    { "aria-label": field },
    h("h2", {}, field),
    values.map(({ value, count }) =>
      button(
        [h("span", "clip grow", value || '""'), h("span", "muted number", max_error > 0 && "≥ ", compact(count))],
        (click) => setParams({ q: toggle(param("q"), field, value, click.altKey) }),
        {
          title: `${value}\nClick to filter, Alt-click to exclude`,
          "aria-pressed": active.some((term) => term.value === value),
          style: { "--share": `${(100 * count) / total}%` },
        },
      ),
    ),
  );
}
