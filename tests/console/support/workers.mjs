/** @file Workers as Wrangler builds them, in its local runtime: workerd with queues. */
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { run } from "./bundles.mjs";
import { TARGET, temporaryFolder } from "./server.mjs";

export const EXAMPLE = join(TARGET, "foreign/worker/examples/worker/");
const require = createRequire(EXAMPLE);
const { Miniflare, convertV4MiniflareOptions } = require("miniflare");
const config = JSON.parse(readFileSync(join(EXAMPLE, "wrangler.jsonc")));

/** Without telemetry and checks for updates. */
export const QUIET = {
  PATH: `${EXAMPLE}node_modules/.bin:${process.env.PATH}`,
  HOME: temporaryFolder(),
  DO_NOT_TRACK: "1",
  WRANGLER_SEND_METRICS: "false",
  WRANGLER_SEND_ERROR_REPORTS: "false",
  WRANGLER_HIDE_BANNER: "true",
  WRANGLER_NO_SKILLS_UPDATE_PROMPTS: "true",
  CLOUDFLARE_CF_FETCH_ENABLED: "false",
  npm_config_update_notifier: "false",
  npm_config_audit: "false",
};

/** The minified script of a source. Its packages are in `resolveDir`. */
export function bundle(contents, resolveDir = EXAMPLE) {
  const options = { bundle: true, minify: true, format: "esm", write: false, external: ["cloudflare:workers"] };
  return require("esbuild").buildSync({ stdin: { contents, resolveDir }, ...options }).outputFiles[0].text;
}

/** The example: its script, the folder with its source map, and its bindings. */
export async function buildShop() {
  const cwd = temporaryFolder();
  symlinkSync(join(EXAMPLE, "src"), join(cwd, "src"));
  writeFileSync(join(cwd, "wrangler.jsonc"), JSON.stringify(config));
  await run("wrangler", ["deploy", "--dry-run", "--outdir", "dist"], { cwd, env: QUIET });
  const shop = {
    script: readFileSync(join(cwd, "dist/shop.js"), "utf8"),
    durableObjects: { CART: { className: "Cart", useSQLite: true } },
    queueProducers: { RECEIPTS: "receipts" },
    queueConsumers: { receipts: { maxRetries: 0, maxBatchSize: 5, maxBatchTimeout: 30 } },
  };
  return { dist: join(cwd, "dist"), shop };
}

/** `tail` is `tails`, `streamingTails` or nothing. `lines` receives what the Workers print. */
export async function startWorker(t, node, { script, tail, key, ...options }) {
  const [lines, root] = [[], temporaryFolder()];
  const worker = (name, contents) => ({
    name,
    modulesRoot: root,
    modules: [{ type: "ESModule", path: join(root, `${name}.js`), contents }],
    compatibilityDate: config.compatibility_date,
    bindings: {
      ...config.vars,
      ...(key && { WATERSHED_KEY: key }),
      WATERSHED_URL: node,
      WATERSHED_SERVICE: "shop",
      HAS_TAIL: Boolean(tail),
    },
  });
  const workers = [
    { ...worker("shop", script), ...(tail && { [tail]: ["tail"] }), ...options },
    worker("tail", bundle('export { default } from "watershed-client/tail"')),
  ];
  const shared = { host: "127.0.0.1", port: 0, cf: false, handleStructuredLogs: ({ message }) => lines.push(message) };
  const runtime = new Miniflare(convertV4MiniflareOptions({ ...shared, workers }));
  t.after(() => runtime.dispose());
  const { origin } = await runtime.ready;
  async function post(path, headers) {
    const response = await fetch(origin + path, { method: "POST", headers: { connection: "close", ...headers } });
    return { status: response.status, text: await response.text() };
  }
  return { origin, post, lines };
}
