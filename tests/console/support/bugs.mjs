/** @file The recorded requests of tests/foreign/bugs, and small events in Sentry's format. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, startServer } from "./server.mjs";

/** @import { Server } from "./server.mjs" */

export const FOLDER = join(ROOT, "tests/foreign/bugs/recorded");
export const ENGINE_FOLDER = join(FOLDER, "engines");
export const BUILDS = ["plain", "minified", "mapped"];
/** @param {string} folder */
const recordsIn = (folder) =>
  readdirSync(folder)
    .filter((name) => name.endsWith(".jsonl"))
    .flatMap((name) => readFileSync(join(folder, name), "utf8").trim().split("\n"))
    .map((line) => JSON.parse(line));
export const RECORDED = recordsIn(FOLDER);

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

/** Sends the reports of the three engines. Each is a service, and each build a release. @param {Server} server */
export async function sendEngines(server) {
  await server.cli("sourcemaps", "upload", ENGINE_FOLDER, "--release", "mapped");
  for (const { build, engine, bug, ...error } of recordsIn(ENGINE_FOLDER)) {
    const entry = { entryType: "error", name: "error", ...error, details: { bug }, timestamp: Date.now() };
    await post(server, "/v1/snippet", JSON.stringify({ service: { name: engine, version: build }, entries: [entry] }));
  }
}

/** The exceptions of all recorded requests as they are stored, for native events. The service is the id of each. */
export async function storedBugs() {
  const server = await startServer();
  for (const build of [1, 2]) await sendBuild(server, build);
  await sendEngines(server);
  const rows =
    await server.sql(`SELECT 'log' AS event_type, 'failure' AS event_name, error_type, error_message, error_stack,
    concat_ws('/', coalesce(attributes.bug, data.details.bug), service_version,
      CASE WHEN service_version IN ('1', '2') THEN event_source ELSE service_name END) AS id
    FROM events WHERE error_fingerprint IS NOT NULL`);
  await server.kill();
  return rows.map(({ id, ...row }) => ({ ...row, service_name: id }));
}

/** For each value of `key` that occurs with several of `other`: the bugs. */
export function ambiguous(rows, key, other) {
  const found = rows.filter((row) => rows.some((one) => one[key] === row[key] && one[other] !== row[other]));
  return [...new Set(found.map((row) => row.bug))].sort();
}

/** Checks which of the 16 bugs share a group, and which the engines split. @param {Server} server */
export async function assertEngineGroups(server) {
  const found = {};
  for (const build of BUILDS) {
    const rows = await server.sql(`${REPORTS} AND service_version = '${build}'`);
    assert.equal(rows.length, 3 * 16);
    found[build] = { shared: ambiguous(rows, "name", "bug"), split: ambiguous(rows, "bug", "name") };
  }
  // Without the callers that only some engines list, the callers of a helper would share a group.
  const split = ["tail-call", "throw-after-await"];
  assert.deepEqual(found, {
    plain: { shared: [], split },
    minified: { shared: ["fetch-cart", "fetch-reviews"], split: ["destructure-null"] },
    mapped: { shared: [], split },
  });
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
