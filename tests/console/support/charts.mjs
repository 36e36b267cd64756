/** @file Reads and points at time charts. */
import assert from "node:assert/strict";
import { settled } from "./browser.mjs";
import { eventually } from "./server.mjs";

/** @import { Locator } from "playwright-core" */

/** The labels of the value axis, from the bottom. @param {Locator} chart */
export const ticks = (chart) => chart.locator("g text").allTextContents();

/** The rows of the chart's table, with the header. @param {Locator} chart */
export async function values(chart) {
  await chart.getByRole("button", { name: "Table" }).click();
  const dialog = chart.page().getByRole("dialog");
  await dialog.waitFor();
  const rows = await dialog
    .locator("tr")
    .evaluateAll((all) => all.map((row) => [...row.children].map((cell) => cell.textContent ?? "")));
  await dialog.getByRole("button", { name: "Close" }).click();
  await dialog.waitFor({ state: "detached" });
  return rows;
}

/** The values of the last row by series. @param {Locator} chart */
export async function lastValues(chart) {
  const rows = await values(chart);
  return Object.fromEntries(rows[0].map((name, at) => [name, rows[rows.length - 1][at]]).slice(1));
}

/** A point of the page, from fractions of the area between the axes; y grows upwards. @param {Locator} chart @param {number} x @param {number} y */
export async function pointOf(chart, x, y) {
  const [box, line] = [await chart.boundingBox(), chart.locator("line")];
  assert(box);
  const [left, right, bottom] = await line
    .first()
    .evaluate((first) => ["x1", "x2", "y1"].map((name) => Number(first.getAttribute(name))));
  const top = Number(await line.last().getAttribute("y1"));
  return /** @type {const} */ ([box.x + left + x * (right - left), box.y + bottom + y * (top - bottom)]);
}

/** @param {Locator} chart @param {number} x @param {number} y */
export const hover = async (chart, x, y) => chart.page().mouse.move(...(await pointOf(chart, x, y)));

/** The lines of the tooltip. @param {Locator} chart */
export const tooltip = (chart) => chart.locator(".tooltip:visible > *").allTextContents();

/** The colour at a point of the canvas, or an empty text. @param {Locator} chart @param {number} x @param {number} y */
export async function colorAt(chart, x, y) {
  return chart
    .locator("canvas")
    .first()
    .evaluate(
      (/** @type {HTMLCanvasElement} */ canvas, [x, y]) => {
        const box = canvas.getBoundingClientRect();
        const [left, top] = [x - box.x, y - box.y].map((pixel) => Math.floor(pixel * devicePixelRatio));
        const pixel = [...(canvas.getContext("2d")?.getImageData(left, top, 1, 1).data ?? [])];
        return pixel.pop() ? `#${pixel.map((byte) => byte.toString(16).padStart(2, "0")).join("")}` : "";
      },
      await pointOf(chart, x, y),
    );
}

/** Picks the first bar of a series with the keyboard, in a chart without gaps. @param {Locator} chart @param {string} name @param {string} time the start of its text */
export async function pick(chart, name, time = "") {
  const [header, ...rows] = await values(chart);
  const index = rows.findIndex((row) => row[0].startsWith(time) && Number(row[header.indexOf(name)]) > 0);
  assert(index >= 0, `${name} has no bar`);
  for (const key of ["Home", ...Array(index).fill("ArrowRight")]) await chart.press(key);
  await eventually(async () => {
    await chart.press("ArrowDown");
    assert((await chart.locator("[aria-live]").textContent())?.includes(`, ${name}, `));
  });
  await chart.press("Enter");
  await settled(chart.page());
}
