/**
 * @file Incidents of real programs, judged by their own logs: with the first rules alone, each is reported, and
 * nothing else is. Visitors in three engines are joined to their requests. With RECORD_DRILLS set, it stores the requests for `drills-replay.test.mjs`.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { hostname } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { brotliCompressSync, constants, gunzipSync } from "node:zlib";
import { startBrowser, visit } from "./support/browser.mjs";
import { firstRules, judge, moved, nameOf, RECORDING, timesOf, WINDOW_MS } from "./support/drills.mjs";
import { ENGINES, newBrowser, stopEngines } from "./support/engines.mjs";
import { settingsFile, startWebhookAndMail } from "./support/receivers.mjs";
import { eventually, freeAddress, listen, ROOT, startServer, TARGET, temporaryFolder } from "./support/server.mjs";
import { startSite } from "./support/site.mjs";

const [PROXY, CMS, ERROR, SILENT] = [
  "ServiceFailing traefik",
  "ServiceFailing cms",
  "NewError cms",
  "ServiceSilent cms",
];
const receiver = await startWebhookAndMail();
const options = {
  data_dir: temporaryFolder(),
  flush_interval: "20s",
  http_addr: await freeAddress(),
  config: settingsFile(`[alerts.destinations]\nteam = { webhook = "${receiver.webhook}", default = true }`),
};
let server = await startServer(options);

const requests = [];
/** While it is a list, spans wait there. */
let held;
async function deliver(path, body) {
  const headers = { "content-type": "application/x-protobuf", connection: "close" };
  const response = await fetch(server.http + path, { method: "POST", headers, body });
  await response.arrayBuffer();
  if (response.ok) requests.push({ path, body });
  return response.status;
}
const relay = createServer(async (request, response) => {
  const sent = await buffer(request);
  const body = request.headers["content-encoding"] === "gzip" ? gunzipSync(sent) : sent;
  const isHeld = request.url === "/v1/traces" && held?.push(body);
  const status = isHeld ? 200 : await deliver(request.url, body).catch(() => 503);
  response.writeHead(status, { "content-type": "application/x-protobuf" }).end();
});
const site = await startSite(`http://${await listen(relay)}`, server.http);
let application = site.first;
const { page, close } = await startBrowser();

/** The paths that are requested twice a second. */
let paths = ["/"];
let underWay;
const traffic = setInterval(() => {
  underWay = Promise.allSettled([underWay, ...paths.map(site.get)]);
}, 500);
after(async () => {
  clearInterval(traffic);
  await Promise.all([application.stop(), site.stop(), receiver.stop(), server.kill(), close(), stopEngines()]);
  relay.closeAllConnections();
});

/** The alerts by the webhook's messages. */
function notified() {
  const all = new Map();
  for (const alert of receiver.received("hook").flatMap(({ body }) => body.alerts)) {
    const ended = alert.status === "resolved" ? Date.parse(alert.endsAt) : undefined;
    all.set(alert.fingerprint + alert.startsAt, {
      ...alert,
      name: nameOf(alert),
      fired: Date.parse(alert.startsAt),
      ended,
    });
  }
  return [...all.values()];
}
const firing = () => notified().filter(({ ended }) => !ended);

/** Waits until these alerts have been sent, and then finds them on Overview. */
async function reported(names, isAsExpected = () => true) {
  const missing = () => names.filter((name) => !firing().some((one) => one.name === name && isAsExpected(one)));
  await eventually(() => assert.deepEqual(missing(), []));
  await visit(page, server, "overview");
  const shown = await page.locator(".overview .firing").innerText();
  for (const word of names.flatMap((name) => name.split(" ").slice(0, name.startsWith("NewError") ? 1 : 2)))
    assert(shown.includes(word), `${word} in ${shown}`);
}
const hasNoData = ({ annotations }) => annotations.no_data;

/** Lets the rules see a whole window. */
async function watched() {
  const end = Date.now() + WINDOW_MS + 5000;
  await pause(WINDOW_MS);
  await eventually(async () => {
    const [{ rules }] = (await server.json("/v1/rules")).groups;
    assert(
      rules.every((rule) => rule.evaluated_at_ms > end && rule.health === "ok" && !rule.warnings.length),
      JSON.stringify(rules),
    );
  });
}

const drills = [];
/** The incident lasts from the first to the last response with 5xx, unless `cause` returns other times. */
function drill(name, expected, cause) {
  test(name, async () => {
    const from = Date.now();
    const own = await cause();
    if (expected.length === 0) await watched();
    await eventually(() => assert.deepEqual(firing(), []));
    const failures = site.responses().filter(({ at, status }) => at > from && status >= 500);
    assert.equal(failures.length > 0, expected.includes(PROXY));
    drills.push({
      name,
      expected,
      from,
      to: Date.now(),
      began: failures[0]?.at,
      recovered: failures.at(-1)?.at,
      ...own,
    });
    judge(drills.at(-1), notified());
  });
}

