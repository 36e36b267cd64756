/** @file A node, a site whose pages the tests write, and visitors of it. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { after } from "node:test";
import { packaged } from "./browser.mjs";
import { newBrowser, stopEngines } from "./engines.mjs";
import { eventually, listen, startServer } from "./server.mjs";

export const RRWEB = '<script src="/rrweb.min.js"></script>';
export const SCRIPTS = {
  "/rrweb.min.js": packaged("rrweb/umd/rrweb.min.js"),
  "/vitals.js": packaged("web-vitals/dist/web-vitals.iife.js"),
  "/app.js": "function addToList() { window.list.push(1) }\nasync function loadStock() { await fetch('/api/reset') }",
};
/** WebDriver does not show the browser's console, so each page notes its warnings and tells the site its errors. */
const START = `<!doctype html><meta charset="utf-8"><script>{
  const { warn } = console, beacon = navigator.sendBeacon.bind(navigator);
  window.warnings = [];
  console.warn = (...given) => { warnings.push(given.join(" ")); warn(...given) };
  if (STRICT) for (const name of ["error", "unhandledrejection"])
    addEventListener(name, (event) => beacon("/thrown", String(event.error ?? event.reason)));
}</script>`;

/**
 * Lets a page's clock be put forward, as sleep does. `clockAhead` is in milliseconds.
 * @param {number} clockAhead
 */
export const clock = (clockAhead = 0) => `<script>{
  const Real = Date;
  window.clockAhead = ${clockAhead};
  Date = class extends Real { constructor(...given) { super(...(given.length ? given : [Date.now()])) } static now = () => Real.now() + clockAhead };
}</script>`;

/** `/api/N` answers with the status N, `/api/never` never, `/api/half` with half a body, and `/api/reset` breaks off. */
export async function startPages(settings = {}) {
  const server = await startServer(settings);
  let [content, start, thrown] = ["", "", []];
  const hanging = [];
  const pages = createServer(async (request, response) => {
    const { url } = request;
    const [, first, second] = url.split(/[/?]/);
    if (second === "never" || second === "half") hanging.push(response);
    if (SCRIPTS[url]) response.setHeader("content-type", "text/javascript").end(SCRIPTS[url]);
    else if (first === "tea.svg")
      response.setHeader("content-type", "image/svg+xml").end('<svg xmlns="http://www.w3.org/2000/svg"/>');
    else if (first === "favicon.ico") response.writeHead(404).end();
    else if (first === "umd") response.end(packaged(`@segment/analytics-next/dist/umd/${second}`));
    else if (first === "thrown") response.end(void thrown.push(`${await buffer(request)}`));
    else if (first !== "api") {
      // A page in the back/forward cache keeps its connections, and a browser opens only six.
      if (url === "/") for (const one of hanging.splice(0)) one.destroy();
      response.setHeader("content-type", "text/html");
      response.end(start + (typeof content === "string" ? content : await content(url, response)));
    } else if (second === "reset") response.destroy();
    else if (second === "half") response.setHeader("content-type", "application/json").write("[".repeat(4000));
    else if (second !== "never") response.writeHead(Number(second)).end("body");
  });
  const site = `http://${await listen(pages)}`;
  after(async () => {
    await Promise.all([server.kill(), stopEngines()]);
    pages.closeAllConnections();
  });
  const snippet = (attributes = "") => `<script src="${server.http}/snippet.js" ${attributes}></script>`;

  /** Opens a page as a new visitor. `html` is that of all pages, or a function of the path and the response. */
  async function open(t, html, path = "/", { mayThrow = true, engine = undefined } = {}) {
    [content, start, thrown] = [html, START.replace("STRICT", !mayThrow), []];
    const browser = await newBrowser(t, engine);
    t.after(() => assert.deepEqual(thrown, []));
    const { page } = browser;
    await page.goto(site + path);
    const session = await page.evaluate(
      "new Promise((done) => setTimeout(() => done(window.watershed?.sessionId), 1))",
    );
    /** The sorted values of an expression over the session's events. */
    async function stored(value, rest = "true") {
      await page.evaluate("window.watershed?.flush()");
      const found = await server.sql(
        `SELECT ${value} AS value FROM events WHERE session_id = '${session}' AND ${rest}`,
      );
      return found.map((row) => row.value).sort();
    }
    const expect = (value, rest, expected) =>
      eventually(async () => assert.deepEqual(await stored(value, rest), expected.toSorted()));
    /** All columns of all events. */
    async function everything() {
      const recording = await stored("CAST(replay_data AS TEXT)");
      return (
        recording.join() + JSON.stringify(await server.sql(`SELECT * FROM events WHERE session_id = '${session}'`))
      );
    }
    return {
      browser,
      page,
      session,
      warnings: () => page.evaluate("warnings.join('\\n')"),
      stored,
      expect,
      everything,
    };
  }
  return { server, site, snippet, open };
}

/**
 * A proxy before the node. `fate(path, body)` gives a status, or `pass`, `hang`, `reset`, or `unanswered`, which passes the
 * request on and then breaks off.
 */
export async function startRelay(server) {
  const relay = { fate: () => "pass", seen: [] };
  const proxy = createServer(async (request, response) => {
    const body = await buffer(request).catch(() => undefined);
    if (!body) return;
    const fate = await relay.fate(request.url, `${body}`);
    relay.seen.push({ path: request.url, body: `${body}`, fate });
    const headers = { "access-control-allow-origin": "*", connection: "close" };
    if (typeof fate === "number") return response.writeHead(fate, headers).end();
    if (fate === "hang") return;
    if (fate === "reset") return response.destroy();
    const passed = fetch(server.http + request.url, { method: "POST", body, headers: { connection: "close" } });
    const [status, receipt] = await passed.then(
      async (one) => [one.status, await one.text()],
      () => [502],
    );
    if (fate === "pass") response.writeHead(status, headers).end(receipt);
    else response.destroy();
  });
  relay.url = `http://${await listen(proxy)}`;
  after(() => proxy.closeAllConnections());
  return relay;
}
