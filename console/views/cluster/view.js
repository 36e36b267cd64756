/** @file Cluster: nodes, shards, the lake and dead letters. Each part loads on its own, so a failure hides no other. */
import { ApiError, json } from "../../lib/api.js";
import { errorBox, fill, h } from "../../lib/dom.js";
import { bytes, count, dateTime, plural } from "../../lib/format.js";
import { submit } from "../../lib/url.js";
import { button, card, heading, muted, stats, toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";

/** @import { Row } from "../../lib/api.js" */

const FIRST_SEQ = 1;
const REFRESH_MS = 5000;

/** @type {import("../../main.js").View} */
export default function cluster(page, signal) {
  const outcome = h("div", { role: "status" });
  const parts = [
    { path: "status", title: "This node", render: status },
    { path: "cluster", title: "Nodes and shards", render: topology },
    { path: "lake", title: "Lake", render: lake },
    {
      path: "dead-letters",
      title: "Dead letters",
      render: (/** @type {Row} */ data) => deadLetters(data.dead_letters, outcome),
    },
  ].map((part) => ({ ...part, element: region("cluster"), round: 0, denied: false }));
  fill(
    page,
    {},
    toolbar("Cluster", h("span", "grow"), muted(`Refreshes every ${REFRESH_MS / 1000} seconds`)),
    parts.map(({ element }) => element),
    outcome,
  );

  /** @param {(typeof parts)[number]} part */
  const load = (part) =>
    part.element.load([part.round], (loading) =>
      json(part.path, { signal: loading }).then(part.render, (error) => {
        part.denied = error instanceof ApiError && [401, 403].includes(error.status);
        return card(heading(part.title), h("div", "pad", errorBox(error)));
      }),
    );
  const timer = setInterval(() => {
    for (const part of parts) {
      // Replacing a part would take the keyboard focus out of it.
      if (document.hidden || part.denied || part.element.matches('[aria-busy="true"], :has(:focus-visible)')) continue;
      part.round++;
      load(part);
    }
  }, REFRESH_MS);
  signal.addEventListener("abort", () => clearInterval(timer));
  return () => parts.forEach(load);
}

/** @param {Row} node */
function status(node) {
  return [
    card(
      stats({
        "Connected to": `node ${node.node}`,
        Version: node.version,
        Controller: node.control_leader_node ? `node ${node.control_leader_node}` : h("span", "bad", "none"),
        Archiving: node.archive_failing ? h("span", "bad", "failing") : h("span", "good", "working"),
        "Archive backlog": `${bytes(node.archive_backlog_bytes)} of ${bytes(node.archive_backlog_max_bytes)}`,
      }),
    ),
    node.archive_failing && errorBox(node.archive_failing),
  ];
}

/** @param {Row} cluster */
function topology(cluster) {
  const { outages = [], warnings = [] } = cluster;
  /** @type {Row[]} */
  const nodes = cluster.nodes;
  /** @type {Row[]} */
  const tenants = cluster.tenants;
  /** @type {Row[]} */
  const replicas = cluster.replicas.filter((/** @type {Row} */ replica) => replica.shard !== null);
  const shards = [...Map.groupBy(replicas, ({ shard }) => shard)]
    .sort(([a], [b]) => a - b)
    .map(([id, copies]) => ({
      id,
      copies,
      leader: copies.toSorted((a, b) => b.term - a.term).find(({ role }) => role === "leader"),
      newest: copies.reduce((a, b) => (b.tail_seq > a.tail_seq ? b : a)),
    }));
  const state = (/** @type {Row} */ node) =>
    node.reachable || node.state === "removed"
      ? h("span", node.state === "active" ? "badge good" : "badge warn", node.state)
      : h("span", "badge bad", "unreachable");
  return [
    ...outages.map(errorBox),
    ...warnings.map((/** @type {string} */ text) => h("p", "alert warn", text)),
    card(
      heading("Nodes", cluster.next_step && h("span", "warn", `Next: ${cluster.next_step}`)),
      table(nodes, [
        { title: "Node", cell: (node) => [h("b", {}, `node ${node.node} `), node.controller && muted("controller")] },
        { title: "State", cell: state },
        { title: "Address", cell: (node) => h("span", "mono", node.address || "–") },
        { title: "Zone", cell: (node) => node.zone || "–" },
        { title: "Replicas", numeric: true, cell: (node) => node.shards },
        {
          title: "Leader of",
          numeric: true,
          cell: (node) => plural(shards.filter(({ leader }) => leader?.node === node.node).length, "shard"),
        },
      ]),
    ),
    tenants.length > 0 &&
      card(
        heading("Tenants", muted("The busiest, and all that were spread")),
        table(tenants, [
          { title: "Tenant", cell: ({ tenant }) => h("b", {}, tenant) },
          { title: "Events per minute", numeric: true, cell: (tenant) => count(tenant.events_per_minute) },
          { title: "Shards", cell: (tenant) => tenant.shards.join(", ") },
          {
            title: "Led by",
            cell: ({ leaders }) =>
              [...new Set(leaders)].map((node) =>
                node ? h("span", "badge", `node ${node}`) : h("span", "badge bad", "no leader"),
              ),
          },
        ]),
      ),
    card(
      heading("Shards"),
      table(shards, [
        { title: "Shard", cell: ({ id }) => h("b", {}, id) },
        {
          title: "Leader",
          cell: ({ leader }) => (leader ? `node ${leader.node}` : h("span", "badge bad", "no leader")),
        },
        {
          title: "Replicas",
          cell: ({ newest, copies }) =>
            [...newest.voters, ...newest.learners].map((node) =>
              copies.some((copy) => copy.node === node)
                ? h("span", "badge good", `node ${node}`)
                : h("span", "badge bad", `node ${node} down`),
            ),
        },
        { title: "Events", numeric: true, cell: ({ newest }) => count(Math.max(0, newest.tail_seq - FIRST_SEQ)) },
        {
          title: "Replica lag",
          numeric: true,
          cell: ({ newest, copies }) => count(newest.tail_seq - Math.min(...copies.map((copy) => copy.tail_seq))),
        },
        {
          title: "Not yet archived",
          numeric: true,
          cell: ({ newest }) => count(newest.tail_seq - newest.archived_seq),
        },
        { title: "Hot tier", numeric: true, cell: ({ newest }) => bytes(newest.hot_bytes) },
      ]),
    ),
  ];
}

/** @param {Row} lake */
function lake({ enabled, snapshots }) {
  const current = snapshots.find((/** @type {Row} */ snapshot) => snapshot.current);
  if (!current) return [card(heading("Lake", muted(enabled ? "Nothing has been archived yet" : "Not configured")))];
  return [
    card(
      heading("Lake"),
      stats({
        Events: current.rows === null ? "–" : count(current.rows),
        Files: current.files === null ? "–" : count(current.files),
        Size: current.bytes === null ? "–" : bytes(current.bytes),
        [`Last commit (${current.operation})`]: dateTime(current.at_ms),
      }),
    ),
  ];
}

/** @param {Row[]} rows @param {HTMLElement} outcome shows the result of a replay */
function deadLetters(rows, outcome) {
  if (rows.length === 0) return [card(heading("Dead letters", h("span", "badge good", "none")))];
  /** @param {string} label @param {string[]} names */
  const replay = (label, names) =>
    button(
      label,
      async () => {
        outcome.replaceChildren(h("p", "alert", "Replaying…"));
        try {
          /** @type {{ replayed: Row[] }} */
          const { replayed } = await json("dead-letters/replay", { body: { names } });
          outcome.replaceChildren(
            ...replayed.map(({ name, refused }) =>
              refused
                ? errorBox(`${name} was refused again: ${refused}`)
                : h("p", "alert good", `${name} is now in the lake.`),
            ),
          );
          if (outcome.isConnected) submit();
        } catch (error) {
          outcome.replaceChildren(errorBox(error));
        }
        outcome.scrollIntoView({ block: "nearest" });
      },
      { class: "small" },
    );
  return [
    card(
      heading("Dead letters", muted("Events that the lake refused"), replay("Replay all", [])),
      table(rows, [
        { title: "Name", cell: (row) => h("span", "mono", row.name) },
        { title: "Since", cell: (row) => dateTime(row.since_us / 1000) },
        { title: "Tenants", cell: (row) => row.tenants.join(", ") },
        { title: "Reason", cell: (row) => h("p", "reason bad", row.reason) },
        { title: "Events", numeric: true, cell: (row) => count(row.rows) },
        { title: "Action", cell: (row) => replay("Replay", [row.name]) },
      ]),
    ),
  ];
}
