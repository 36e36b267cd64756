/** @file The shop's support desk with Sentry's SDK for its errors, and Sentry's plugin for Vite for its maps. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { press, startBrowser, visit } from "./support/browser.mjs";
import { dsn, failedLine, groupsOf, SENTRY, sentryVariables } from "./support/bundles.mjs";
import { eventually, startServer } from "./support/server.mjs";
import { startDesk } from "./support/shop.mjs";

const server = await startServer();
const desk = await startDesk(server, sentryVariables(server, "open"), (folder) => {
  function replace(name, old, text) {
    const content = readFileSync(join(folder, name), "utf8");
    assert(content.includes(old), `${name} has ${old}`);
    writeFileSync(join(folder, name), content.replace(old, text));
  }
  replace("page/index.html", "data-console", 'data-off="errors"');
  replace("page/main.jsx", "watershed.captureError(error)", "Sentry.captureException(error)");
  replace("page/main.jsx", "  const ticket = useTicket();", "  const ticket = useTicket();\n  useEffect(load, []);");
  replace(
    "page/main.jsx",
    'import { useEffect } from "react";',
    `import { useEffect } from "react";
    import * as Sentry from "${SENTRY}/@sentry/browser/build/npm/esm/prod/index.js";
    Sentry.init({
      dsn: "${dsn(server, "desk_errors")}",
      tracesSampleRate: 1,
      propagateTraceparent: true,
      integrations: [Sentry.browserTracingIntegration()],
      beforeSend: (event) => ({ ...event, tags: { ...event.tags, "session.id": window.watershed?.sessionId } }),
    });
    const { identify } = watershed;
    watershed.identify = (id) => (Sentry.setUser({ id }), identify(id));
    const load = () => void fetch("/tickets/draft");`,
  );
  const plugin = `(await import("node:module")).createRequire("${SENTRY}/")("@sentry/vite-plugin")`;
  replace("vite.config.js", "export default", `const { sentryVitePlugin } = ${plugin};\nexport default`);
  const options = "{ telemetry: false, release: { name: mode }, errorHandler(error) { throw error; } }";
  replace("vite.config.js", "plugins: [rrweb]", `plugins: [rrweb, sentryVitePlugin(${options})]`);
  replace("vite.config.js", "emptyOutDir", 'sourcemap: "hidden", emptyOutDir');
});
await desk.drive();
const { page, close } = await startBrowser();
after(() => desk.stop().then(() => server.kill().then(close)));

test("each bug is one group in both releases, with its line, person, replay and backend trace", async () => {
  const { all, lines } = await groupsOf(server, "service:desk_errors");
  const found = all.map(
    ({ count, releases, occurrences }) =>
      `${count} ${releases.toSorted()} ${[...new Set(occurrences.map(failedLine))]}`,
  );
  const expected = [
    /^2 1.0.0,1.1.0 .*history.length/,
    /^2 1.0.0,1.1.0 .*ticket.owner.name/,
    /^6 1.0.0,1.1.0 .*ticket.report.rows/,
  ];
  assert.equal(found.length, 3, `${lines}`);
  for (const pattern of expected)
    assert(
      found.some((line) => pattern.test(line)),
      `${pattern} in ${found}`,
    );

  const group = all.find(({ count }) => count === 6);
  assert.deepEqual(
    group.person_ids.toSorted(),
    [1, 2, 3, 4, 5, 6].map((n) => `agent${n}`),
  );
  const [{ trace_id }] = group.occurrences;
  await eventually(async () =>
    assert.equal(
      (
        await server.sql(
          `SELECT 1 FROM events WHERE trace_id = '${trace_id}' AND service_name = 'desk-api' AND is_request`,
        )
      ).length,
      1,
    ),
  );
  await visit(page, server, "errors", { id: group.fingerprint });
  assert.match(await page.locator(".excerpt[open] .raising").innerText(), /ticket.report.rows/);
  await press(page, "Open trace");
  assert.match(await page.locator("main").innerText(), /desk_errors.*desk-api/s);
  await page.goBack();
  await press(page, "Watch replay");
  await page.frameLocator("iframe").getByText("Tea order").first().waitFor({ state: "attached" });
});

test("the page is a service, and the script leaves out the SDK's requests", async () => {
  const { groups } = await server.json("/v1/services");
  assert(groups.find((one) => one.name === "desk_errors").requests > 0);
  const fetched = await server.sql("SELECT DISTINCT http_path FROM events WHERE event_name = 'fetch.request'");
  assert(fetched.length > 0);
  assert.doesNotMatch(JSON.stringify(fetched), /envelope/);
});
