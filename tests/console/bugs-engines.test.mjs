/** @file A bug is one group in Chromium, Firefox and WebKit. RECORD_BUGS=1 stores their reports for the gate. */
import assert from "node:assert/strict";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { assertEngineGroups, BUILDS, ENGINE_FOLDER } from "./support/bugs.mjs";
import { SENTRY } from "./support/bundles.mjs";
import { ENGINES } from "./support/engines.mjs";
import { SCRIPTS, startPages } from "./support/pages.mjs";
import { eventually, ROOT, temporaryFolder } from "./support/server.mjs";

const { buildSync } = createRequire(`${SENTRY}/`)("esbuild");
const { server, site, snippet, open } = await startPages();
const folder = temporaryFolder();
for (const build of BUILDS) {
  buildSync({
    absWorkingDir: join(ROOT, "tests/foreign/bugs/engines"),
    entryPoints: { [build]: "main.mjs" },
    outdir: "dist",
    bundle: true,
    minify: build !== "plain",
    format: "esm",
    sourcemap: build === "mapped" && "external",
    write: false,
  }).outputFiles.forEach((/** @type {{ path: string, text: string }} */ { path, text }) => {
    writeFileSync(join(folder, path.split("/").pop()), text);
  });
  SCRIPTS[`/${build}.js`] = readFileSync(join(folder, `${build}.js`));
}
await server.cli("sourcemaps", "upload", folder, "--release", "mapped");

const REPORTS = `SELECT service_version AS build, service_name AS engine, data.details.bug AS bug, error_type AS "errorType",
  error_message AS message, coalesce(data.raw_stack, error_stack) AS stack FROM events WHERE error_type IS NOT NULL
  AND data.details.bug IS NOT NULL ORDER BY 1, 3, 2`;

for (const engine of ENGINES) {
  test(engine, async (t) => {
    /** @param {string} url */
    const html = (url) =>
      `${snippet(`data-service="${engine}" data-release="${url.slice(1)}"`)}<script type="module" src="${url}.js"></script>`;
    const { page } = await open(t, html, `/${BUILDS[0]}`, { engine });
    for (const build of BUILDS) {
      await page.goto(`${site}/${build}`);
      const bugs = await page.evaluate("[...document.querySelectorAll('button')].map((button) => button.id)");
      for (const bug of bugs) await page.click(`#${bug}`);
      await eventually(async () => {
        await page.evaluate("watershed.flush()");
        const stored = (await server.sql(REPORTS)).filter((row) => row.engine === engine && row.build === build);
        assert.equal(stored.length, 16);
      });
    }
  });
}

test("the groups of all engines", async () => {
  if (process.env.RECORD_BUGS) {
    const lines = (await server.sql(REPORTS)).map((row) => JSON.stringify(row).replaceAll(site, "http://shop.test"));
    writeFileSync(join(ENGINE_FOLDER, "reports.jsonl"), `${lines.join("\n")}\n`);
    copyFileSync(join(folder, "mapped.js.map"), join(ENGINE_FOLDER, "mapped.js.map"));
  }
  await assertEngineGroups(server);
});
