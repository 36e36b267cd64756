// Chromium loads the snippet with a public key from an allowed and from a foreign origin, and opens
// a WebSocket with a key. Prints the results as JSON.
// Usage: access.mjs SETTINGS_JSON (run in the folder that holds node_modules)
import { execFileSync } from "node:child_process";
import { X509Certificate, createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { serve, withBrowser } from "./shared.mjs";

/** @type {{binary: string, grpc: string, http: string, adminKey: string, certificates: string}} */
const { binary, grpc, http, adminKey, certificates } = JSON.parse(process.argv[2]);
/** @type {Record<string, string[]>} */
const pages = {};
const [allowed, foreign] = [await serve(pages), await serve(pages)];
const create = ["keys", "create", "--tenant", "shop", "--scope", "ingest", "--origin", allowed.url, "--endpoint", grpc];
if (grpc.startsWith("https")) create.push("--ca-file", `${certificates}/ca.pem`);
const key = execFileSync(binary, create, { env: { WATERSHED_KEY: adminKey }, encoding: "utf8" }).trim();
pages["*"] = ["text/html", `<!doctype html><title>Shop</title><script src="${http}/snippet.js" data-key="${key}"></script>`];

// The browser trusts this one certificate.
const { publicKey } = new X509Certificate(readFileSync(`${certificates}/cert.pem`));
const pin = createHash("sha256").update(publicKey.export({ type: "spki", format: "der" })).digest("base64");

/**
 * Runs in the page.
 * @param {string} key
 * @returns {Promise<string>}
 */
const openSocket = (key) =>
  new Promise((resolve) => {
    const socket = new WebSocket(`${location.origin.replace("http", "ws")}/v1/stream`, ["watershed", key]);
    socket.onmessage = ({ data }) => resolve(JSON.parse(data).type);
    socket.onclose = () => resolve("refused");
  });

const seen = await withBrowser(async (context) => {
  const page = await context.newPage();
  /** @param {string} url */
  const visit = async (url) => {
    const [response] = await Promise.all([page.waitForResponse(`${http}/v1/batch`), page.goto(url)]);
    return response.status();
  };
  const statuses = { foreign: await visit(foreign.url), allowed: await visit(allowed.url) };
  await page.goto(`${http}/livez`);
  return {
    ...statuses,
    socket: await page.evaluate(openSocket, adminKey),
    socketWithWrongKey: await page.evaluate(openSocket, "wrong"),
  };
}, [`--ignore-certificate-errors-spki-list=${pin}`]);
process.stdout.write(JSON.stringify(seen), () => process.exit(0));
