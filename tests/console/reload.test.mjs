/** @file SIGHUP: the settings that change, those that need a restart, and invalid ones. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, test } from "node:test";
import { eventually, listen, startServer, temporaryFolder } from "./support/server.mjs";

const notified = [];
const receiver = await listen(createServer((request, response) => response.end(void notified.push(request.url))));
const config = join(temporaryFolder(), "watershed.toml");
const destination = (path) => `[alerts.destinations.team]\nwebhook = "http://${receiver}/${path}"\ndefault = true\n`;
writeFileSync(config, destination("first"));
const server = await startServer({ config });
after(() => server.kill());

async function reload(text, expected) {
  const before = server.log().length;
  writeFileSync(config, text);
  process.kill(server.pid, "SIGHUP");
  await eventually(() => assert.match(server.log().slice(before), expected));
}
async function stored(id) {
  await server.send([{ id, event_type: "log", event_name: "line", attributes: { password: "hunter2" } }]);
  return JSON.stringify(await server.sql(`SELECT attributes FROM events WHERE id = '${id}'`));
}

test("a destination and the redaction change, and the others are named", async () => {
  assert.match(await stored("before"), /hunter2/);
  const text = `query_rows = 5\n[redaction]\nkeys = ["password"]\n${destination("secret-path")}`;
  await reload(text, /reloaded.*alerts\.destinations\.team\.webhook, redaction\.keys"\n.*need a restart.*"query_rows"/);
  assert.doesNotMatch(server.log(), /secret-path/);
  assert.doesNotMatch(await stored("after"), /hunter2/);
  assert.equal((await server.sql("SELECT unnest(range(10))")).length, 10);
  await server.json("/v1/rules", {
    groups: [{ name: "all", interval: "5s", rules: [{ alert: "Any", search: "", window: "1h", above: 0 }] }],
  });
  await eventually(() => assert.deepEqual(notified.slice(0, 1), ["/secret-path"]));
});

test("invalid settings change nothing", async () => {
  await reload('[limits]\nevents_per_second = 1\n[visitors]\ncountry_file = "absent"', /nothing was changed.*visitors/);
  await reload("log = [", /nothing was changed.*watershed\.toml/s);
  assert.match(await (await server.request("/metrics")).text(), /^watershed_settings_reload_failed 1$/m);
  for (const id of ["a", "b", "c", "d", "e"]) assert.doesNotMatch(await stored(id), /hunter2/);
});

test("the log's filter and the rate limits change", async () => {
  await reload(
    'log = "info,watershed_service=debug"\n[limits]\nevents_per_second = 1',
    /reloaded.*limits\.events_per_second, log/,
  );
  await server.send(Array.from({ length: 50 }, () => ({ event_type: "log", event_name: "line" })));
  assert.equal((await server.request("/v1/native", [])).status, 429);
  writeFileSync(config, 'log = "off"');
  process.kill(server.pid, "SIGHUP");
  await eventually(async () => assert.equal((await server.request("/v1/native", [])).status, 200));
  assert.equal(server.log().match(/are reloaded/g).length, 2);
});
