/** @file The first rules, on the recorded requests of `drills.test.mjs`. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { brotliDecompressSync } from "node:zlib";
import { firstRules, judge, moved, nameOf, RECORDING, timesOf, WINDOW_MS } from "./support/drills.mjs";
import { startServer } from "./support/server.mjs";

const { drills, requests } = JSON.parse(brotliDecompressSync(readFileSync(RECORDING)).toString());
const server = await startServer({ query_deadline: "5m" });
after(() => server.kill());

test("each recorded incident has its alerts until it is over, and nothing else has any", async () => {
  const [from, to] = [drills[0].from, drills.at(-1).to];
  // Events that are dated ahead count at their own times, however slowly they are sent.
  const shift = Math.ceil((Date.now() + 3_600_000 - from) / 1000) * 1000;
  const dated = (path, text) => {
    const body = Buffer.from(text, "latin1");
    const times = timesOf(body, from);
    // A job counts when it arrives, so here it begins at its end.
    const starts = times.filter(({ ms }) => path === "/v1/traces" && times.some((other) => other.ms > ms + 300_000));
    return moved(moved(body, starts, 600_000), times, shift);
  };
  for (const path of new Set(requests.map(([path]) => path))) {
    const bodies = requests.filter(([own]) => own === path).map(([, text]) => dated(path, text));
    for (let first = 0; first < bodies.length; first += 10) {
      const body = Buffer.concat(bodies.slice(first, first + 10));
      const headers = { "content-type": "application/x-protobuf" };
      assert.equal((await fetch(server.http + path, { method: "POST", headers, body })).status, 200);
    }
  }
  const range = new URLSearchParams(
    Object.entries({ from, to }).map(([name, at]) => [name, new Date(at + shift).toISOString()]),
  );
  const alerts = [];
  // A rule for errors needs a query for each evaluation, so it has fewer.
  const intervalOf = (rule) => (rule.includes("errors:") ? WINDOW_MS : 6000);
  for (const rule of firstRules().match(/^ +- alert:.*\n( {8}.*\n)+/gm)) {
    const body = `groups:\n  - name: drills\n    interval: ${intervalOf(rule)}ms\n    rules:\n${rule}`;
    const response = await fetch(`${server.http}/v1/rules/test?${range}`, { method: "POST", body });
    const { rules, message } = await response.json();
    // The drills have no gap in change capture.
    const warnings = rule.includes("cdc.GAP") ? ["it has seen no event in this range"] : [];
    assert.deepEqual(
      [message, rules?.[0].error, rules?.[0].warnings.map((text) => text.split(";")[0])],
      [undefined, "", warnings],
    );
    for (const alert of rules[0].alerts) {
      const [fired, ended] = [alert.fired_at_ms, alert.ended_at_ms ?? Infinity].map((ms) => ms - shift);
      alerts.push({ name: nameOf(alert), fired, ended, intervalMs: intervalOf(rule) });
    }
  }
  assert.equal(alerts.length, drills.flatMap((drill) => drill.expected).length, JSON.stringify(alerts));
  for (const drill of drills) judge(drill, alerts);
});
