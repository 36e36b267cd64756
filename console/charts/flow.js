/** @file A directed graph in columns, with callers to the left of what they call. */
import { h, svg } from "../lib/dom.js";
import { GREY, RED } from "../lib/format.js";

/** @typedef {{ id: string, name: string, detail: string, color: string, href: string, failing: boolean }} FlowNode */
/** @typedef {{ from: string, to: string, weight: number, label: string, failing: boolean }} Edge */

const NODE = { width: 168, height: 42 };
const CELL = { width: 280, height: 52 };

/** Assigns columns by longest path, ignoring edges that close a cycle. @param {FlowNode[]} nodes @param {Edge[]} edges */
function columnsOf(nodes, edges) {
  const outgoing = Map.groupBy(edges, ({ from }) => from);
  const called = new Set(edges.map(({ to }) => to));
  /** @type {Map<string, number>} */
  const depths = new Map();
  /** @type {string[]} */
  const order = [];
  const visit = (/** @type {string} */ id) => {
    if (depths.has(id)) return;
    depths.set(id, 0);
    for (const { to } of outgoing.get(id) ?? []) visit(to);
    order.unshift(id);
  };
  for (const { id } of [...nodes.filter((node) => !called.has(node.id)), ...nodes]) visit(id);
  for (const [index, id] of order.entries()) {
    for (const { to } of outgoing.get(id) ?? []) {
      if (order.indexOf(to) > index) depths.set(to, Math.max(depths.get(to) ?? 0, (depths.get(id) ?? 0) + 1));
    }
  }
  return depths;
}

/**
 * Returns the centre of each node and the points of each edge. An edge that skips a column gets a thin slot in it, so
 * that it does not run behind a node. Each column is sorted by the mean height of its predecessors.
 * @param {FlowNode[]} nodes @param {Edge[]} edges
 */
function layout(nodes, edges) {
  /** @typedef {{ x: number, y: number, size: number, before: Slot[] }} Slot */
  const depths = columnsOf(nodes, edges);
  /** @type {Slot[][]} */
  const columns = Array.from({ length: Math.max(...depths.values()) + 1 }, () => []);
  const slot = (/** @type {number} */ column, /** @type {number} */ size) => {
    /** @type {Slot} */
    const added = { x: (column + 0.5) * CELL.width, y: 0, size, before: [] };
    columns[column].push(added);
    return added;
  };
  const centres = Object.fromEntries(nodes.map(({ id }) => [id, slot(depths.get(id) ?? 0, CELL.height)]));
  const routes = edges.map(({ from, to }) => {
    const route = [centres[from]];
    for (let column = (depths.get(from) ?? 0) + 1; column < (depths.get(to) ?? 0); column++)
      route.push(slot(column, 14));
    route.push(centres[to]);
    for (let index = 1; index < route.length; index++) route[index].before.push(route[index - 1]);
    return route;
  });
  const heights = columns.map((column) => column.reduce((sum, { size }) => sum + size, 0));
  const height = Math.max(...heights) + 12;
  const pull = (/** @type {Slot} */ { before }) => before.reduce((sum, { y }) => sum + y / before.length, 0);
  for (const [index, column] of columns.entries()) {
    const gap = (height - 12 - heights[index]) / (column.length + 1);
    let top = gap;
    for (const one of column.sort((a, b) => pull(a) - pull(b))) {
      one.y = top + one.size / 2;
      top += one.size + gap;
    }
  }
  return { centres, routes, width: columns.length * CELL.width, height };
}

/** @param {string} label @param {FlowNode[]} nodes @param {Edge[]} edges between these nodes */
export function flow(label, nodes, edges) {
  const { centres, routes, width, height } = layout(nodes, edges);
  const heaviest = Math.max(...edges.map(({ weight }) => weight));
  const half = NODE.width / 2;
  const paths = edges.map((edge, index) => {
    const route = routes[index];
    const curves = route
      .slice(1)
      .map(
        (to, at) => `C${route[at].x + half + 55} ${route[at].y} ${to.x - half - 55} ${to.y} ${to.x - half - 2} ${to.y}`,
      );
    const d = `M${route[0].x + half} ${route[0].y}${curves.join(`h${NODE.width}`)}m-5 -4l5 4l-5 4`;
    return svg(
      "path",
      { d, fill: "none", stroke: edge.failing ? RED : GREY, "stroke-width": 1 + edge.weight / heaviest },
      svg("title", {}, edge.label),
    );
  });
  const boxes = nodes.map(({ id, name, detail, color, href, failing }) =>
    svg(
      "a",
      {
        href,

        transform: `translate(${centres[id].x - half} ${centres[id].y - NODE.height / 2})`,
      },
      svg("title", {}, `${name} ${detail}`),
      svg("rect", { ...NODE, rx: 8, fill: "var(--page)", stroke: failing ? RED : "var(--line)" }),
      svg("rect", { x: 11, y: 10, width: 8, height: 8, rx: 3, fill: color }),
      svg(
        "text",
        { x: 26, y: 18, fill: "var(--text)", "font-weight": 600 },
        name.length > 18 ? `${name.slice(0, 17)}…` : name,
      ),
      svg("text", { x: 26, y: 33, fill: "var(--muted)", "font-size": 11 }, detail),
    ),
  );
  return h("div", "scroll flow", svg("svg", { width, height, role: "group", "aria-label": label }, paths, boxes));
}
