/** @file The console behind nginx: with the setup of the docs, and with settings left out. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { CHROMIUM, rows, settled, startBrowser } from "./support/browser.mjs";
import { logs } from "./support/data.mjs";
import { eventually, freeAddress, ROOT, startServer, TARGET, temporaryFolder } from "./support/server.mjs";

const key = crypto.randomUUID();
const server = await startServer({ admin_key: key, http_allowed_hosts: "events.test" });
CHROMIUM.args.push("--no-proxy-server", "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND");
const { page, close } = await startBrowser();

const folder = temporaryFolder();
const address = await freeAddress();
const port = address.split(":")[1];
const documented = readFileSync(join(ROOT, "docs/operate/proxy.md"), "utf8").split("```nginx")[1].split("```")[0];
writeFileSync(join(folder, "passwords"), "ada:{PLAIN}tea\n");
writeFileSync(
  join(folder, "nginx.conf"),
  `daemon off; master_process off; pid nginx.pid; events {}
  http {
    access_log off;
    ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`).join(" ")}
    server {
      listen ${address};
      ${documented.replace("http://127.0.0.1:4318", server.http)}
      location /bare/ { proxy_pass ${server.http}/; }
      location /host/ { proxy_pass ${server.http}/; proxy_set_header Host $http_host; }
    }
  }`,
);
const nginx = spawn(join(TARGET, "foreign/nginx/usr/sbin/nginx"), ["-p", folder, "-c", "nginx.conf", "-e", "stderr"], {
  stdio: "inherit",
});
process.on("exit", () => nginx.kill("SIGKILL"));
after(async () => {
  nginx.kill("SIGKILL");
  await server.kill().then(close);
});
await eventually(() => fetch(`http://${address}/bare/livez`));

test("under a path and with a password, the console signs in, streams and names the public address", async () => {
  const base = `http://events.test:${port}/watershed`;
  assert.equal((await fetch(`http://${address}/watershed/console/`)).status, 401);
  // The browser is given the password once, and must not lose it when the node refuses a key.
  await page.goto(`${base.replace("//", "//ada:tea@")}/livez`);
  await page.goto(`${base}/console/explore?live=1`);
  for (const attempt of ["wrong", key]) {
    await page.getByLabel("API key").fill(attempt);
    await page.keyboard.press("Enter");
    if (attempt !== key) await page.locator("dialog").getByText("not valid").waitFor();
  }
  await settled(page);
  await server.send(logs("streamed", 1));
  await rows(page).getByText("streamed-0").waitFor();

  await page.goto(`${base}/console/start`);
  await page.getByText(`curl ${base}/v1/native`).waitFor();
  const settings = await page.evaluate(async () => (await fetch("../v1/projects/key/settings")).json());
  assert.equal(settings.integrations["Segment.io"].apiHost, `events.test:${port}/watershed/v1`);
});

test("a proxy that the node does not know gets a page that names the setting", async () => {
  for (const [path, setting] of [
    ["bare", "http.allowed_origins"],
    ["host", "http.allowed_hosts"],
  ]) {
    await page.goto(`http://unknown.test:${port}/${path}/console/rows`);
    await page.getByRole("alert").getByText(setting).first().waitFor();
  }
});

test("a prefix must be a plain path", async () => {
  const settings = (/** @type {string} */ prefix) =>
    server.request("/v1/projects/key/settings", undefined, { "x-forwarded-prefix": prefix });
  for (const [prefix, path] of Object.entries({ "": "", "/": "", "/a/b-1/": "/a/b-1" })) {
    const { integrations } = await (await settings(prefix)).json();
    assert.equal(`http://${integrations["Segment.io"].apiHost}`, `${server.http}${path}/v1`);
  }
  for (const prefix of ["a", "//a", "/a/../b", "/a?b", "/a b", "@a", `/${"a".repeat(256)}`]) {
    const response = await settings(prefix);
    assert.equal(response.status, 400, prefix);
    assert.match((await response.json()).message, /x-forwarded-prefix/);
  }
});
