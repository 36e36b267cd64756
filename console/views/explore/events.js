/** @file The events of a search, newest first. Older ones load on scrolling. */
import { errorBox, h } from "../../lib/dom.js";
import { refOf } from "../../lib/event.js";
import { duration, timestamp } from "../../lib/format.js";
import { Newest } from "../../lib/newest.js";
import { currentRange, parseTime } from "../../lib/time.js";
import { link, linkWith, param, setParams, watch } from "../../lib/url.js";
import { statusBadge, typeBadge } from "../../ui/badges.js";
import { chosenFields, chosenValue, lineOf, selectList } from "../../ui/columns.js";
import { VirtualList } from "../../ui/list.js";
import { message } from "../../ui/message.js";
import { nothing } from "../../ui/nothing.js";
import { heading, linkButton } from "../../ui/parts.js";
import { conditionSql, currentKind, KINDS } from "./kinds.js";

/** @import { Row } from "../../lib/api.js" */

/** @param {AbortSignal} signal @param {import("../../ui/region.js").Show} show @param {() => void} onArrival */
export async function eventList(signal, show, onArrival) {
  let isLoading = true;
  const list = new VirtualList({
    label: "Events",
    render: row,
    open: (event) => setParams({ event: refOf(event) }),
    onEnd: loadOlder,
  });
  // Subscribing before the query leaves no gap between the two.
  const tail = param("live")
    ? await (await import("./tail.js")).liveTail(list, conditionSql(), signal, onArrival)
    : undefined;
  const columns = await selectList();
  const found = new Newest({ columns, range: currentRange(), search: param("q"), condition: conditionSql, lineOf });
  const open = linkButton("Open in SQL", link("sql", { sql: found.statement() }));
  const content = [heading("Newest first", tail?.status, open), list];
  const select = () => param("event") && list.select(list.items.find((event) => refOf(event) === param("event")));
  watch(["wrap"], signal, () => list.redraw());
  watch(["event"], signal, select);

  async function loadPage() {
    isLoading = true;
    await found.loadPage(signal, (lines) => {
      list.show(lines);
      if (!list.isConnected) show(content);
    });
    isLoading = false;
    list.show(found.lines);
  }

  function loadOlder() {
    if (!isLoading && found.hasMore && !tail)
      loadPage().catch((error) => signal.aborted || list.after(errorBox(error)));
  }

  await loadPage();
  if (found.lines.length === 0 && !tail) {
    const note = await nothing(currentKind().where ? "such events" : "events", currentKind().search ?? "", signal);
    if (currentKind() !== KINDS[""])
      note.append(h("a", { href: linkWith({ show: "" }) }, "Search all kinds of events"));
    return note;
  }
  tail?.start();
  select();
  return content;
}

/** @param {Row} line */
function row(line) {
  const time = timestamp(parseTime(line.timestamp));
  return h(
    "div",
    {},
    h("time", "mono muted", time.slice(time.startsWith(timestamp(Date.now()).slice(0, 10)) ? 11 : 5)),
    h("span", "type", typeBadge(line)),
    chosenFields().map((field) => h("span", { class: "chosen clip", title: field }, chosenValue(line, field))),
    h("span", "text clip grow", message(line)),
    line.actor_id && h("span", "actor muted clip", line.actor_id),
    statusBadge(line),
    line.event_type !== "vital" && line.duration_ms >= 0 && h("span", "value number muted", duration(line.duration_ms)),
  );
}
