// Runs three libraries on a page of another origin than the node's: OpenTelemetry's web SDK,
// rrweb with `packFn`, and analytics.js with the settings that the node serves.
// Usage: senders.mjs ENDPOINT (run in the folder that holds node_modules)
import { createRequire } from "node:module";
import { errorsOf, packaged, serve, withBrowser } from "./shared.mjs";

const [endpoint] = process.argv.slice(2);
const application = `
  import { SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
  import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-http";
  import { pack } from "@rrweb/packer";
  import { AnalyticsBrowser } from "@segment/analytics-next";

  window.run = async (endpoint) => {
    const exporter = new OTLPTraceExporter({ url: endpoint + "/v1/traces", headers: { "x-app": "shop" } });
    const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });
    provider.getTracer("shop").startSpan("click", { attributes: { "url.full": location.href } }).end();
    await provider.shutdown();

    const events = [];
    const stop = rrweb.record({ packFn: pack, emit: (event) => events.push(event) });
    document.querySelector("p").textContent = "Grüße";
    await new Promise(requestAnimationFrame);
    stop();
    await fetch(endpoint + "/v1/replay", { method: "POST", body: JSON.stringify({ sessionId: "s", events }) });

    await AnalyticsBrowser.load({ writeKey: "key", cdnURL: endpoint }).track("Ordered");
    return events.filter((event) => typeof event === "string").length;
  };`;
const { buildSync } = createRequire(process.cwd() + "/")("esbuild");
const bundle = buildSync({ stdin: { contents: application, resolveDir: process.cwd() }, bundle: true, write: false });
// Confines the page to the node. Playwright's request routing would answer preflights itself.
const policy = { "content-security-policy": `connect-src ${endpoint}` };
const site = await serve({
  "/cart": ["text/html", '<!doctype html><meta charset="utf-8"><p>Cart</p><script src="/rrweb.js"></script><script src="/app.js"></script>', policy],
  "/rrweb.js": ["text/javascript", packaged("rrweb/dist/rrweb.umd.min.cjs")],
  "/app.js": ["text/javascript", bundle.outputFiles[0].text],
  "/favicon.ico": ["image/svg+xml", "<svg xmlns='http://www.w3.org/2000/svg'/>"],
});

const result = await withBrowser(async (context) => {
  const page = await context.newPage();
  const errors = errorsOf(page);
  await page.goto(site.url + "/cart");
  const packed = await page.evaluate(`run(${JSON.stringify(endpoint)})`);
  return { packed, errors };
});
site.close();
console.log(JSON.stringify(result));
process.exit(result.errors.length === 0 ? 0 : 1);