/** Without this table, each page fails. */
const renameTable = (from, to) => site.database.psql(["-c", `ALTER TABLE ${from} RENAME TO ${to}`]);

await site.get("/");
await fetch(`${server.http}/v1/rules`, { method: "POST", body: firstRules() });

drill("a scanner wakes no one", [], async () => {
  paths = ["/", "/wp-admin/1/"];
  await watched();
  paths = ["/"];
  await visit(page, server, "overview");
  assert.match(await page.locator(".overview .health").innerText(), /No service is failing or silent/);
  await eventually(async () => {
    await visit(page, server, "services", { id: "cms" });
    const scanned = application.lines.filter((line) => /wp-admin.* 404 /.test(line)).length;
    assert.match(
      await page.locator(".statuses").innerText(),
      new RegExp(`404\\s+Mistake of the client\\s+${scanned}\\s`),
    );
  });
});

drill("a quiet period wakes no one", [], async () => {
  paths = [];
  await watched();
  paths = ["/"];
});

drill("a deployment with a new pod wakes no one", [], async () => {
  const old = application;
  application = await site.deploy();
  await eventually(() => assert(application.lines.filter((line) => line.includes('" 200 ')).length > 4));
  await old.stop("SIGTERM");
});

drill("an import wakes no one", [], async () => {
  const file = join(temporaryFolder(), "history.csv");
  writeFileSync(file, `at,name\n${new Date(Date.now() - 3_600_000).toISOString()},cdc.GAP\n`);
  await server.cli("import", file, "--time", "at", "--event", "cdc.GAP");
  assert.deepEqual(await server.sql("SELECT count(*) AS n FROM events WHERE event_name = 'cdc.GAP'"), [{ n: 1 }]);
});

drill("the application dies", [PROXY, SILENT], async () => {
  await application.stop();
  await reported([PROXY, SILENT]);
  assert.match(await page.locator(".overview .health").innerText(), /traefik.*Failing since/s);
  const [{ annotations }] = firing().filter(({ name }) => name === PROXY);
  assert.match(annotations.summary, /^[\d.]+% of the requests and jobs of traefik in production failed$/);
  assert.match(annotations.samples, /GET \/, status 502/);
  await visit(page, server, "errors", { q: "service_name:traefik" });
  assert.match(await page.locator(".errors").innerText(), /failed requests without an exception.*502/s);
  const recovered = Date.now();
  application = await site.deploy();
  return { recovered };
});

drill("it fails and then dies", [PROXY, CMS, ERROR, SILENT], async () => {
  await renameTable("wagtailcore_site", "away");
  await reported([PROXY, CMS, ERROR]);
  await application.stop();
  await reported([CMS, ERROR], hasNoData);
  await reported([SILENT]);
  await renameTable("away", "wagtailcore_site");
  const recovered = Date.now();
  application = await site.deploy();
  return { recovered };
});

drill("the database stops", [PROXY, CMS, ERROR], async () => {
  // A request that meets the change itself would fail with an error of its own.
  const betweenRequests = async (change) => {
    paths = [];
    await underWay;
    await change();
    paths = ["/"];
  };
  await betweenRequests(site.database.stop);
  await reported([PROXY, CMS, ERROR]);
  await watched();
  await betweenRequests(site.database.startAgain);
});

drill("a job fails after ten minutes", ["ServiceFailing reports", "NewError reports"], async () => {
  const began = Date.now();
  await assert.rejects(site.job("absent"), /UndefinedTable/);
  await reported(["ServiceFailing reports", "NewError reports"], hasNoData);
  const recovered = Date.now();
  await site.job("wagtailcore_site");
  return { began, recovered };
});

drill("an exporter delivers ten minutes late", [PROXY, CMS, ERROR], async () => {
  held = [];
  const from = Date.now();
  await renameTable("wagtailcore_pageviewrestriction", "away");
  await eventually(() => assert(site.responses().filter(({ at, status }) => at > from && status >= 500).length > 8));
  await renameTable("away", "wagtailcore_pageviewrestriction");
  await pause(3000);
  const spans = Buffer.concat(held);
  const late = moved(spans, timesOf(spans, from), -600_000);
  held = undefined;
  await deliver("/v1/traces", late);
  requests.findLast(({ body }) => body === late).body = spans;
  await reported([PROXY, CMS, ERROR]);
  const { generatorURL } = notified().findLast(({ name }) => name === CMS);
  const found = await server.request(
    `/v1/search?${generatorURL.split("?")[1].replace("&tenant=default", "")}&columns=error_message&limit=10000`,
  );
  const failures = site.responses().filter(({ at, status }) => at > from && status >= 500);
  const own = (await found.json()).filter((row) => row.error_message?.includes("pageviewrestriction"));
  assert.equal(own.length, failures.length, "the link has the late events");
});

