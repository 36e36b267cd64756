/**
 * @file Times page loads in a Chromium of its own. Playwright is not used here: it has the browser report every request,
 * and on few cores that slows down the page that is measured.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { CHROMIUM } from "./browser.mjs";
import { temporaryFolder } from "./server.mjs";

/** Runs in the page. Resolves at the end of the first frame in which nothing is loading any more. */
function whenRendered() {
  const text = (/** @type {string} */ selector) => document.querySelector(selector)?.textContent;
  const bytes = () =>
    performance
      .getEntries()
      .filter(({ name }) => name.includes("/console/"))
      .reduce((sum, entry) => sum + entry.toJSON().transferSize, 0);
  return new Promise((done) => {
    const report = () =>
      done({
        ms: performance.now(),
        bytes: bytes(),
        error: text("[role=alert]"),
        row: text("ws-list [role=option], td"),
      });
    const observer = new MutationObserver(() => {
      if (!document.querySelector("main") || document.querySelector('[aria-busy="true"]')) return;
      observer.disconnect();
      requestAnimationFrame(() => setTimeout(report));
    });
    observer.observe(document, { subtree: true, attributeFilter: ["aria-busy"] });
  });
}

/** Speaks the DevTools protocol over the browser's pipes. @param {import("node:child_process").ChildProcess} browser */
function connect(browser) {
  const messages = new EventEmitter();
  const input = /** @type {import("node:stream").Writable} */ (browser.stdio[3]);
  const output = /** @type {import("node:stream").Readable} */ (browser.stdio[4]);
  let rest = "";
  output.setEncoding("utf8").on("data", (chunk) => {
    const parts = (rest + chunk).split("\0");
    rest = parts.pop() ?? "";
    for (const message of parts.map((part) => JSON.parse(part))) messages.emit(message.method ?? message.id, message);
  });
  let lastId = 0;
  /** @param {string} method @param {object} params @param {string} [sessionId] */
  async function send(method, params, sessionId) {
    const id = ++lastId;
    input.write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
    const [{ result, error }] = await once(messages, `${id}`);
    assert(!error, `${method}: ${error?.message}`);
    return result;
  }
  return { messages, send };
}

export async function startStopwatch() {
  const flags = ["--headless", "--no-sandbox", "--no-first-run", "--disable-background-networking"];
  const browser = spawn(
    CHROMIUM.executablePath,
    [...CHROMIUM.args, ...flags, "--remote-debugging-pipe", `--user-data-dir=${temporaryFolder()}`],
    { stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"] },
  );
  const { messages, send } = connect(browser);
  const { browserContextId } = await send("Target.createBrowserContext", {});
  const { targetId } = await send("Target.createTarget", { url: "about:blank", browserContextId });
  const { sessionId } = await send("Target.attachToTarget", { targetId, flatten: true });
  const command = (/** @type {string} */ method, params = {}) => send(method, params, sessionId);
  await command("Emulation.setDeviceMetricsOverride", {
    width: 1280,
    height: 800,
    deviceScaleFactor: 1,
    mobile: false,
  });
  await command("Page.enable");
  await command("Page.addScriptToEvaluateOnNewDocument", { source: `window.rendered = (${whenRendered})()` });
  return {
    /** With an empty cache; fails unless a list or a table is shown. @param {string} url @returns {Promise<{ ms: number, bytes: number }>} */
    async load(url) {
      await command("Network.clearBrowserCache");
      await Promise.all([once(messages, "Page.loadEventFired"), command("Page.navigate", { url })]);
      const evaluation = { expression: "window.rendered", awaitPromise: true, returnByValue: true };
      const { ms, bytes, error, row } = (await command("Runtime.evaluate", evaluation)).result.value;
      assert(row && !error, `${url}: ${error ?? "no rows"}`);
      return { ms, bytes };
    },
    close: () => Promise.all([once(browser, "exit"), send("Browser.close", {})]),
  };
}
