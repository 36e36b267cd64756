/** @file The guide for a Linux machine, followed with real programs and compared with the kernel and a real log file. */
import assert from "node:assert/strict";
import { readFileSync, statfsSync } from "node:fs";
import { hostname } from "node:os";
import { after, test } from "node:test";
import { startDatabase } from "./support/database.mjs";
import { hostFigures } from "./support/hosts.mjs";
import { startMachine } from "./support/machine.mjs";
import { eventually, freeAddress, startServer, temporaryFolder } from "./support/server.mjs";

const HOST = hostname();
const CPU_WINDOW_MS = 300_000;
const TOLERANCE = 0.05;

const settings = { admin_key: crypto.randomUUID(), data_dir: temporaryFolder(), http_addr: await freeAddress() };
let server = await startServer(settings);
const key = /ws_\S+/.exec(await server.cli("keys", "create", "--tenant", "default", "--scope", "ingest"))?.[0];
const database = await startDatabase({ hasLogFile: true });

/** The counters of the kernel, and its shares of memory in use. */
function reading() {
  // user, nice, system, idle, iowait, irq, softirq, steal
  const ticks = readFileSync("/proc/stat", "utf8").split(/\s+/).slice(1, 9).map(Number);
  const all = ticks.reduce((sum, one) => sum + one);
  const info = readFileSync("/proc/meminfo", "utf8");
  const size = (/** @type {string} */ name) => Number(new RegExp(`${name}: +(\\d+)`).exec(info)?.[1]);
  return { at: Date.now(), all, busy: all - ticks[3] - ticks[4], memory: 1 - size("MemAvailable") / size("MemTotal") };
}
const readings = [reading()];
const timer = setInterval(() => readings.push(reading()), 20);
const machine = await startMachine({ http: server.http, key, logFile: database.logFile });
after(() => {
  clearInterval(timer);
  return Promise.all([machine.kill(), database.stop(), server.kill()]);
});

/** The times of the scrapes that have succeeded and arrived. @returns {Promise<number[]>} */
async function scrapes() {
  const { data } = await server.json("/prometheus/api/v1/query?query=up[10m]");
  /** @type {[number, string][]} */
  const samples = data.result[0]?.values ?? [];
  return samples.filter(([, value]) => value === "1").map(([seconds]) => Math.round(1000 * seconds));
}

/** @param {number} shown @param {number[]} expected the values around the time of a scrape @param {string} name */
function assertNear(shown, expected, name) {
  const [low, high] = [(1 - TOLERANCE) * Math.min(...expected), (1 + TOLERANCE) * Math.max(...expected)];
  assert(low <= shown && shown <= high, `${name}: ${shown} is not from ${low} to ${high}`);
}

/** Compares the dashboard with the kernel, at a scrape from now on. It keeps a core busy until then, so that CPU is no mere noise. */
async function compareNextScrape() {
  const since = Date.now();
  await eventually(async () => {
    for (const end = performance.now() + 15; performance.now() < end;);
    const times = await scrapes();
    assert(times.length > 1 && times.some((time) => time > since), "no scrape has arrived");
  });
  const all = await scrapes();
  const last = all[all.length - 1];
  const first = all.find((time) => time > last - CPU_WINDOW_MS) ?? last;
  // A scrape arrives in several requests.
  const stored = `SELECT count(*) AS n FROM events WHERE timestamp = '${new Date(last).toISOString()}' AND event_type = 'metric'`;
  const { data } = await server.json(`/prometheus/api/v1/query?query=scrape_samples_scraped&time=${last / 1000}`);
  await eventually(async () => assert((await server.sql(stored))[0].n >= Number(data.result[0]?.value[1] ?? 0)));

  const figures = await hostFigures(server, { from: new Date(first).toISOString(), to: new Date(last).toISOString() });
  /** A scrape reads the kernel shortly after its time. @param {number} time */
  const during = (time) => {
    const next = readings.findIndex(({ at }) => at > time);
    return readings.slice(next - 1, next + 5);
  };
  const shares = during(first).flatMap((a) => during(last).map((b) => (b.busy - a.busy) / (b.all - a.all)));
  for (const title of ["CPU", "Memory"]) assert.deepEqual(Object.keys(figures[title]), [HOST], title);
  assertNear(figures.CPU[HOST], shares, "CPU");
  assertNear(
    figures.Memory[HOST],
    during(last).map(({ memory }) => memory),
    "memory",
  );
  const disks = Object.entries(figures.Disk);
  assert.notDeepEqual(disks, []);
  for (const [row, shown] of disks) {
    const { blocks, bfree, bavail } = statfsSync(row.slice(HOST.length + 1));
    assertNear(shown, [(blocks - bfree) / (blocks - bfree + bavail)], row);
  }
}

test("CPU, memory and disk agree with the kernel, also after a restart of each sender", async () => {
  await compareNextScrape();
  for (const unit of ["prometheus-node-exporter", "prometheus"]) {
    await machine.restart(unit);
    await compareNextScrape();
  }
});

/** @param {string} service */
const linesOf = (service) =>
  server.sql(
    `SELECT log_message AS body, log_level AS level, host_name FROM events WHERE event_type = 'log' AND service_name = '${service}'`,
  );

test("each line of PostgreSQL's log arrives once, through restarts of syslog-ng and of the node", async () => {
  /** Equal lines, a statement of several lines, and an error. @param {string} name */
  async function work(name) {
    const repeated = `DO $$ BEGIN FOR n IN 1..150 LOOP RAISE LOG 'müde "${name}"'; END LOOP; END $$`;
    await database.psql(["-c", repeated]);
    await assert.rejects(database.psql(["-c", `SELECT *\nFROM ${name}`]), /does not exist/);
    await eventually(() => assert.match(readFileSync(database.logFile, "utf8"), new RegExp(`FROM ${name}\n`)));
  }
  const compare = () =>
    eventually(async () => {
      const written = readFileSync(database.logFile, "utf8").trimEnd().split("\n");
      assert.deepEqual((await linesOf("postgresql")).map(({ body }) => body).sort(), written.sort());
    });
  await work("first");
  await compare();
  await machine.stop("syslog-ng");
  await work("second");
  await machine.restart("syslog-ng");
  await compare();
  await server.stop();
  await work("third");
  await machine.journal("cron", "warning", "during the outage");
  server = await startServer(settings);
  await compare();

  const lines = await linesOf("postgresql");
  assert.deepEqual([...new Set(lines.map((line) => line.host_name))], [HOST]);
  const errors = lines.filter(({ body }) => body.includes("ERROR:"));
  assert.deepEqual(
    errors.map(({ level }) => level),
    ["error", "error", "error"],
  );
});

test("a line of the journal has its program, level and host, and outlasts an outage", async () => {
  await machine.journal("sshd", "err", 'a "quoted" \\ text');
  await eventually(async () => {
    const lines = [...(await linesOf("sshd")), ...(await linesOf("cron"))];
    assert.deepEqual(
      lines.map(({ body, level, host_name }) => [JSON.parse(body).message, level, host_name]),
      [
        ['a "quoted" \\ text', "error", HOST],
        ["during the outage", "warn", HOST],
      ],
    );
  });
});
