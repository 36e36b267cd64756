/** @file Metrics: the list of all of them, the page of one, free queries, and the numbers of series. */
import { h, place } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { currentRange, rangeKey } from "../../lib/time.js";
import { link, navigate, param, setParams, watch } from "../../lib/url.js";
import { button, empty, heading, muted, toolbar } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { cardinalityPage } from "./cardinality.js";
import { loadMetrics, search } from "./catalog.js";
import { metricPage } from "./metric.js";

/** @import { Metric } from "./catalog.js" */

const TABS = { "": "Find", query: "Query", series: "Series" };
const PAGE_ROWS = 100;

/** @type {import("../../main.js").View} */
export default function metrics(page, signal) {
  const tab = param("tab");
  const tabs = Object.entries(TABS).map(([name, title]) =>
    button(title, () => navigate(link("metrics", { tab: name, q: param("q") })), { "aria-pressed": name === tab }),
  );
  const isList = !param("id") && tab !== "query" && tab !== "series";
  page.append(
    toolbar("Metrics", h("div", "tabs", tabs), isList ? finder(page, signal) : h("span", "grow"), rangePicker(signal)),
  );
  if (!isList) return (tab === "series" ? cardinalityPage : metricPage)(page, signal);
  const content = page.appendChild(region("card catalog"));
  return () => content.load([rangeKey()], list);
}

/** Searches with each key, and Enter opens the first match. @param {HTMLElement} page @param {AbortSignal} signal */
function finder(page, signal) {
  const input = h("input", {
    "aria-label": "Find a metric",
    placeholder: "Find a metric by words of its name or description",
    autocomplete: "off",
    spellcheck: "false",
    oninput: () => setParams({ q: input.value }, { replace: true }),
  });
  watch(["q"], signal, () => {
    input.value = param("q");
  });
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    /** @type {HTMLElement?} */ (page.querySelector("td a"))?.click();
  };
  return h("form", { class: "completion", role: "search", onsubmit }, input);
}

/** @param {AbortSignal} signal */
async function list(signal) {
  const all = await loadMetrics("", currentRange(), signal);
  if (all.length === 0) return nothing();
  const body = h("div");
  watch(["q"], signal, () => {
    const found = search(all, param("q"));
    const title = `${found.length < all.length ? `${count(found.length)} of ` : ""}${plural(all.length, "metric")}`;
    const none = empty("No metric has all these words", "Try fewer words, or a longer time range.");
    place(body, found.length > 0 ? [h("div", "pad", heading(title)), metricTable(found)] : [none]);
  });
  return body;
}

/** @param {Metric[]} found */
const metricTable = (found) =>
  table(
    found,
    [
      {
        title: "Name",
        cell: ({ name, original }) =>
          h("a", { class: "mono", href: link("metrics", { id: name, q: param("q") }), title: original }, name),
      },
      { title: "Kind", cell: ({ kind }) => h("span", "badge", kind) },
      { title: "Description", wideOnly: true, cell: ({ help }) => h("span", { class: "muted", title: help }, help) },
    ],
    PAGE_ROWS,
  );

function nothing() {
  const note = empty("No metrics in this time range", "Choose a longer one, or send some.");
  const url = new URL("../api/v1/write", location.href);
  note.append(
    h(
      "p",
      {},
      "OpenTelemetry SDKs and Collectors need the settings in ",
      h("a", { href: link("start") }, "Add data"),
      ".",
    ),
    h("p", {}, "For Prometheus, add this to its configuration:"),
    h(
      "pre",
      {},
      `remote_write:\n  - url: ${url}`,
      param("tenant") && `\n    headers: {x-scope-orgid: ${JSON.stringify(param("tenant"))}}`,
    ),
    muted("If the server requires a key, set it as authorization.credentials there."),
  );
  return note;
}
