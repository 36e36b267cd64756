/** @file The time chart, with data that the test passes to it. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { drag, idle, param, settled, startBrowser, visit } from "./support/browser.mjs";
import { colorAt, hover, pointOf, ticks, tooltip, values } from "./support/charts.mjs";
import { logs } from "./support/data.mjs";
import { eventually, startServer } from "./support/server.mjs";

/** @import { Data } from "../../console/charts/time/chart.js" */
/** @typedef {Partial<Data> & Pick<Data, "series">} Given */

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));
await visit(page, server, "sql");

const START = Date.parse("2026-03-02T11:00:00Z");
const [RED, BLUE] = ["#ff0000", "#0000ff"];
const [first, second] = [0, 1].map((index) => page.locator("ws-chart").nth(index));
const entry = (/** @type {string} */ name) => page.getByRole("button", { name, exact: true });
const calls = () => page.evaluate("window.calls.splice(0)");

/** Values a minute apart, from 12:00 in Berlin. @param {Given} given @returns {Data} */
function complete(given) {
  const times = Array.from(given.series[0].values, (_, index) => START + index * 60_000);
  return { label: "Test", times, range: { from: START, to: START + 1 }, ...given };
}

/** @param {...Given} all */
async function mount(...all) {
  await page.mouse.move(0, 0);
  await page.evaluate(
    async ({ path, all }) => {
      /** @type {typeof import("../../console/charts/time/chart.js")} */
      const { TimeChart } = await import(path);
      /** @type {unknown[]} */
      const calls = [];
      const options = { height: 234, cursor: new Set(), onZoom: (/** @type {object} */ range) => calls.push(range) };
      const charts = all.map((data) => new TimeChart(options).setData({ ...data, onPick: (...at) => calls.push(at) }));
      document.querySelector("main")?.replaceChildren(...charts.flatMap((one) => [one.element, one.legend.element]));
      Object.assign(window, { charts, calls });
    },
    { path: "/console/charts/time/chart.js", all: all.map(complete) },
  );
  await idle(page);
}

/** @param {Given} given */
const setData = (given) => page.evaluate(`void charts[0].setData(${JSON.stringify(complete(given))})`);

/** @param {string[]} lines */
const shows = (lines) => eventually(async () => assert.deepEqual(await tooltip(first), lines));

test("a line ends at a gap, a single value is a dot, and the table has the same values", async () => {
  await mount({ series: [{ name: "a", color: RED, values: [4, 4, null, 4, Number.NaN, 4, 4, Infinity, 4] }] });
  const painted = [];
  for (const x of [0.5, 1.5, 2, 3, 3.5, 5.5, 7]) painted.push((await colorAt(first, x / 8, 1)) === RED);
  assert.deepEqual(painted, [true, false, false, true, false, true, false]);
  assert.deepEqual((await values(first)).map(([time, value]) => `${time.slice(-5, -3)} ${value}`).slice(1), [
    "00 4",
    "01 4",
    "03 4",
    "05 4",
    "06 4",
    "07 ∞",
    "08 4",
  ]);
  await hover(first, 2 / 8, 0.5);
  await shows(["2026-03-02 12:02:00", "No value"]);
});

test("stacks grow in both directions, bars stand side by side, and a click picks the bar", async () => {
  const series = [
    { name: "a", color: RED, values: [1, -1] },
    { name: "b", color: BLUE, values: [1, -1] },
  ];
  await mount({ series, kind: "stacked", step: 60_000 }, { series, kind: "bars", step: 60_000 });
  assert.deepEqual(await ticks(first), ["-2", "-1", "0", "1", "2"]);
  const column = (/** @type {number} */ x) => Promise.all([0.1, 0.4, 0.6, 0.9].map((y) => colorAt(first, x, y)));
  assert.deepEqual(await column(0.25), ["", "", RED, BLUE]);
  assert.deepEqual(await column(0.75), [BLUE, RED, "", ""]);
  assert.deepEqual([await colorAt(second, 0.22, 0.9), await colorAt(second, 0.28, 0.9)], [RED, BLUE]);
  await page.mouse.click(...(await pointOf(first, 0.75, 0.1)));
  await shows(["2026-03-02 12:01:00", "a -1", "b -1", "Total -2"]);
  assert.deepEqual(await calls(), [[START + 60_000, 1]]);
});

test("the axis fits the values if asked to, and the canvas follows the size and the density", async () => {
  const series = [{ name: "a", values: [1_000_001, 1_000_003] }];
  await mount({ series, fitsValues: true }, { series });
  assert.deepEqual(await ticks(first), ["1.000001M", "1.000002M", "1.000003M"]);
  assert.equal((await ticks(second))[0], "0");
  const devTools = await page.context().newCDPSession(page);
  await devTools.send("Emulation.setDeviceMetricsOverride", {
    width: 600,
    height: 800,
    deviceScaleFactor: 2,
    mobile: false,
  });
  await eventually(async () => assert.equal(await first.locator("canvas").first().getAttribute("width"), "1160"));
  await devTools.detach();
  await page.setViewportSize({ width: 1200, height: 800 });
});

