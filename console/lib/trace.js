/** @file Turns the events of a trace into a tree. Nothing here recurses, so the depth is unlimited. */
import { parseTime } from "./time.js";

/**
 * @typedef {object} TraceNode a span, or another event of the trace
 * @property {import("./api.js").Row} event
 * @property {boolean} isSpan
 * @property {number} start milliseconds since the start of the trace
 * @property {number} end
 * @property {number} depth
 * @property {boolean} collapsed
 * @property {TraceNode | undefined} parent
 * @property {TraceNode[]} children by start
 * @property {import("./time.js").Range[] | undefined} critical its own parts of the critical path, latest first
 */
/** @typedef {ReturnType<typeof buildTrace>} Trace */

/** Lanes that are tried for a span before a new one is added. */
const LANE_PROBES = 64;

/** Every event appears once, also with missing parents, repeated ids or cycles. @param {import("./api.js").Row[]} events */
export function buildTrace(events) {
  /** @type {TraceNode[]} */
  const all = events.map((event) => ({
    event,
    isSpan: event.event_type === "trace",
    start: parseTime(event.timestamp),
    // An integer here would make the engine convert every node when the real value is set.
    end: Number.NaN,
    depth: -1,
    collapsed: false,
    parent: undefined,
    children: [],
    critical: undefined,
  }));
  all.sort((a, b) => a.start - b.start);
  const startedAt = all[0].start;
  /** @type {Map<string, TraceNode>} */
  const byId = new Map();
  let length = 0.001;
  for (const node of all) {
    node.start -= startedAt;
    node.end = node.start + (Number.isFinite(node.event.duration_ms) ? Math.max(0, node.event.duration_ms) : 0);
    length = Math.max(length, node.end);
    if (node.isSpan && node.event.span_id) byId.set(node.event.span_id, node);
  }
  for (const node of all) {
    node.parent = (node.isSpan ? undefined : byId.get(node.event.span_id)) ?? byId.get(node.event.parent_id);
    node.parent?.children.push(node);
  }
  /** @type {TraceNode[]} */
  const nodes = [];
  for (const node of all) if (!node.parent) appendSubtree(node, nodes);
  for (const node of all) {
    if (node.depth >= 0) continue;
    // No root leads here, so its ancestors form a cycle.
    node.parent?.children.splice(node.parent.children.indexOf(node), 1);
    node.parent = undefined;
    appendSubtree(node, nodes);
  }
  const spans = nodes.filter((node) => node.isSpan);
  const root = spans
    .filter((span) => !span.parent)
    .sort((a, b) => b.end - b.start - (a.end - a.start))
    .at(0);
  return { nodes, spans, root, startedAt, length };
}

/** @param {TraceNode} root @param {TraceNode[]} nodes */
function appendSubtree(root, nodes) {
  const stack = [root];
  for (let node = stack.pop(); node; node = stack.pop()) {
    node.depth = node.parent ? node.parent.depth + 1 : 0;
    nodes.push(node);
    for (let index = node.children.length - 1; index >= 0; index--) stack.push(node.children[index]);
  }
}

/** Walks back from the end of each span through the child that it waited for last. @param {TraceNode} root */
export function markCriticalPath(root) {
  const work = [{ span: root, from: root.start, to: root.end }];
  for (const { span, from, to } of work) {
    span.critical = [];
    let cursor = to;
    for (const child of span.children.filter((node) => node.isSpan).sort((a, b) => b.end - a.end)) {
      const part = { span: child, from: Math.max(child.start, from), to: Math.min(child.end, cursor) };
      if (part.from >= part.to) continue;
      if (part.to < cursor) span.critical.push({ from: part.to, to: cursor });
      work.push(part);
      cursor = part.from;
    }
    if (from < cursor) span.critical.push({ from, to: cursor });
  }
}

/** Leaves out the descendants of collapsed nodes. @param {TraceNode[]} nodes */
export function expanded(nodes) {
  let hiddenBelow = Infinity;
  return nodes.filter((node) => {
    if (node.depth > hiddenBelow) return false;
    hiddenBelow = node.collapsed ? node.depth : Infinity;
    return true;
  });
}

/** Packs spans into lanes, each below its parent and without overlap. @param {TraceNode[]} spans parents first */
export function lanesOf(spans) {
  /** @type {TraceNode[][]} */
  const lanes = [];
  /** @type {Map<TraceNode | undefined, number>} */
  const laneOf = new Map();
  for (const span of spans) {
    const first = (laneOf.get(span.parent) ?? -1) + 1;
    let lane = first;
    // Times are exact to a microsecond.
    while ((lanes[lane]?.at(-1)?.end ?? 0) > span.start + 0.001)
      lane = lane - first < LANE_PROBES ? lane + 1 : lanes.length;
    lanes[lane] ??= [];
    lanes[lane].push(span);
    laneOf.set(span, lane);
  }
  return lanes;
}

/** Each service's share of the time in which spans had no child running, largest first. @param {TraceNode[]} spans */
export function ownTimeShares(spans) {
  /** @type {Map<string, number>} */
  const times = new Map();
  let total = 0;
  for (const { start, end, children, event } of spans) {
    let own = 0;
    let cursor = start;
    for (const child of children) {
      if (!child.isSpan) continue;
      own += Math.max(0, Math.min(child.start, end) - cursor);
      cursor = Math.max(cursor, child.end);
    }
    own += Math.max(0, end - cursor);
    total += own;
    const service = event.service_name ?? "unknown";
    times.set(service, (times.get(service) ?? 0) + own);
  }
  return [...times].map(([service, time]) => ({ service, share: time / total })).sort((a, b) => b.share - a.share);
}
