/** @file The largest log patterns, attributes and metrics, each with a link to the rule that removes it. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { bytes, compact } from "../../lib/format.js";
import { link } from "../../lib/url.js";
import { card, heading, linkButton, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */

/** @type {Record<string, string>} */
const TITLES = { patterns: "Log pattern", attributes: "Attribute", metrics: "Metric" };
const ROWS_SHOWN = 8;

/** @param {AbortSignal} signal */
export async function largest(signal) {
  const found = await json("usage/largest", { signal });
  return Object.entries(TITLES).map(([kind, title]) => {
    const rule = (/** @type {Row} */ { name, search, is_partial, is_removable }) =>
      kind === "attributes"
        ? is_removable && linkButton("Remove…", link("usage", { tab: "policy", name, remove: name }))
        : search &&
          linkButton(is_partial ? "Drop a part…" : "Drop…", link("usage", { tab: "policy", name, drop: search }));
    const name = (/** @type {Row} */ row) =>
      h("a", { class: "mono", href: link("explore", { q: row.search, last: "1d" }) }, row.name || "(empty)");
    /** @type {import("../../ui/table.js").Column<Row>[]} */
    const columns = [
      { title, cell: name },
      { title: "Events", numeric: true, cell: (row) => compact(row.events) },
      { title: "Size", numeric: true, cell: (row) => bytes(row.bytes) },
      { title: "Rule", numeric: true, cell: rule },
    ];
    return (
      found[kind].length > 0 &&
      card(
        heading(`Largest ${title.toLowerCase()}s`, muted("Estimated for the last 24 hours")),
        table(found[kind], columns, ROWS_SHOWN),
      )
    );
  });
}
