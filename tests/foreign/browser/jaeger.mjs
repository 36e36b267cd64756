// Uses Jaeger UI against a node, and prints the text of its pages. Usage: jaeger.mjs JAEGER_URL NODE_URL KEY
import { createServer, request } from "node:http";
import { errorsOf, withBrowser } from "./shared.mjs";

const [pages, node, key] = process.argv.slice(2);

// The proxy that docs/reference/tools.md describes.
const proxy = createServer((incoming, outgoing) => {
  const isApi = incoming.url.startsWith("/jaeger/api/");
  const headers = isApi ? { authorization: `Bearer ${key}` } : {};
  request((isApi ? node : pages) + incoming.url, { headers }, (response) => {
    response.pipe(outgoing.writeHead(response.statusCode, response.headers));
  }).end();
});
await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));

await withBrowser(async (browser) => {
  const page = await browser.newPage();
  page.setDefaultTimeout(60_000);
  // The pages load a font from another host. It is not requested.
  const isElsewhere = (url) => url.hostname !== "127.0.0.1";
  await browser.route(isElsewhere, (route) => route.fulfill({ headers: { "access-control-allow-origin": "*" }, body: "" }));
  const seen = { errors: errorsOf(page) };
  const choose = async (field, option) => {
    await page.locator(".Select-control").nth(field).click();
    await page.locator(".Select-menu-outer").getByText(option, { exact: true }).click();
  };
  await page.goto(`http://127.0.0.1:${proxy.address().port}/jaeger/search`);
  await choose(0, "shop");
  await choose(1, "POST /order");
  await page.getByPlaceholder("error=true").fill("paid=true");
  await page.getByRole("button", { name: "Find Traces" }).click();
  seen.search = await page.locator(".ResultItem").innerText();

  await page.locator(".ResultItemTitle--title").click();
  await page.locator(".span-name", { hasText: "charge" }).click();
  await page.locator(".AccordianLogs--header").click();
  seen.trace = await page.locator(".TraceTimelineViewer").innerText();

  await page.getByRole("link", { name: "System Architecture" }).click();
  const graph = page.locator(".DependencyGraph--graphWrapper");
  await graph.locator("circle").first().waitFor({ state: "attached" });
  seen.graph = { services: await graph.locator("circle").count(), arrows: await graph.locator("[marker-end]").count() };
  console.log(JSON.stringify(seen));
});
proxy.close();
proxy.closeAllConnections();
