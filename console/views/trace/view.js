/** @file One trace as a waterfall, a flame graph or a conversation; without an id, the list of recent traces. */
import { flameLane, overview, ruler, spanAt, waterfallLegend, waterfallRow } from "../../charts/waterfall.js";
import { h } from "../../lib/dom.js";
import { refOf } from "../../lib/event.js";
import { count, dateTime, duration, percent, plural } from "../../lib/format.js";
import { expanded, lanesOf, loadTrace } from "../../lib/trace.js";
import { link, linkWith, param, setParams, watch } from "../../lib/url.js";
import { detailsPanel, tabs, toggleButton } from "../../ui/controls.js";
import { hasModelCalls, traceConversation } from "../../ui/conversation.js";
import { VirtualList } from "../../ui/list.js";
import { button, card, empty, linkButton, muted, stats, swatch, toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { titleOf } from "../../ui/title.js";
import recentTraces from "./recent.js";

/** @import { Range } from "../../lib/time.js" */
/** @import { Trace, TraceNode } from "../../lib/trace.js" */

/** @type {import("../../main.js").View} */
export default function traceView(page, signal) {
  const id = param("id");
  if (!id) return recentTraces(page, signal);
  const content = page.appendChild(region("stack grow trace"));
  return () =>
    content.load([], async (loading) => {
      const [trace, hasCalls] = await Promise.all([loadTrace(id, loading), hasModelCalls(id, loading)]);
      const linked = param("span") && trace.spans.find(({ event }) => event.span_id === param("span"));
      if (linked) setParams({ span: "", event: refOf(linked.event) }, { replace: true });
      return trace.nodes.length > 0
        ? render(trace, hasCalls, loading)
        : empty("Trace not found", `No event has the trace id ${id}.`);
    });
}

/** @param {Trace} trace @returns {Range} */
function zoomOf(trace) {
  const [from, to] = param("zoom").split("_").map(Number);
  return from < to && Number.isFinite(to - from) ? { from, to } : { from: 0, to: trace.length };
}

/** @param {Range} range */
const zoomTo = ({ from, to }) => setParams({ zoom: `${from.toFixed(3)}_${to.toFixed(3)}` });

/** @param {TraceNode | undefined} node */
const open = (node) => node && setParams({ event: refOf(node.event) });

/** @param {TraceNode[]} nodes */
function selectedAmong(nodes) {
  const [shard, seq] = param("event").split(".").map(Number);
  return nodes.find(({ event }) => event._seq === seq && event._shard === shard);
}

/** Opens the match after the selected one. @param {TraceNode[]} matches */
function openNext(matches) {
  const selected = selectedAmong(matches);
  open(matches[selected ? (matches.indexOf(selected) + 1) % matches.length : 0]);
}

/** @param {Trace} trace @param {boolean} hasCalls to a model @param {AbortSignal} signal */
function render(trace, hasCalls, signal) {
  const { nodes, spans, root, startedAt, services, missingParents } = trace;
  const errors = nodes.filter((node) => node.failed);
  const ownTime = services.reduce((sum, service) => sum + service.own_ms, 0);
  const skewed = services.filter((service) => service.shift_ms !== 0);
  const session = nodes.find(({ event }) => event.session_id)?.event.session_id;
  const map = overview(trace, () => zoomOf(trace), zoomTo);
  const axis = h("div", "ruler muted");
  const key = h("footer", "row key muted");
  const reset = button("Reset zoom", () => setParams({ zoom: "" }), { class: "small" });
  const zoomIn = button(
    "Zoom to span",
    () => {
      const node = selectedAmong(nodes);
      if (node) zoomTo({ from: node.start, to: node.end });
    },
    { class: "small" },
  );
  const picture = h(
    "section",
    "card grow",
    h(
      "header",
      "row",
      finder(nodes),
      errors.length > 0 && button("Next error", () => openNext(errors), { class: "small" }),
      zoomIn,
      reset,
      h("span", "grow"),
      session && linkButton("Watch session", link("session", { id: session, at: Math.ceil(startedAt) })),
    ),
    axis,
    key,
  );

  const rows = waterfall(trace, signal);
  /** @type {VirtualList<TraceNode[]> | undefined} */
  let lanes;
  const calls = region("card grow calls");
  watch(["mode", "zoom", "critical"], signal, () => {
    picture.hidden = hasCalls && param("mode") === "conversation";
    calls.hidden = !picture.hidden;
    if (picture.hidden)
      calls.load([], async (loading) =>
        h("div", { class: "scroll", tabindex: 0 }, await traceConversation(param("id"), loading)),
      );
    const isFlame = param("mode") === "flame";
    if (isFlame) lanes ??= flameGraph(trace);
    const list = isFlame && lanes ? lanes : rows;
    if (axis.nextSibling !== list) {
      if (axis.nextSibling !== key) axis.nextSibling?.remove();
      axis.after(list);
    }
    picture.classList.toggle("flame", isFlame);
    axis.replaceChildren(h("span", "name", "Name"), ruler(zoomOf(trace)), h("span", "took number", "Duration"));
    key.replaceChildren(...waterfallLegend(trace, param("critical") !== "").filter((entry) => entry !== false));
    reset.hidden = !param("zoom");
    map.redraw();
    list.redraw();
  });
  watch(["event"], signal, () => {
    zoomIn.hidden = !selectedAmong(spans);
  });

  return [
    toolbar(
      titleOf(root.event),
      h("span", "mono muted clip grow", param("id")),
      tabs(
        "mode",
        { "": "Waterfall", flame: "Flame graph", ...(hasCalls && { conversation: "Conversation" }) },
        signal,
      ),
      toggleButton("critical", "Critical path", signal),
    ),
    card(
      stats({
        Duration: duration(trace.length),
        Spans: count(spans.length),
        "Other events": count(trace.otherEvents),
        Services: services.length,
        Errors: h("span", errors.length > 0 ? "bad" : "", count(errors.length)),
        Started: dateTime(startedAt),
        ...(missingParents > 0 && { "Parent missing": h("span", "warn", plural(missingParents, "span")) }),
        "Own time": h(
          "div",
          "row shares",
          services
            .slice(0, 4)
            .map(({ name, own_ms }) => h("span", "clip", swatch(name), muted(` ${percent(own_ms / ownTime)}`))),
        ),
      }),
      slowestStep(trace),
      skewed.length > 0 && skewNote(skewed),
      h("div", "pad", map),
    ),
    h("div", "split", picture, calls, detailsPanel(signal)),
  ];
}

/** Names the span that the trace spent most of its critical path in. @param {Trace} trace */
function slowestStep({ spans, length }) {
  if (spans.length < 2) return undefined;
  const timeOf = (/** @type {TraceNode} */ { critical = [] }) =>
    critical.reduce((sum, [from, to]) => sum + to - from, 0);
  const span = spans.reduce((slowest, other) => (timeOf(other) > timeOf(slowest) ? other : slowest));
  return h(
    "p",
    "slowest",
    muted("Slowest step: "),
    h("a", { href: linkWith({ event: refOf(span.event) }) }, titleOf(span.event)),
    muted(
      ` in ${span.event.service_name ?? "unknown"}, ${duration(timeOf(span))} (${percent(timeOf(span) / length)} of the trace)`,
    ),
  );
}

/** @param {Trace["services"]} services */
function skewNote(services) {
  const moves = services
    .slice(0, 4)
    .map(({ name, shift_ms }) => `${name} ${duration(Math.abs(shift_ms))} ${shift_ms > 0 ? "later" : "earlier"}`);
  return h(
    "p",
    "skew warn",
    `Clocks disagree. To fit into their callers, spans are drawn at other times: ${moves.join(", ")}.`,
  );
}

/** @param {TraceNode[]} nodes */
function finder(nodes) {
  const input = h("input", { class: "find", "aria-label": "Find in trace", placeholder: "Find in trace" });
  const result = h("span", { class: "muted", role: "status" });
  input.addEventListener("keydown", ({ key }) => {
    if (key !== "Enter") return;
    const wanted = input.value.toLowerCase();
    const matches = nodes.filter(({ event }) =>
      `${titleOf(event)} ${event.service_name ?? ""}`.toLowerCase().includes(wanted),
    );
    result.textContent = `${count(matches.length)} found`;
    openNext(matches);
  });
  return [input, result];
}

/** @param {Trace} trace @param {AbortSignal} signal */
function waterfall(trace, signal) {
  /** @type {VirtualList<TraceNode>} */
  const list = new VirtualList({
    label: "Waterfall",
    render: (node) => waterfallRow(node, zoomOf(trace), param("critical") !== ""),
    open: (node, click) =>
      click?.target instanceof Element && click.target.matches(".fold") ? fold(node, !node.collapsed) : open(node),
  });
  function refresh() {
    list.show(expanded(trace.nodes));
    list.redraw();
  }
  /** @param {TraceNode} node @param {boolean} collapsed */
  function fold(node, collapsed) {
    node.collapsed = collapsed;
    refresh();
  }
  list.addEventListener("keydown", ({ key }) => {
    if (list.selected && (key === "ArrowLeft" || key === "ArrowRight")) fold(list.selected, key === "ArrowLeft");
  });
  watch(["event"], signal, () => {
    const node = selectedAmong(trace.nodes);
    for (let ancestor = node?.parent; ancestor; ancestor = ancestor.parent) ancestor.collapsed = false;
    refresh();
    if (node) list.select(node);
  });
  return list;
}

/** @param {Trace} trace */
function flameGraph(trace) {
  /** @type {VirtualList<TraceNode[]>} */
  const list = new VirtualList({
    label: "Flame graph",
    render: (lane) => flameLane(lane, zoomOf(trace), list.clientWidth, param("critical") !== ""),
    open: (lane, click) => open(click ? spanAt(lane, zoomOf(trace), click.offsetX / list.clientWidth) : lane[0]),
  });
  list.show(lanesOf(trace.spans));
  return list;
}
