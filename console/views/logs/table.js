/** @file The table of log lines. */
import { h, place } from "../../lib/dom.js";
import { refOf } from "../../lib/event.js";
import { timestamp } from "../../lib/format.js";
import { parseTime } from "../../lib/time.js";
import { link, linkWith, param, setParams } from "../../lib/url.js";
import { chosenFields, chosenValue } from "../../ui/columns.js";
import { message } from "../../ui/message.js";
import { fieldLabel } from "../../ui/names.js";
import { levelLabel } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

export const LINES_MAX = 2000;

/** A scrolling table. It has the members of a virtual list that the live tail uses, but its rows can wrap. */
export function lineTable() {
  const chosen = chosenFields();
  const body = h("tbody");
  const titles = ["Time", "Level", ...chosen.map(fieldLabel), "Message", "Context"].map((title) => h("th", {}, title));
  const table = h("table", {}, h("thead", {}, h("tr", {}, titles)), body);
  /** @type {WeakMap<Row, HTMLElement>} */
  const rows = new WeakMap();
  const list = Object.assign(h("div", { class: "scroll grow lines", tabindex: 0 }, table), {
    items: /** @type {Row[]} */ ([]),
    /** @param {Row[]} lines */
    show(lines) {
      list.items = lines.slice(0, LINES_MAX);
      for (const line of list.items) if (!rows.has(line)) rows.set(line, row(line, chosen));
      place(
        body,
        list.items.map((line) => rows.get(line)),
      );
    },
  });
  return list;
}

/** @param {Row} line @param {string[]} chosen */
function row(line, chosen) {
  const ref = refOf(line);
  const time = timestamp(parseTime(line.timestamp));
  const today = timestamp(Date.now()).slice(0, 10);
  /** @param {MouseEvent} click */
  function onclick({ target }) {
    if (!(/** @type {Element} */ (target).closest("a")) && getSelection()?.isCollapsed) setParams({ event: ref });
  }
  return h(
    "tr",
    { "data-ref": ref, "data-level": line.log_level, "aria-current": ref === param("around"), onclick },
    h("td", {}, h("button", { type: "button", title: "Show all fields" }, time.slice(time.startsWith(today) ? 11 : 5))),
    h("td", {}, levelLabel(line.log_level)),
    chosen.map((field) => h("td", {}, chosenValue(line, field))),
    h("td", "text", message(line)),
    h(
      "td",
      "context",
      h("a", { href: linkWith({ around: ref, live: "", event: "" }), title: "Lines around this line" }, "Around"),
      line.trace_id && h("a", { href: link("trace", { id: line.trace_id }) }, "Trace"),
    ),
  );
}