test("charts share the cursor, which stays through new data, as do colours and hidden series", async () => {
  const [a, b, c] = ["a", "b", "c"].map((name, at) => ({ name, values: [at, at, at] }));
  await mount({ series: [a, b, c] }, { series: [{ name: "longer", values: [1, 2, 3, 4, 5] }] });
  const color = await entry("c").locator(".dot").getAttribute("style");
  await entry("b").click();
  await hover(first, 0.5, 0.5);
  await shows(["2026-03-02 12:01:00", "c 2", "a 0"]);
  const crosshair = await second.locator(".crosshair").boundingBox();
  assert(Math.abs(Number(crosshair?.x) - (await pointOf(second, 0.25, 0))[0]) < 1);
  assert.deepEqual(await tooltip(second), []);
  await setData({ series: [c, b, { ...a, values: [0, 7, 0] }] });
  await shows(["2026-03-02 12:01:00", "a 7", "c 2"]);
  assert.equal(await entry("c").locator(".dot").getAttribute("style"), color);
  await page.mouse.move(0, 0);
  await eventually(async () => assert.equal(await page.locator(".crosshair:visible, .tooltip:visible").count(), 0));
});

test("with 300 series the tooltip stays short, and the legend filters and isolates", async () => {
  await mount({
    series: Array.from({ length: 300 }, (_, at) => ({ name: `s${at + 1}`, values: Array(50).fill(at + 1) })),
  });
  await hover(first, 0, 0.5);
  const largest = Array.from({ length: 9 }, (_, at) => `s${300 - at} ${300 - at}`);
  await eventually(async () => assert.deepEqual((await tooltip(first)).slice(1, 10), largest));
  assert.match((await tooltip(first)).slice(10).join(), /^s(149|150|151) \1,and 290 more$/);
  assert.equal(await page.locator(".legend [aria-pressed]").count(), 12);
  await entry("288 more").click();
  await entry("s40").dblclick();
  assert.deepEqual((await values(first))[0], ["Time", "s40"]);
  assert.equal((await ticks(first)).at(-1), "40");
  await entry("Show all").click();
  await page.getByLabel("Filter series").fill("S10");
  await entry("s10").press("Enter");
  assert.equal((await values(first))[0].join(" "), "Time s100 s101 s102 s103 s104 s105 s106 s107 s108 s109");
  await entry("s101").click({ modifiers: ["Shift"] });
  assert.deepEqual((await values(first))[0], ["Time", "s101"]);
});

test("keys read the values aloud, pick one and zoom", async () => {
  await mount({
    series: [
      { name: "low", values: [1, 2, 3] },
      { name: "high", values: [10, null, 30] },
    ],
  });
  for (const [key, spoken] of [
    ["ArrowLeft", "30, high, 2026-03-02 12:02:00"],
    ["ArrowLeft", "no value, high, 2026-03-02 12:01:00"],
    ["Home", "10, high, 2026-03-02 12:00:00"],
    ["ArrowDown", "1, low, 2026-03-02 12:00:00"],
    ["ArrowRight", "2, low, 2026-03-02 12:01:00"],
  ]) {
    await first.press(key);
    await eventually(async () => assert.equal(await first.locator("[aria-live]").textContent(), spoken));
  }
  await first.press("Enter");
  await first.press("+");
  assert.deepEqual(await calls(), [[START + 60_000, 0], { from: START + 30_000, to: START + 90_000 }]);
});

test("times on the axis follow the clock of the zone across its change, and months", async () => {
  /** @param {string} from @param {string} to @returns {Given} */
  const during = (from, to) => ({
    series: [{ name: "", values: [] }],
    range: { from: Date.parse(from), to: Date.parse(to) },
  });
  await mount(during("2026-03-28T10:00Z", "2026-03-30T10:00Z"), during("2025-10-15", "2026-04-15"));
  const labels = async (chart = first) => (await chart.locator("svg > text").allTextContents()).join(" ");
  assert.equal(await labels(), "12:00 18:00 03-29 06:00 12:00 18:00 03-30 06:00 12:00");
  assert.equal(await labels(second), "2025-11 2025-12 2026-01 2026-02 2026-03 2026-04");
});

test("dragging sets the range of the page, and Back restores it", async () => {
  await server.send(logs("line", 1, { timestamp: "2026-03-02T11:30:00Z" }));
  const range = { from: "2026-03-02T11:00:00.000Z", to: "2026-03-02T12:00:00.000Z" };
  await visit(page, server, "explore", range);
  const box = await first.boundingBox();
  assert(box);
  const at = async (/** @type {number} */ x) => [((await pointOf(first, x, 0))[0] - box.x) / box.width, 0.5];
  await drag(first, await at(0.75), await at(0.25));
  const minutes = ["from", "to"].map((name) => Math.round((Date.parse(`${param(page, name)}`) - START) / 60_000));
  assert.deepEqual(minutes, [15, 45]);
  await page.goBack();
  await settled(page);
  assert.equal(param(page, "from"), range.from);
  assert.equal(await first.locator("svg > text").first().textContent(), "12:00");
});
