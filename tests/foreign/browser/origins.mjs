// Pages of three origins try to read a node. Prints as JSON which attempts succeed.
// The browser resolves the name of the foreign site to 127.0.0.1, as it would after DNS rebinding.
// Usage: origins.mjs ENDPOINT (run in the folder that holds node_modules)
import { serve, withBrowser } from "./shared.mjs";

const endpoint = process.argv[2];
const site = await serve({ "*": ["text/html", "<!doctype html><title>Reads</title>"] });

/** @param {string} url */
const foreign = (url) => url.replace("127.0.0.1", "foreign.test");

/**
 * Runs in the page.
 * @param {string} node
 */
async function read(node) {
  /** @param {EventSource | WebSocket} stream */
  const opens = (stream) =>
    new Promise((resolve) => {
      stream.onopen = () => resolve(true);
      stream.onerror = () => resolve(false);
    });
  const query = { method: "POST", headers: { "content-type": "application/json" }, body: '{"sql":"SELECT 1"}' };
  return {
    events: await opens(new EventSource(`${node}/v1/stream`)),
    socket: await opens(new WebSocket(`${node.replace("http", "ws")}/v1/stream`)),
    sql: await fetch(`${node}/v1/sql`, query).then((response) => response.ok, () => false),
  };
}

const seen = await withBrowser(async (context) => {
  const page = await context.newPage();
  /** @type {(url: string, node: string) => Promise<object>} */
  const from = (url, node) => page.goto(url).then(() => page.evaluate(read, node));
  return {
    loopback: await from(site.url, endpoint),
    foreign: await from(foreign(site.url), endpoint),
    rebound: await from(`${foreign(endpoint)}/livez`, foreign(endpoint)),
  };
}, ["--no-proxy-server", "--host-resolver-rules=MAP foreign.test 127.0.0.1"]);
process.stdout.write(JSON.stringify(seen), () => process.exit(0));
