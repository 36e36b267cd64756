/** @file Loads the tree of a trace, and arranges it for display. */
import { json } from "./api.js";
import { SUMMARY_COLUMNS } from "./event.js";
import { parseTime } from "./time.js";

/** @import { Row } from "./api.js" */
/**
 * @typedef {object} TraceNode a span, or another event of the trace
 * @property {Row} event
 * @property {boolean} isSpan
 * @property {boolean} failed
 * @property {number} start milliseconds since the start of the trace
 * @property {number} end
 * @property {number} depth
 * @property {boolean} collapsed
 * @property {boolean} hasChildren
 * @property {TraceNode | undefined} parent
 * @property {number} [own] the time in which no child span ran
 * @property {number} [folded] the number of replay events that it represents
 * @property {[number, number][]} [critical] its own parts of the critical path, latest first
 * @property {{ name: string, at_ms: number }[]} [marks] span events
 * @property {{ trace_id: string, span_id: string }[]} [links]
 */
/** @typedef {Awaited<ReturnType<typeof loadTrace>>} Trace */

/** Lanes that are tried for a span before a new one is added. */
const LANE_PROBES = 64;

/** @param {string} id @param {AbortSignal} signal */
export async function loadTrace(id, signal) {
  const path = `traces/${encodeURIComponent(id)}/tree?columns=${SUMMARY_COLUMNS},span_id,session_id`;
  /** @type {Row & { rows: Row[], services: { name: string, own_ms: number, shift_ms: number }[] }} */
  const tree = await json(path, { signal });
  /** @type {TraceNode[]} */
  const ancestors = [];
  const nodes = tree.rows.map((row) => {
    const parent = row.depth > 0 ? ancestors[row.depth - 1] : undefined;
    if (parent) parent.hasChildren = true;
    ancestors[row.depth] = {
      event: row.event,
      isSpan: row.kind !== "event" && row.kind !== "replay",
      failed: row.failed === true,
      start: row.start_ms,
      end: row.end_ms,
      depth: row.depth,
      collapsed: false,
      hasChildren: false,
      parent,
      own: row.own_ms,
      folded: row.folded,
      critical: row.critical,
      marks: row.span_events,
      links: row.links,
    };
    return ancestors[row.depth];
  });
  return {
    nodes,
    spans: nodes.filter((node) => node.isSpan),
    root: nodes[tree.root ?? 0],
    startedAt: parseTime(tree.started_at),
    length: Math.max(0.001, tree.duration_ms),
    otherEvents: tree.other_events,
    missingParents: tree.missing_parents,
    services: tree.services,
  };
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
