/** @file Every view in both themes and at two widths, checked with axe. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { idle, packaged, startBrowser } from "./support/browser.mjs";
import { startServer } from "./support/server.mjs";
import { tour } from "./support/tour.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

test("no view has serious axe findings, overflows its width or loads from another host", async () => {
  await server.cli("demo", "--shop", "--visitors", "30");
  /** @type {string[]} */
  const findings = [];
  page.on("request", (request) => request.url().startsWith(server.http) || findings.push(request.url()));
  await tour(page, server, async (name) => {
    if (!(await page.evaluate("'axe' in window"))) await page.evaluate(packaged("axe-core/axe.min.js"));
    for (const width of [400, 1280]) {
      await page.emulateMedia({ colorScheme: width === 400 ? "dark" : "light" });
      await page.setViewportSize({ width, height: 800 });
      await idle(page);
      /** @type {import("../../console/lib/api.js").Row[]} */
      const violations = await page.evaluate(
        "axe.run({ iframes: false, preload: false, resultTypes: ['violations'] }).then((result) => result.violations)",
      );
      for (const { id, impact, nodes } of violations) {
        if (impact === "serious" || impact === "critical")
          findings.push(`${name} at ${width}: ${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
      }
      if (await page.locator("main").evaluate((main) => main.scrollWidth > main.clientWidth))
        findings.push(`${name} is wider than ${width}`);
    }
  });
  assert.deepEqual(findings, []);
});
