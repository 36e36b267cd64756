/** @file The events of a search, newest first. Older ones load on scrolling. */
import { sql } from "../../lib/api.js";
import { errorBox, h } from "../../lib/dom.js";
import { exceptionOf, refOf } from "../../lib/event.js";
import { duration, timestamp } from "../../lib/format.js";
import { currentRange, parseTime, rangeSql } from "../../lib/time.js";
import { link, linkWith, param, setParams, watch } from "../../lib/url.js";
import { colored } from "../../ui/ansi.js";
import { statusBadge, typeBadge } from "../../ui/badges.js";
import { chosenFields, chosenValue, lineOf, selectList } from "../../ui/columns.js";
import { VirtualList } from "../../ui/list.js";
import { nothing } from "../../ui/nothing.js";
import { heading, linkButton } from "../../ui/parts.js";
import { conditionSql, currentKind, KINDS } from "./kinds.js";

/** @import { Row } from "../../lib/api.js" */

const PAGE_ROWS = 200;

/** @param {AbortSignal} signal @param {() => void} onArrival */
export async function eventList(signal, onArrival) {
  const condition = conditionSql();
  const list = new VirtualList({
    label: "Events",
    render: row,
    open: (event) => setParams({ event: refOf(event) }),
    onEnd: loadOlder,
  });
  // Subscribing before the query leaves no gap between the two.
  const tail = param("live")
    ? await (await import("./tail.js")).liveTail(list, condition, signal, onArrival)
    : undefined;
  const where = `${rangeSql(currentRange())}\n  AND ${condition}`;
  const columns = await selectList();
  const statement = (older = "") =>
    `SELECT ${columns}\nFROM events\nWHERE ${where}${older}\nORDER BY timestamp DESC, _shard DESC, _seq DESC LIMIT ${PAGE_ROWS}`;
  let page = await sql(statement(), signal);

  async function loadOlder() {
    const last = page[PAGE_ROWS - 1];
    if (!last || tail) return;
    page = [];
    const tie = `_shard < ${last._shard} OR _shard = ${last._shard} AND _seq < ${last._seq}`;
    try {
      page = await sql(
        statement(` AND timestamp <= '${last.timestamp}' AND (timestamp < '${last.timestamp}' OR ${tie})`),
        signal,
      );
      list.show(list.items.concat(page.map(lineOf)));
    } catch (error) {
      if (!signal.aborted) list.after(errorBox(error));
    }
  }

  if (page.length === 0 && !tail) {
    const note = await nothing(currentKind().where ? "such events" : "events", currentKind().where ?? "true", signal);
    if (currentKind() !== KINDS[""])
      note.append(h("a", { href: linkWith({ show: "" }) }, "Search all kinds of events"));
    return note;
  }
  list.show(page.map(lineOf));
  tail?.start();
  watch(["wrap"], signal, () => list.redraw());
  watch(
    ["event"],
    signal,
    () => param("event") && list.select(list.items.find((event) => refOf(event) === param("event"))),
  );
  return [heading("Newest first", tail?.status, linkButton("Open in SQL", link("sql", { sql: statement() }))), list];
}

/** @param {Row} line */
function row(line) {
  const time = timestamp(parseTime(line.timestamp));
  const exception = exceptionOf(line);
  return h(
    "div",
    {},
    h("time", "mono muted", time.slice(time.startsWith(timestamp(Date.now()).slice(0, 10)) ? 11 : 5)),
    h("span", "type", typeBadge(line)),
    chosenFields().map((field) => h("span", { class: "chosen clip", title: field }, chosenValue(line, field))),
    h("span", "text clip grow", colored(line.text), exception && h("span", "bad", ` ${exception}`)),
    line.actor_id && h("span", "actor muted clip", line.actor_id),
    statusBadge(line),
    line.event_type !== "vital" && line.duration_ms >= 0 && h("span", "value number muted", duration(line.duration_ms)),
  );
}
