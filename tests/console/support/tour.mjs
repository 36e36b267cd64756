/** @file A walk through every view over the data of `watershed demo --shop`. */
import { click, drag, press, rows, visit } from "./browser.mjs";

export const DEMO_STEPS = ["Product Viewed", "Product Added", "Checkout Started", "Order Completed"];

/** @param {import("playwright-core").Page} page @param {import("./server.mjs").Server} server @param {(name: string) => Promise<void>} stop */
export async function tour(page, server, stop) {
  await visit(page, server, "start");
  await page.getByText("Listening.").waitFor();
  await stop("start");
  await press(page, "Overview");
  await stop("overview");
  await visit(page, server, "explore", { show: "activity", live: "1" });
  await stop("explore");
  await press(page, "Errors");
  await stop("errors");
  await press(page, "Logs");
  await stop("logs");
  await press(page, "Patterns");
  await stop("patterns");
  await press(page, "Web vitals");
  await stop("vitals");
  await press(page, "People");
  await stop("people");
  await visit(page, server, "analytics", { step: DEMO_STEPS, by: "properties.plan" });
  await stop("funnel");
  await press(page, "Why did they drop out before Order Completed?");
  await stop("dropoff");
  await click(page.locator(".people tr", { hasText: "errors" }).locator(".person"));
  await stop("person");
  await page.goBack();
  await click(page.locator(".people a", { hasText: "errors" }));
  await click(rows(page));
  await page.keyboard.press("End");
  await page.keyboard.press("Enter");
  await stop("session");
  await press(page, "Open trace");
  await click(rows(page).filter({ hasText: "orders.update" }));
  await press(page, "Critical path");
  await stop("trace");
  await press(page, "Close");
  await press(page, "Critical path");
  await press(page, "Flame graph");
  await stop("flame");
  await press(page, "Outliers");
  await drag(page.locator("ws-chart"), [0.52, 0.04], [0.85, 0.2]);
  await stop("compare");
  await press(page, "Services");
  await stop("services");
  await visit(page, server, "analytics", { tab: "cohorts" });
  await stop("cohorts");
  await visit(page, server, "analytics", { tab: "counts", by: "properties.plan" });
  await stop("counts");
  await visit(page, server, "analytics", { tab: "sessions", by: "device_type" });
  await stop("sessions");
  await visit(page, server, "analytics", { tab: "paths" });
  await stop("paths");
  await press(page, "SQL");
  await press(page, "Latency by service");
  await press(page, "Chart");
  await stop("sql");
  await press(page, "Cluster");
  await stop("cluster");
}
