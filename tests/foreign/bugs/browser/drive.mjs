// Bundles the shop and the SDK apart into public/, and clicks each button in Chromium.
import { writeFileSync } from "node:fs";
import { buildSync } from "esbuild";
import { chromium } from "playwright-core";

const { HOSTNAME: _, ...env } = process.env;
const options = { bundle: true, minify: true, metafile: true };
const app = buildSync({ ...options, entryPoints: ["main.mjs"], outdir: "public/assets", entryNames: "app-[hash]", sourcemap: true });
const script = Object.keys(app.metafile.outputs).find((path) => path.endsWith(".js")).replace("public", "");
let sdk = `<script src="/snippet.js" data-service="shop" data-release="${env.BUILD}" data-off="pages resources vitals"></script>
  <script>report = (bug, error) => { watershed.captureError(error, { bug }); return watershed.flush() }</script>`;
if (env.SDK !== "script") {
  const alias = { "@sentry/node": "@sentry/browser" };
  buildSync({ ...options, entryPoints: [`${env.SDK}.mjs`], outfile: `public/vendor/${env.SDK}.js`, globalName: "sdk", alias });
  sdk = `<script src="/vendor/${env.SDK}.js"></script><script>report = sdk.reporter(env)</script>`;
}
writeFileSync("public/index.html", `<body><script>env = ${JSON.stringify(env)}</script>${sdk}<script src="${script}"></script>`);

const args = ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
const browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args });
const page = await browser.newPage();
page.on("pageerror", console.error);
await page.goto(env.OTEL_EXPORTER_OTLP_ENDPOINT);
for (const button of await page.$$("button")) {
  await button.click();
  await button.waitForElementState("hidden");
}
await browser.close();
