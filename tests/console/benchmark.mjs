/** @file Measures the console and prints JSON: `node tests/console/benchmark.mjs [--events N] [--spans N] [--seconds N]`. */
import assert from "node:assert/strict";
import { availableParallelism } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { listLength, startBrowser, visit } from "./support/browser.mjs";
import { LARGE_TRACE, largeTrace, logs } from "./support/data.mjs";
import { eventually, startServer } from "./support/server.mjs";
import { startStopwatch } from "./support/stopwatch.mjs";

const { values: options } = parseArgs({
  options: {
    events: { type: "string", default: "10000000" },
    spans: { type: "string", default: "100000" },
    seconds: { type: "string", default: "20" },
    runs: { type: "string", default: "9" },
  },
});
const server = await startServer({ flush_interval: "60s" });
const { page, close } = await startBrowser();
const stopwatch = await startStopwatch();

/** @param {number[]} values @param {number} part */
const percentile = (values, part) => Math.round(values.toSorted((a, b) => a - b)[Math.ceil(part * values.length) - 1]);

/** From the start of the navigation until the data is on the screen, with an empty cache. @param {string} path */
async function load(path) {
  const loads = [];
  for (let run = 0; run < Number(options.runs); run++) {
    // The browser is still busy with its own start, or with the previous run.
    await pause(1000);
    loads.push(await stopwatch.load(`${server.http}/console/${path}`));
  }
  const times = loads.map(({ ms }) => ms);
  return { median_ms: percentile(times, 0.5), max_ms: percentile(times, 1), bytes: loads[0].bytes };
}

async function firstPage() {
  await server.send(logs("first", 200));
  return load("");
}

/** From before the request that sends an event until the end of the frame that adds it to the list. */
async function eventToScreen() {
  await visit(page, server, "explore", { live: "1", q: "service_name:live" });
  const latencies = await page.locator("ws-list").evaluateHandle((/** @type {any} */ list) => {
    /** @type {number[]} */
    const measured = [];
    const show = list.show.bind(list);
    list.show = (/** @type {{ text: string }[]} */ items) => {
      const added = items.slice(0, list.items.length > 0 ? items.indexOf(list.items[0]) : undefined);
      show(items);
      setTimeout(() => measured.push(...added.map((event) => Date.now() - Number(event.text))));
    };
    return measured;
  });
  const start = Date.now();
  const requests = [];
  for (let tick = 0; tick < Number(options.seconds) * 50; tick++) {
    await pause(Math.max(0, start + tick * 20 - Date.now()));
    requests.push(server.send(logs(`live-${tick}`, 20, { service_name: "live", log_message: `${Date.now()}` })));
  }
  await Promise.all(requests);
  await eventually(async () => assert.equal(await latencies.evaluate((all) => all.length), requests.length * 20));
  const all = await latencies.jsonValue();
  // The live tail would go on counting during the other measurements.
  await page.goto("about:blank");
  return { events_per_second: 1000, events: all.length, p50_ms: percentile(all, 0.5), p99_ms: percentile(all, 0.99) };
}

async function trace() {
  await server.send(largeTrace(Number(options.spans)));
  const times = await load(`trace?id=${LARGE_TRACE}`);
  await visit(page, server, "trace", { id: LARGE_TRACE });
  const framesPerSecond = await page.locator("ws-list").evaluate(async (list) => {
    const frames = 240;
    const start = await new Promise(requestAnimationFrame);
    for (let frame = 0; frame < frames; frame++) {
      list.scrollTop += 120;
      await new Promise(requestAnimationFrame);
    }
    return Math.round((frames * 1000) / (performance.now() - start));
  });
  return { spans: await listLength(page), ...times, scroll_frames_per_second: framesPerSecond };
}

/** 500 series of 500 noisy points, each time until the end of the next frame. @param {"lines" | "stacked"} kind */
async function chart(kind) {
  await visit(page, server, "sql");
  const { draws, hovers } = await page.evaluate(
    async ({ path, kind }) => {
      /** @type {typeof import("../../console/charts/time/chart.js")} */
      const { TimeChart } = await import(path);
      const times = Array.from({ length: 500 }, (_, at) => at * 10_000);
      const series = times.map((time, at) => ({ name: `${time}`, values: times.map(() => at / 100 + Math.random()) }));
      const chart = new TimeChart({ height: 360 });
      document.querySelector("main")?.replaceChildren(chart.element, chart.legend.element);
      /** @param {number} runs @param {(run: number) => void} action */
      async function measure(runs, action) {
        const measured = [];
        for (let run = 0; run < runs; run++) {
          const start = performance.now();
          action(run);
          await new Promise((done) => requestAnimationFrame(() => setTimeout(done)));
          measured.push(performance.now() - start);
        }
        return measured;
      }
      const data = { label: "Benchmark", times, series, kind, step: 10_000, range: { from: 0, to: 1 } };
      const point = (/** @type {number} */ run) =>
        new PointerEvent("pointermove", { clientX: 300 + 4 * run, clientY: 150 });
      return {
        draws: await measure(9, () => chart.setData(data)),
        hovers: await measure(200, (run) => chart.element.dispatchEvent(point(run))),
      };
    },
    { path: "/console/charts/time/chart.js", kind },
  );
  return {
    draw_ms: percentile(draws, 0.5),
    hover_p50_ms: percentile(hovers, 0.5),
    hover_p95_ms: percentile(hovers, 0.95),
  };
}

/** The whole Explore view: facets, histogram and the newest events. */
async function search() {
  const stored = async () =>
    (await server.sql("SELECT count(*) AS n FROM events WHERE timestamp > now() - INTERVAL '15 minutes'"))[0].n;
  const wanted = Number(options.events);
  const deadline = Date.now() + 600_000;
  while ((await stored()) < wanted && Date.now() < deadline)
    await server.cli("bench", "ingest", "--pid", `${server.pid}`, "--seconds", wanted > 1e6 ? "5" : "1");
  // Archiving in the background would take the CPU from the search.
  while ((await server.json("/v1/status")).archive_backlog_bytes > 32 << 20 && Date.now() < deadline) await pause(1000);
  return {
    all: await load("explore?last=15m"),
    by_field: await load("explore?last=15m&q=outcome:error"),
    by_text: await load("explore?last=15m&q=checkout"),
    events: await stored(),
  };
}

const result = {
  cores: availableParallelism(),
  first_page: await firstPage(),
  event_to_screen: await eventToScreen(),
  trace: await trace(),
  chart: { lines: await chart("lines"), stacked: await chart("stacked") },
  search: await search(),
};
console.log(JSON.stringify(result, null, 2));
await Promise.all([close(), stopwatch.close()]);
await server.kill();
