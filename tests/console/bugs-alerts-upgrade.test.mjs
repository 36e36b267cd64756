/** @file An upgrade from the release that RELEASED_BINARY names sends no notification about known errors. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { after, test } from "node:test";
import { storedBugs } from "./support/bugs.mjs";
import { settingsFile } from "./support/receivers.mjs";
import { eventually, killServers, listen, startServer, temporaryFolder } from "./support/server.mjs";

const binary = process.env.RELEASED_BINARY;
assert(binary, "RELEASED_BINARY is not set");
after(killServers);

const notified = [];
const hook = createServer(async (request, response) => {
  const { alerts } = await json(request);
  for (const { status, labels } of alerts)
    notified.push(`${status} ${labels.alertname} ${labels.fingerprint ?? labels.error_fingerprint}`);
  response.end();
});
const settings = {
  data_dir: temporaryFolder(),
  config: settingsFile(`[alerts.destinations]\nteam.webhook = "http://${await listen(hook)}"`),
};
const RULES = [
  { alert: "New", errors: "new" },
  { alert: "Returned", errors: "returned" },
  { alert: "Often", search: "event_name:again", by: ["error_fingerprint"], above: 0 },
].map((rule) => ({ ...rule, window: "20m", notify: ["team"] }));

test("silences, statuses and firing alerts go on", async () => {
  const all = await storedBugs();
  const announced = all.find((one) => one.service_name === "subclass/mapped/firefox");
  const some = /^(json|date|url|not-a-function|fetch-cart)\/(mapped|plain)|^(installed|messages|go)\/.*\/1\/otel/;
  const bugs = all.filter((one) => some.test(one.service_name));
  let node = await startServer({ ...settings, binary });
  const past = new Date(Date.now() - 864e5).toISOString();
  await node.send(bugs.map((one) => ({ ...one, timestamp: past, workflow_id: "import:past" })));
  const groups = await node.sql(
    "SELECT error_fingerprint AS name, array_agg(service_name) AS ids FROM events WHERE error_fingerprint IS NOT NULL GROUP BY 1 ORDER BY 1",
  );
  // The groups that are joined get different fates.
  const [silenced, resolved, ignored, open] = [0, 1, 2, 3].map((fate) => groups.filter((_, at) => at % 4 === fate));
  for (const { name } of [...silenced, ...resolved])
    await node.json(`/v1/errors/${name}/status`, { status: "resolved" });
  for (const { name } of ignored) await node.json(`/v1/errors/${name}/status`, { status: "ignored" });
  const names = silenced.map((one) => one.name).join("|");
  for (const label of ["fingerprint", "error_fingerprint"])
    await node.json(`/v1/silences/${label}`, { matchers: `{${label}=~"${names}"}`, ends_at_ms: Date.now() + 36e5 });
  await node.json("/v1/rules", { groups: [{ name: "errors", interval: "3s", rules: RULES }] });

  const eventsOf = (some) => bugs.filter((bug) => some.some((one) => one.ids.includes(bug.service_name)));
  const recur = () =>
    node.send([
      announced,
      ...eventsOf(silenced).map((one) => ({ ...one, event_name: "again" })),
      ...eventsOf([...ignored, ...open]),
    ]);
  await recur();
  const firing = "SELECT count(*) AS n FROM events WHERE event_name = 'watershed.alert'";
  await eventually(async () => {
    assert.equal(notified.length, 1);
    assert((await node.sql(firing))[0].n > 2 * silenced.length);
  });
  const [before] = notified;
  await node.stop();

  node = await startServer(settings);
  await recur();
  // These follow the evaluations of all earlier events.
  const control = { event_type: "log", event_name: "again", error_message: "last" };
  const [{ fresh, back }] = await node.sql(`SELECT exception_fingerprint('Fresh', 'last', '') AS fresh,
    exception_fingerprint('Back', 'last', '') AS back`);
  await node.json(`/v1/errors/${back}/status`, { status: "resolved" });
  const controls = ["Fresh", "Back"].map((error_type) => ({ ...control, error_type }));
  await node.send(controls);
  const expected = [`firing New ${fresh}`, `firing Often ${back}`, `firing Often ${fresh}`, `firing Returned ${back}`];
  await eventually(() =>
    assert(
      expected.every((line) => notified.includes(line)),
      notified.join(),
    ),
  );
  // A message repeats the alerts of its rule that fire.
  assert.deepEqual(
    notified.filter((line) => line !== before && !expected.includes(line)),
    [],
  );
});
