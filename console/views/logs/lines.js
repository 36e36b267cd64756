/** @file The newest log lines of a search, and the lines around one line. */

import { quote, sql } from "../../lib/api.js";
import { errorBox } from "../../lib/dom.js";
import { inEnvironment } from "../../lib/environment.js";
import { orderSql, SENT } from "../../lib/event.js";
import { count } from "../../lib/format.js";
import { beyond, Newest } from "../../lib/newest.js";
import { allOf, searchSql } from "../../lib/search.js";
import { currentRange, DAY, rangeSql } from "../../lib/time.js";
import { linkWith, param, watch } from "../../lib/url.js";
import { lineOf, selectList } from "../../ui/columns.js";
import { nothing } from "../../ui/nothing.js";
import { button, empty, heading, linkButton, muted } from "../../ui/parts.js";
import { LINES_MAX, lineTable } from "./table.js";

/** @import { Row } from "../../lib/api.js" */

const AROUND_LINES = 100;
/** SQL for the values that identify the process, the container and the file of a line. A missing one counts too. */
const SOURCE = [
  ...["service_name", "service_instance", "host_name", "k8s_namespace", "k8s_pod", "container_id"],
  ...["k8s.container.name", "container.name", "log.file.path", "log.file.name"].map(
    (name) => `coalesce(json_get(attributes, '${name}'), json_get(context, 'resource.${name}'))`,
  ),
];
/** The same in the JSON that Fluent Bit, Docker, the journal and Filebeat put around a line. */
const WRAPPED_SOURCE = ["kubernetes.container_name", "container_id", "CONTAINER_ID", "log.file.path"].map(
  (name) => `json_get(log_message, '${name}')`,
);

/** @param {string} where @param {"ASC" | "DESC"} order @param {number} limit @param {AbortSignal} signal */
async function read(where, order, limit, signal) {
  const statement = `SELECT ${await selectList()} FROM events WHERE ${where}
    ORDER BY ${orderSql(order)} LIMIT ${limit}`;
  return (await sql(statement, signal)).map(lineOf);
}

/** Shows lines, and marks the one whose details are open. @param {ReturnType<typeof lineTable>} list @param {Row[]} lines @param {AbortSignal} signal */
function fill(list, lines, signal) {
  list.show(lines);
  watch(["event"], signal, () => {
    for (const row of list.querySelectorAll("tr")) row.classList.toggle("open", row.dataset.ref === param("event"));
  });
  return list;
}

export const linesPanel = () => ({
  title: param("q") || "Logs",
  query: { search: allOf("is_log:true", param("q")) },
  display: "events",
});

/** The condition of the lines that match the search. */
export const linesSql = (search = param("q")) => `is_log AND ${searchSql(inEnvironment(search))}`;

/** @param {AbortSignal} signal @param {import("../../ui/region.js").Show} show @param {() => void} onArrival */
export async function newest(signal, show, onArrival) {
  const list = lineTable();
  // Subscribing before the query leaves no gap between the two.
  const tail = param("live")
    ? await (await import("../explore/tail.js")).liveTail(list, linesSql(), signal, onArrival)
    : undefined;
  const columns = await selectList();
  const found = new Newest({ columns, range: currentRange(), search: param("q"), condition: linesSql, lineOf });
  await found.loadPage(signal, (lines) => {
    list.show(lines);
    show(list);
  });
  if (found.lines.length === 0 && !tail) return nothing("log lines", "is_log:true", signal);
  fill(list, found.lines, signal);
  tail?.start();
  const older = button("Load older lines", () => loadOlder().catch((error) => older.replaceWith(errorBox(error))));
  async function loadOlder() {
    older.disabled = true;
    await found.loadPage(signal, list.show);
    list.show(found.lines);
    older.disabled = false;
    if (!found.hasMore) older.remove();
    else if (list.items.length === LINES_MAX)
      older.replaceWith(muted(`These are the newest ${count(LINES_MAX)} lines. Narrow the search or the time range.`));
  }
  if (found.hasMore && !tail) list.append(older);
  return [tail && heading(`The newest ${count(LINES_MAX)} lines`, tail.status), list];
}

/** The lines of the same source, whatever the search. @param {AbortSignal} signal */
export async function around(signal) {
  const [, shard, seq, time] = (/^(\d+)\.(\d+)\.(\d{1,15})$/.exec(param("around")) ?? []).map(Number);
  const near = (/** @type {number} */ ms) => rangeSql({ from: time - ms, to: time + ms });
  const keys = [...SOURCE, ...WRAPPED_SOURCE];
  const values = keys.map((key, at) => `${key} AS _source${at}`).join(", ");
  const columns = `SELECT *, ${SENT} AS _sent, ${values} FROM events WHERE _shard = ${shard} AND _seq = ${seq}`;
  const [event] = time ? await sql(`${columns} AND ${near(1)}`, signal) : [];
  if (!event) return empty("Line not found", "It may have been deleted, or belong to another tenant.");
  const source = keys.flatMap((key, at) => {
    const value = event[`_source${at}`];
    if (value !== undefined) return `${key} = ${quote(value)}`;
    return SOURCE.includes(key) ? `${key} IS NULL` : [];
  });
  const where = ["is_log", near(DAY), ...source].join(" AND ");
  const [later, earlier] = await Promise.all([
    read(`${where} AND ${beyond(event, ">")}`, "ASC", AROUND_LINES, signal),
    read(`${where} AND ${beyond(event, "<")}`, "DESC", AROUND_LINES, signal),
  ]);
  const list = fill(lineTable(), [...later.reverse(), lineOf(event), ...earlier], signal);
  requestAnimationFrame(() => list.querySelector('[aria-current="true"]')?.scrollIntoView({ block: "center" }));
  const title = `Lines around this line${event.service_name ? ` in ${event.service_name}` : ""}`;
  return [heading(title, linkButton("Back to the search", linkWith({ around: "" }))), list];
}
