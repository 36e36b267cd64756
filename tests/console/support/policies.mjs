/** @file The command line and the events of the tests of policies. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { BINARY, temporaryFolder } from "./server.mjs";

/** @import { Server } from "./server.mjs" */

export const DAY = 86_400_000;
const ON_TERMINAL = "import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))";

/** With an answer, the program runs on a terminal. @param {string[]} words @param {{ key?: string, answer?: string }} options */
export async function run(words, { key = "", answer } = {}) {
  const [program, ...rest] = answer ? ["python3", "-c", ON_TERMINAL, BINARY, ...words] : [BINARY, ...words];
  const child = spawn(program, rest, { env: { PATH: process.env.PATH, WATERSHED_KEY: key } });
  if (answer) child.stdin.write(`${answer}\n`);
  else child.stdin.end();
  const [stdout, stderr, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "exit")]);
  child.stdin.destroy();
  return { code, stdout, stderr };
}

/** @param {string | object} content */
export function file(content) {
  const path = join(temporaryFolder(), "policy.yaml");
  writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content));
  return path;
}

/** @param {string} id @param {number} days @param {object} [more] */
export const event = (id, days, more) => ({
  id,
  event_type: "log",
  event_name: "event",
  timestamp: new Date(Date.now() - 60_000 - days * DAY).toISOString(),
  ...more,
});

/** The calls of one key for one tenant. @param {Server} server @param {string} tenant @param {string} key */
export function clientOf(server, tenant, key) {
  const headers = { "x-scope-orgid": tenant, authorization: `Bearer ${key}` };
  /** @param {string} path @param {unknown} [body] */
  const json = (path, body) => server.json(`/v1/${path}`, body, headers);
  /** @param {string[]} words @param {string} [answer] */
  const policies = (words, answer) =>
    run(["policies", ...words, "--tenant", tenant, "--endpoint", server.grpc], { key, answer });
  return {
    json,
    policies,
    /** @param {string} path @param {unknown} [body] */
    status: async (path, body) => (await server.request(`/v1/${path}`, body, headers)).status,
    /** @param {string | object} content @param {...string} flags */
    apply: (content, ...flags) => policies(["apply", file(content), ...flags]),
    /** @param {object[]} events */
    send: (events) => json("native", events),
    /** @param {string} sql @returns {Promise<Record<string, any>[]>} */
    sql: (sql) => json("sql", { sql }),
    count: async () => (await json("sql", { sql: "SELECT count(*) AS n FROM events" }))[0].n,
  };
}

/** The operator's client and that of the tenant's admin. @param {Server} server @param {string} tenant @param {string} adminKey */
export async function adminsOf(server, tenant, adminKey) {
  const key = (await server.cli("keys", "create", "--tenant", tenant, "--scope", "admin")).trim();
  return { operator: clientOf(server, tenant, adminKey), admin: clientOf(server, tenant, key), key };
}

/** A generator of whole numbers below a limit. @param {number} fixed */
export function seeded(fixed) {
  let state = fixed + Number(process.env.TEST_SEED ?? 0);
  return (/** @type {number} */ limit) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * limit);
  };
}
