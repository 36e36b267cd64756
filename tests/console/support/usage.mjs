/** @file Events, figures and ledgers for the tests of usage. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

const DAY = 86_400_000;
export const DROP_DEBUG = { name: "debug", where: "level:debug", drop: true };

/** Received events and quotas are counted by day in UTC. */
export async function avoidMidnight() {
  const untilMidnight = DAY - (Date.now() % DAY);
  if (untilMidnight < 240_000) await pause(untilMidnight + 1000);
}

/** New log lines, of which `DROP_DEBUG` drops the first. @param {number} count @param {number} dropped */
export const lines = (count, dropped = 0) =>
  Array.from({ length: count }, (_, at) => ({
    id: crypto.randomUUID(),
    event_type: "log",
    event_name: "line",
    log_level: at < dropped ? "debug" : "info",
  }));

/** The received, dropped and stored events of the default tenant. @param {import("./server.mjs").Server} node */
export async function usageOf(node) {
  const [row] = (await node.json("/v1/usage?by=tenant")).rows;
  return [row.received_events, row.dropped_events, row.stored_events];
}

/** The received events of the default tenant in today's ledger. @param {string} lake */
export function inLedger(lake) {
  const name = `_usage/${new Date().toISOString().slice(0, 10)}.json`;
  const file = readdirSync(lake, { recursive: true }).find((path) => path.endsWith(name));
  const groups = Object.values(JSON.parse(readFileSync(join(lake, file), "utf8")).received).flat();
  return groups.reduce((sum, [, tenant, , , [[events]]]) => sum + (tenant === "default" ? events : 0), 0);
}
