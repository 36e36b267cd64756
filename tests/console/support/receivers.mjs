/** @file Destinations of alerts: Alertmanager, a webhook and an SMTP server. */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { start } from "./programs.mjs";
import { ROOT, TARGET, temporaryFolder } from "./server.mjs";

/** @import { Row } from "../../../console/lib/api.js" */

/** Returns the path of a new file with this text. @param {string} text */
export function settingsFile(text) {
  const path = join(temporaryFolder(), "settings");
  writeFileSync(path, text, { mode: 0o600 });
  return path;
}

export async function startAlertmanager() {
  const { match, stop } = await start(
    join(TARGET, "foreign/prometheus-alertmanager/usr/bin/prometheus-alertmanager"),
    [
      `--config.file=${settingsFile("route: {receiver: none}\nreceivers: [{name: none}]")}`,
      `--storage.path=${temporaryFolder()}`,
      "--web.listen-address=127.0.0.1:0",
      "--cluster.listen-address=",
    ],
    /Listening on.* address=(127\.0\.0\.1:\d+)/,
  );
  const url = `http://${match[1]}`;
  /** Those that fire. @returns {Promise<Row[]>} */
  const alerts = async () => (await fetch(`${url}/api/v2/alerts`)).json();
  return { url, alerts, stop };
}

export async function startWebhookAndMail() {
  const cwd = temporaryFolder();
  const certificate = "req -x509 -newkey ed25519 -nodes -subj /CN=mail.test -keyout key.pem -out cert.pem";
  execFileSync("openssl", certificate.split(" "), { cwd, stdio: "pipe" });
  const { match, lines, stop } = await start(
    join(TARGET, "foreign/python/bin/python"),
    [join(ROOT, "tests/foreign/receive_alerts.py"), "127.0.0.1", cwd],
    /^\{"http".*/,
  );
  const { http, plain } = JSON.parse(match[0]);
  /** @param {"hook" | "mail"} name @returns {Row[]} */
  const received = (name) => lines.flatMap((line) => (line.startsWith(`{"to": "${name}"`) ? JSON.parse(line) : []));
  return { webhook: `http://127.0.0.1:${http}/hook`, smtp: `smtp+plain://127.0.0.1:${plain}`, received, stop };
}
