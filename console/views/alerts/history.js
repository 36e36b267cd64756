/** @file The transitions of rules and alerts, which are events. */
import { quote, sql } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { asText } from "../../lib/event.js";
import { count, dateTime, plural } from "../../lib/format.js";
import { currentRange, parseTime, rangeKey, rangeSql } from "../../lib/time.js";
import { link, linkWith, param } from "../../lib/url.js";
import { empty, heading, linkButton } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { eventsLink, labelBadges, stateBadge, valueText } from "./parts.js";

/** @import { Row } from "../../lib/api.js" */

export const HISTORY_RANGE = "7d";
const EVENT_NAME = "watershed.alert";
const ROWS_MAX = 1000;
const PAGE_ROWS = 100;

/** @type {import("../../main.js").View} */
export function historyPage(page) {
  const content = page.appendChild(region("card alert-table"));
  return () => content.load([param("group"), param("rule"), rangeKey()], render);
}

/** @param {string | undefined} text @returns {Row} */
function objectOf(text = "") {
  try {
    const value = JSON.parse(text);
    return typeof value === "object" && value !== null ? value : {};
  } catch {
    return {};
  }
}

/** @param {AbortSignal} signal */
async function render(signal) {
  const chosen = ["group", "rule"].filter((name) => param(name));
  const where = [
    `event_name = '${EVENT_NAME}'`,
    rangeSql(currentRange(HISTORY_RANGE)),
    ...chosen.map((name) => `json_get(attributes, '${name}') = ${quote(param(name))}`),
  ];
  const found = await sql(
    `SELECT timestamp, attributes, labels, data FROM events WHERE ${where.join(" AND ")} ORDER BY timestamp DESC LIMIT ${ROWS_MAX}`,
    signal,
  );
  const rows = found.map((row) => {
    const [about, labels, data] = [row.attributes, row.labels, row.data].map(objectOf);
    const [group, rule, state, reason] = ["group", "rule", "state", "reason"].map((name) => asText(about[name]));
    return { time: parseTime(row.timestamp), group, rule, state, reason, labels, data };
  });
  const title = rows.length === ROWS_MAX ? `The newest ${count(ROWS_MAX)} changes` : plural(rows.length, "change");
  const last = param("from") ? "" : param("last", HISTORY_RANGE);
  return [
    heading(
      param("rule") ? `${title} of ${param("rule")}` : title,
      chosen.length > 0 && linkButton("All rules", linkWith({ group: "", rule: "" })),
      linkButton("Open in Explore", link("explore", { q: `event_name:${EVENT_NAME}`, last })),
    ),
    rows.length === 0
      ? empty("No changes in this time range", "Each time an alert begins, fires or ends, an event is stored.")
      : table(
          rows,
          [
            { title: "Time", cell: ({ time }) => dateTime(time) },
            { title: "State", cell: ({ state }) => stateBadge(state) },
            {
              title: "Rule",
              cell: ({ group, rule }) => h("a", { href: linkWith({ group, rule }), title: group }, rule),
            },
            { title: "Labels", cell: ({ labels, reason }) => h("div", "row wide", labelBadges(labels), reason) },
            {
              title: "Value",
              numeric: true,
              sortBy: ({ data }) => data.value,
              cell: ({ data }) => valueText(data.value),
            },
            { title: "Open", cell: ({ data }) => eventsLink(data.link) },
          ],
          PAGE_ROWS,
        ),
  ];
}
