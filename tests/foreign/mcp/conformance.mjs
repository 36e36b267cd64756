/** @file node conformance.mjs URL FOLDER: runs MCP's conformance suite, and fails if a check fails that is not listed here. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const [url, folder] = process.argv.slice(2);

/** The scenarios that must pass, by revision. */
const REQUIRED = {
  "2025-11-25": ["server-initialize", "ping", "tools-list", "dns-rebinding-protection"],
  "2026-07-28": ["server-stateless", "tools-list", "dns-rebinding-protection", "caching", "http-header-validation"],
};

/** Scenarios, or single checks of them, that cannot pass, by their reason. */
const NOT_APPLICABLE = {
  "calls a sample tool of the suite": [
    /^tools-call-/,
    /^json-schema-2020-12 /,
    /^elicitation-/,
    /^input-required-result-/,
    /^http-custom-header-server-validation /,
    /^server-stateless sep-2575-(server-rejects-undeclared-capability|missing-capability-http-400)$/,
    /^server-stateless sep-2575-(http-server-no-independent-requests-on-stream|server-no-log-without-loglevel)$/,
  ],
  "needs an optional capability that the node does not declare": [
    /^(resources|prompts|completion|logging)-/,
    /^caching sep-2549-(prompts|resources|resources-templates)-list-caching-hints$/,
  ],
};

// Another command of the suite imports `globSync`, which Node.js has only from version 22.
const script = (/** @type {string} */ code) => `data:text/javascript,${encodeURIComponent(code)}`;
const fs = script('export * from "node:fs"; export { default } from "node:fs"; export const globSync = undefined;');
const hook = script(`export const resolve = (name, context, next) => next(name === "fs" ? "${fs}" : name, context);`);
const register = script(`import { register } from "node:module"; register("${hook}");`);

const excused = Object.values(NOT_APPLICABLE).flat();
for (const [revision, required] of Object.entries(REQUIRED)) {
  const results = join(folder, revision);
  const suite = ["node_modules/.bin/conformance", "server", "--url", url, "--suite", "all", "--spec-version", revision];
  spawnSync(process.execPath, ["--import", register, ...suite, "-o", results], { stdio: ["ignore", "ignore", "inherit"] });
  const checks = readdirSync(results).flatMap((name) => {
    const scenario = name.replace(/^server-|-\d{4}-\d\d-\d\dT.*/g, "");
    const all = JSON.parse(readFileSync(join(results, name, "checks.json"), "utf8"));
    return all.map((/** @type {object} */ check) => ({ ...check, scenario }));
  });
  const isExcused = (/** @type {{ scenario: string, id: string }} */ { scenario, id }) =>
    excused.some((pattern) => pattern.test(`${scenario} ${id}`));
  const failed = checks.filter((check) => check.status === "FAILURE" && !isExcused(check));
  assert.deepEqual(failed, [], revision);
  for (const name of required) {
    const passed = checks.filter(({ scenario, status }) => scenario === name && status === "SUCCESS");
    assert(passed.length > 0, `${revision}: ${name} did not run`);
    console.error(`${revision} ${name}: ${passed.length} checks passed`);
  }
}