// The time in which the slower rules of the replay see the last recovery.
drill("ordinary requests wake no one", [], () => {});

test("the requests are recorded", () => {
  assert.equal(drills.length, 10);
  if (!process.env.RECORD_DRILLS) return;
  // A text of the same length keeps the request valid.
  const general = (text, own) => text.replaceAll(own, "/srv/".padEnd(own.length, "a").slice(0, own.length));
  const places = [
    TARGET,
    ROOT.slice(0, -1),
    join(options.data_dir, ".."),
    ...(hostname().length > 7 ? [hostname()] : []),
  ];
  const all = requests.map(({ path, body }) => [path, places.reduce(general, body.toString("latin1"))]);
  const params = { [constants.BROTLI_PARAM_LGWIN]: 24, [constants.BROTLI_PARAM_QUALITY]: 9 };
  writeFileSync(RECORDING, brotliCompressSync(JSON.stringify({ drills, requests: all }), { params }));
});

drill("a restart of the node wakes no one", [], async () => {
  await server.stop();
  await pause(WINDOW_MS + 5000);
  server = await startServer(options);
});

test("with the lines of the guide, page, request and person are joined", async (t) => {
  const visitors = Array.from({ length: 24 }, (_, index) => ({
    id: `${index + 1}`,
    engine: ENGINES[Math.floor(index / 2)] ?? "chromium",
    fails: index % 2 === 1,
  }));
  await site.addUsers(visitors.length);
  // A search for words now ends on Wagtail's error page, which has no tag.
  await renameTable("wagtailsearch_indexentry", "away");
  for (const { id, engine, fails } of visitors) {
    await t.test(`visitor ${id}, in ${engine}`, async (t) => {
      const { page } = await newBrowser(t, engine);
      await page.goto(`${site.url}/_util/login/?next=/`);
      for (const field of ["username", "password"]) await page.fill(`[name=${field}]`, `user${id}`);
      await page.click("[type=submit]");
      await page.waitForFunction("location.pathname === '/' && document.readyState === 'complete'");
      await page.evaluate("watershed.flush()");
      await page.goto(`${site.url}/search/${fails ? "?query=home" : ""}`);
      assert.equal(await page.evaluate("'watershed' in window"), !fails);
      await page.evaluate("window.watershed?.flush()");
    });
  }
  await renameTable("away", "wagtailsearch_indexentry");
  const failed = visitors.filter(({ fails }) => fails).map(({ id }) => id);
  const column = async (sql) => (await server.sql(sql)).map((row) => Object.values(row).join(" ")).sort();

  await eventually(async () =>
    assert.deepEqual(
      await column(`SELECT seen.person_id, seen.http_path, request.actor_id, request.http_path AS requested
        FROM events seen LEFT JOIN events request ON request.trace_id = seen.trace_id AND request.span_id = seen.parent_id
          AND request.is_request AND request.service_name = 'cms' WHERE seen.event_type = 'page'`),
      visitors
        .flatMap(({ id, fails }) => (fails ? ["/"] : ["/", "/search/"]).map((path) => `${id} ${path} ${id} ${path}`))
        .sort(),
    ),
  );
  // A failed request has no page event, so the exporters may still hold the last one.
  await eventually(async () => {
    assert.deepEqual(
      await column("SELECT DISTINCT person_id FROM events WHERE is_error AND person_id IS NOT NULL"),
      failed.toSorted(),
    );
    const { groups } = await server.json("/v1/errors?persons=true&q=error_message:*wagtailsearch_indexentry*");
    assert.deepEqual(
      groups.map((one) => [one.count, one.persons, one.has_unknown_persons]),
      [[failed.length, failed.length, false]],
      JSON.stringify(groups),
    );
  });
  assert.deepEqual(
    await column("SELECT event_name FROM events WHERE service_name = 'web' AND (is_error OR is_log)"),
    [],
  );

  const steps = ["/", "/search/"].map((path) => ({ event: "page_view", filters: [`http_path = '${path}'`] }));
  await eventually(async () => {
    const report = await server.json("/v1/analytics/dropoff", {
      funnel: { steps, within: "30s", since: "1h" },
      step: 2,
    });
    const found = report.features.filter(({ significant }) => significant);
    assert.deepEqual(
      [report.left, report.continued, found[0]?.kind, found[0]?.continued],
      [failed.length, failed.length, "error", 0],
      JSON.stringify(report),
    );
    assert.match(found[0].label, /^cms: .*(ProgrammingError|UndefinedTable)/);
    t.diagnostic(JSON.stringify(found));
  });
});
