/** @file Analytics: funnels, cohorts and counts. Selecting a part of a chart lists the people behind it. */
import { facets } from "../../lib/api.js";
import { fill, h } from "../../lib/dom.js";
import { searchSql } from "../../lib/search.js";
import { bounds, currentRange, rangeKey, rangeSql } from "../../lib/time.js";
import { linkWith, param, params } from "../../lib/url.js";
import { rangePicker, searchBox, tabs, watch } from "../../ui/controls.js";
import { toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { cohorts } from "./cohorts.js";
import { counts } from "./counts.js";
import { funnel } from "./funnel.js";
import { people } from "./people.js";

/**
 * @typedef {object} Report one of the three tabs
 * @property {string[]} inputs its URL parameters
 * @property {(frequent: string[]) => Record<string, string | string[]>} defaults given the most frequent product events
 * @property {() => import("../../lib/dom.js").Child[]} form
 * @property {(scope: { from: string, to: string, filters: string[] }, signal: AbortSignal) => Promise<import("../../lib/dom.js").Child[]>} chart
 * @property {(pick: string[]) => import("./people.js").Group} group the people that the parameter `people` selects
 */

const DEFAULT_RANGE = "14d";

/** @type {import("../../main.js").View} */
export default function analytics(page, signal) {
  const report = param("tab") === "cohorts" ? cohorts : param("tab") === "counts" ? counts : funnel;
  const content = region("analytics");
  page.append(
    toolbar(
      "Analytics",
      tabs("tab", { "": "Funnel", cohorts: "Cohorts", counts: "Counts" }, signal, { people: "" }),
      searchBox(signal, "Filter events: geo_country:DE", DEFAULT_RANGE),
      rangePicker(signal, DEFAULT_RANGE),
    ),
    content,
  );
  return () =>
    content.load([param("q"), rangeKey()], async (loading) => {
      const range = currentRange(DEFAULT_RANGE);
      const filter = await searchSql(param("q"));
      const [tracked, pages] = await Promise.all(["track", "page"].map((type) => eventNames(type, range, loading)));
      const names = [...tracked, ...pages];
      const form = h("div", "row");
      const chart = region("card");
      const list = region("card people");
      watch([...report.inputs, "people"], loading, () => {
        // Defaults go into the URL, so that a link keeps its meaning when the data changes.
        const missing = Object.entries(report.defaults(names)).filter(([name]) => !param(name));
        history.replaceState(null, "", linkWith(Object.fromEntries(missing)));
        const inputs = report.inputs.map(params);
        chart.load(inputs, async (drawing) => {
          const focused = document.activeElement?.ariaLabel;
          form.replaceChildren();
          fill(form, {}, report.form());
          /** @type {HTMLElement | undefined} */ (
            [...form.querySelectorAll("input, select")].find((control) => control.ariaLabel === focused)
          )?.focus();
          return report.chart({ ...bounds(range), filters: [filter] }, drawing);
        });
        list
          .load(
            [inputs, params("people")],
            async (listing) =>
              param("people") && people(report.group(params("people")), `${rangeSql(range)} AND ${filter}`, listing),
          )
          .then(() => list.firstElementChild?.scrollIntoView({ block: "nearest" }));
      });
      return [
        form,
        h(
          "datalist",
          { id: "event-names" },
          names.map((value) => h("option", { value })),
        ),
        chart,
        list,
      ];
    });
}

/** The most frequent name first. @param {string} type @param {import("../../lib/time.js").Range} range @param {AbortSignal} signal */
async function eventNames(type, range, signal) {
  const found = await facets(
    { fields: ["event_name"], filters: [`event_type = '${type}'`], limit: 200, ...bounds(range) },
    signal,
  );
  return found.facets[0].values.map(({ value }) => value);
}
