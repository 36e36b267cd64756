/** @file The recorded requests of tests/foreign/bugs, and small events in Sentry's format. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./server.mjs";

const FOLDER = join(ROOT, "tests/foreign/bugs/recorded");
export const RECORDED = readdirSync(FOLDER)
  .filter((name) => name.endsWith(".jsonl"))
  .flatMap((name) => readFileSync(join(FOLDER, name), "utf8").trim().split("\n"))
  .map((line) => JSON.parse(line));

async function post(server, path, body, headers) {
  const response = await fetch(server.http + path, {
    method: "POST",
    body,
    headers: { connection: "close", ...headers },
  });
  assert.equal(response.status, 200, await response.text());
}

/** Sends the requests of a build, after its source map. */
export async function sendBuild(server, wanted) {
  await server.cli("sourcemaps", "upload", join(FOLDER, `maps/${wanted}`), "--release", `${wanted}`);
  for (const { build, path, body, content_type } of RECORDED)
    if (build === wanted) await post(server, path, body, { "content-type": content_type });
}

export const REPORTS = `SELECT coalesce(attributes.bug, data.details.bug) AS bug, event_type, error_fingerprint AS name
  FROM events WHERE error_fingerprint IS NOT NULL`;

export const stackOf = (...names) => ({
  frames: names.map((name) => ({ filename: "jobs.py", function: name, lineno: 3, context_line: "run(job)" })),
});
/** The innermost function is the last. */
export const raised = (...names) => ({
  exception: { values: [{ type: "KeyError", value: "'id'", stacktrace: stackOf(...names) }] },
});

/** The events of a process, which has one trace. `minutes` is the age of one. */
export async function capture(server, tenant, events) {
  for (const { minutes = 0, ...event } of events) {
    const shared = {
      event_id: crypto.randomUUID().replaceAll("-", ""),
      platform: "python",
      timestamp: Date.now() / 1e3 - minutes * 60,
      contexts: { trace: { trace_id: "a".repeat(32), span_id: "b".repeat(16) } },
    };
    const body = `{}\n{"type":"event"}\n${JSON.stringify({ ...shared, ...event })}`;
    await post(server, "/api/1/envelope/", body, { "x-scope-orgid": tenant });
  }
}
