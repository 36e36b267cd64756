/** @file Starts `watershed serve` on free ports. TEST_BINARY names the binary; CONSOLE_DIR serves the console from disk. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

/** @typedef {Awaited<ReturnType<typeof startServer>>} Server */

export const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
export const TARGET = resolve(process.env.CARGO_TARGET_DIR ?? join(ROOT, "target"));
export const DEADLINE_MS = Number(process.env.CONSOLE_DEADLINE_MS ?? 90_000);
export const BINARY = resolve(process.env.TEST_BINARY ?? join(TARGET, "debug/watershed"));

const scratch = mkdtempSync(join(tmpdir(), "watershed-console-"));
/** @type {import("node:child_process").ChildProcess[]} */
const children = [];
export function killServers() {
  for (const child of children) child.kill("SIGKILL");
}
process.on("exit", () => {
  killServers();
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

export const temporaryFolder = () => mkdtempSync(join(scratch, "data-"));

/** Repeats assertions until they hold. @param {() => unknown} check */
export async function eventually(check, deadlineMs = DEADLINE_MS) {
  const start = Date.now();
  for (;;) {
    try {
      return await check();
    } catch (error) {
      const waited = Date.now() - start;
      if (waited > deadlineMs) throw error;
      // A check takes the processor from the work that it waits for.
      await pause(Math.min(Math.max(100, waited / 5), 500));
    }
  }
}

/** The addresses come from the output of the process itself. `binary` is another program. @param {Record<string, string | number>} settings @param {Record<string, string>} env */
export async function startServer({ binary = BINARY, ...settings } = {}, env = {}) {
  const all = {
    data_dir: temporaryFolder(),
    grpc_addr: "127.0.0.1:0",
    http_addr: "127.0.0.1:0",
    flush_interval: "1h",
    query_deadline: "90s",
    ...(process.env.CONSOLE_DIR && { console_dir: process.env.CONSOLE_DIR }),
    ...settings,
  };
  const flags = Object.entries(all).flatMap(([key, value]) =>
    key === "config" ? ["--config", `${value}`] : ["--set", `${key}=${value}`],
  );
  const child = spawn(`${binary}`, ["serve", ...flags], { env, stdio: ["ignore", "ignore", "pipe"] });
  children.push(child);
  const exited = once(child, "exit");
  let output = "";
  for await (const line of createInterface(child.stderr)) {
    output += `${line}\n`;
    if (line.includes("OTLP/HTTP")) break;
  }
  child.stderr.on("data", (text) => {
    output += text;
  });
  child.stderr.resume();
  const http = /(http:\S+)\/console\//.exec(output)?.[1];
  const grpc = /OTLP_ENDPOINT=(\S+)/.exec(output)?.[1];
  assert(http && grpc, `the server did not start:\n${output}`);
  const key = `${settings.admin_key ?? ""}`;

  /** @param {string} path @param {unknown} [body] @param {Record<string, string>} [headers] */
  const request = (path, body, headers) =>
    fetch(http + path, {
      method: body ? "POST" : "GET",
      body: JSON.stringify(body),
      headers: {
        "content-type": "application/json",
        connection: "close",
        ...(key && { authorization: `Bearer ${key}` }),
        ...headers,
      },
    });

  /** @param {string} path @param {unknown} [body] @param {Record<string, string>} [headers] */
  async function json(path, body, headers) {
    const response = await request(path, body, headers);
    const result = await response.json();
    assert(response.ok && !result.rejected, `${path}: ${JSON.stringify(result)}`);
    return result;
  }

  /** @param {NodeJS.Signals} signal */
  async function end(signal) {
    child.kill(signal);
    await exited;
  }

  return {
    http,
    request,
    json,
    grpc,
    pid: child.pid,
    log: () => output,
    /** @param {string} sql @returns {Promise<Record<string, any>[]>} */
    sql: (sql) => json("/v1/sql", { sql }),
    /** @param {object[]} events */
    async send(events) {
      for (let first = 0; first < events.length; first += 2000)
        await json("/v1/native", events.slice(first, first + 2000));
    },
    /** @param {...string} words */
    cli: async (...words) =>
      (await promisify(execFile)(`${binary}`, [...words, "--endpoint", grpc], { env: { WATERSHED_KEY: key } })).stdout,
    kill: () => end("SIGKILL"),
    stop: () => end("SIGTERM"),
  };
}

/** Listens on a free port and returns `host:port`. @param {import("node:net").Server} server */
export async function listen(server) {
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
}

/**
 * A `host:port` for a server that needs a fixed address. No other test gets it while this process lives, and no
 * outgoing connection does: the range and the reservation on 127.0.0.2 are those of `tests/src/ports.rs`.
 */
export async function freeAddress() {
  const [first, count] = [10_000, 22_000];
  const bind = async (/** @type {number} */ port, /** @type {string} */ host) => {
    const server = createServer().listen(port, host).unref();
    return once(server, "listening").then(
      () => server,
      () => undefined,
    );
  };
  for (let tried = 0; tried < count; tried++) {
    const port = first + ((process.pid + tried) % count);
    const probe = (await bind(port, "127.0.0.2")) && (await bind(port, "127.0.0.1"));
    if (!probe) continue;
    await once(probe.close(), "close");
    return `127.0.0.1:${port}`;
  }
  throw new Error("no port is free");
}

/** Starts three nodes and waits until each has a replica of every shard. @param {Record<string, string | number>} settings */
export async function startCluster(settings = {}) {
  const folder = temporaryFolder();
  const shared = { cluster_secret_file: join(folder, "secret"), lake_dir: join(folder, "lake"), ...settings };
  writeFileSync(shared.cluster_secret_file, crypto.randomUUID(), { mode: 0o600 });
  const addresses = [await freeAddress(), await freeAddress(), await freeAddress()];
  const nodes = await Promise.all(
    addresses.map(async (address, index) => {
      const own = { cluster_addr: address, advertise_addr: address, zone: `zone-${"abc"[index]}` };
      const start = (/** @type {Record<string, string | number>} */ all) =>
        startServer(all).then((node) => ({ ...node, startAgain: (changes = {}) => start({ ...all, ...changes }) }));
      return start({ ...shared, ...own, data_dir: temporaryFolder(), join: addresses.join() });
    }),
  );
  await eventually(async () => {
    const { replicas, next_step } = await nodes[0].json("/v1/cluster");
    assert(!next_step && replicas.every((/** @type {{ voters: number[] }} */ replica) => replica.voters.length === 3));
  });
  return nodes;
}
