/** @file The total, the histogram and the facets of a search, for Explore and Logs. */
import { TimeChart } from "../../charts/time/chart.js";
import { byOutcome } from "../../charts/time/columns.js";
import { facets } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { compact, plural } from "../../lib/format.js";
import { filters, toggle } from "../../lib/search.js";
import { bounds, currentRange, rangeKey, setRange, stepOf } from "../../lib/time.js";
import { param, params, setParams } from "../../lib/url.js";
import { growing } from "../../lib/work.js";
import { keepActions } from "../../ui/keep.js";
import { fieldLabel, valueLabel } from "../../ui/names.js";
import { button, muted } from "../../ui/parts.js";
import { region } from "../../ui/region.js";

/** @import { Range } from "../../lib/time.js" */

const RECOUNT_MS_MIN = 5000;

/**
 * @param {object} options
 * @param {string} options.noun
 * @param {string[]} options.fields the facets besides those in the URL
 * @param {() => string} options.condition SQL
 * @param {Parameters<typeof keepActions>[0]} options.panel
 * @param {() => string | undefined} [options.note]
 * @param {(range: Range, step: number, signal: AbortSignal) => Promise<ReturnType<typeof byOutcome>>} [options.histogram] by default by outcome
 * @param {AbortSignal} signal
 */
export function counts({ noun, fields, condition, panel, note, histogram }, signal) {
  const facetList = h("div", "stack");
  const summary = region("card summary");
  const chart = new TimeChart({ height: 120, onZoom: setRange });
  const [total, remark] = [h("h2"), muted()];
  const header = h("header", "row", total, h("span", "grow"), remark, chart.legend.element, keepActions(panel));
  const added = h("input", {
    "aria-label": "More facets",
    placeholder: "More facets: geo_country …",
    onchange: () => setParams({ facet: added.value.split(/[\s,]+/) }),
  });
  const aside = h("aside", { class: "facets stack scroll", "aria-label": "Facets" }, facetList, added);
  const showFacets = button(
    "Facets",
    () => showFacets.setAttribute("aria-pressed", `${aside.classList.toggle("open")}`),
    { class: "show-facets", "aria-pressed": false },
  );

  let arrivals = 0;
  let nextCountAt = 0;
  const count = ({ isRecount = false } = {}) =>
    summary.load([param("q"), param("show"), params("facet"), rangeKey(), arrivals], async (loading, show) => {
      const startedAt = Date.now();
      const range = currentRange();
      const step = stepOf(range, 120);
      const request = { fields: [...new Set([...params("facet"), ...fields])], filters: [condition()] };
      /** @param {Range} part @param {AbortSignal} reading */
      const read = (part, reading) =>
        Promise.all([
          facets({ ...request, ...bounds(part), ...(!histogram && { bucket_ms: step }) }, reading),
          histogram?.(part, step, reading),
        ]);
      /** @param {Awaited<ReturnType<typeof read>>} figures */
      function render([found, bars], soFar = "") {
        const focused = document.activeElement?.getAttribute("title");
        facetList.replaceChildren(...found.facets.filter(({ total }) => total > 0).map(facet));
        const buttons = [...facetList.querySelectorAll("button")];
        buttons.find(({ title }) => title === focused)?.focus({ preventScroll: true });
        chart.setData({ ...(bars ?? byOutcome(found.histogram, step)), range });
        total.textContent = `${soFar && "At least "}${plural(found.total, noun)}`;
        remark.textContent = soFar || (note?.() ?? "");
        return [header, chart.element];
      }
      const all = await (isRecount
        ? read(range, loading)
        : growing(range, loading, read, (some, soFar) => show(render(some, soFar))));
      // A live tail keeps the server counting for at most a tenth of the time.
      nextCountAt = Date.now() + Math.max(RECOUNT_MS_MIN, 10 * (Date.now() - startedAt));
      return render(all);
    });
  const isDue = () => !summary.hidden && summary.ariaBusy === "false" && Date.now() > nextCountAt;
  const timer = setInterval(() => isDue() && count({ isRecount: true }), 1000);
  signal.addEventListener("abort", () => clearInterval(timer));

  /** Applies the URL. */
  function update({ hidden = false } = {}) {
    for (const part of [summary, aside, showFacets]) part.hidden = hidden;
    added.value = params("facet").join(" ");
    if (!hidden) count();
  }
  return { summary, aside, showFacets, update, onArrival: () => void arrivals++ };
}

/** @param {import("../../lib/api.js").Facet} facet */
function facet({ field, values, total, max_error }) {
  const active = (filters(param("q")) ?? []).filter((term) => term.field === field && !term.negated);
  const rest = values.reduce((left, { count }) => left - count, total);
  return h(
    "section",
    { "aria-label": field },
    h("h2", { title: field }, fieldLabel(field)),
    values.map(({ value, count }) =>
      button(
        [
          h("span", "clip grow", valueLabel(field, value) || '""'),
          h("span", "muted number", max_error > 0 && "≥ ", compact(count)),
        ],
        (click) => setParams({ q: toggle(param("q"), field, value, click.altKey) }),
        {
          title: `${value}\nClick to filter, Alt-click to exclude`,
          "aria-pressed": active.some((term) => term.value === value),
          style: { "--share": `${(100 * count) / total}%` },
        },
      ),
    ),
    rest > 0 && muted(`${compact(rest)} with other values`),
  );
}
