/** @file What the drills and their replay share: the first rules at a faster pace, the verdict, and the recording. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { BINARY, DEADLINE_MS, ROOT } from "./server.mjs";

/** @typedef {{ name: string, fired: number, ended?: number, intervalMs?: number }} Alert `name` is that of the rule and of the service */
/** @typedef {{ name: string, from: number, to: number, began?: number, recovered?: number, expected: string[] }} Drill */

export const WINDOW_MS = 15_000;
export const RECORDING = join(ROOT, "tests/foreign/drills/requests.json.br");

/** The file that `watershed alerts init` applies, with a shorter window and interval. */
export const firstRules = () =>
  execFileSync(BINARY, ["alerts", "init", "--print"], { encoding: "utf8", timeout: DEADLINE_MS })
    .replace(/^( +)rules:$/m, "$1interval: 3s\n$&")
    .replace(/^( +)- alert: .*$/gm, `$&\n$1  window: ${WINDOW_MS}ms`);

/** @param {{ labels: Record<string, string>, annotations: Record<string, string> }} alert */
export const nameOf = ({ labels, annotations }) =>
  [labels.alertname, labels.service_name ?? annotations.services].filter(Boolean).join(" ");

/** A drill has exactly its alerts, each once, and none ends before its incident. @param {Drill} drill @param {Alert[]} all */
export function judge({ name, from, to, began = to, recovered = from, expected }, all) {
  const own = all.filter(({ fired }) => from < fired && fired <= to);
  assert.deepEqual(own.map((alert) => alert.name).sort(), expected.toSorted(), name);
  for (const alert of own) {
    const times = `${name}: ${JSON.stringify({ alert, began, recovered, to })}`;
    // A recovery is seen by the second evaluation after its window.
    const [ended, end] = [Number(alert.ended), to + 2 * (alert.intervalMs ?? 0)];
    assert(began <= alert.fired && recovered <= ended && ended <= end, times);
  }
}

/**
 * The times in a request of OTLP: the fields of 64 bits whose nanoseconds are within a day of `around`.
 * @param {Buffer} body @param {number} around
 */
export function timesOf(body, around) {
  const [all, FIXED64] = [[], 1];
  for (let at = 1; at + 8 <= body.length; at++) {
    if ((body[at - 1] & 7) !== FIXED64) continue;
    const ms = body.readUInt32LE(at + 4) * 4294.967296;
    if (Math.abs(ms - around) > 86_400_000) continue;
    all.push({ at, ms });
    at += 8;
  }
  return all;
}

/** @param {Buffer} body @param {{ at: number }[]} times @param {number} ms */
export function moved(body, times, ms) {
  const copy = Buffer.from(body);
  for (const { at } of times) copy.writeBigUInt64LE(copy.readBigUInt64LE(at) + BigInt(ms) * 1_000_000n, at);
  return copy;
}
