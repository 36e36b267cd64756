/** @file A small application with two bugs, which esbuild minifies, and Sentry's command. */
import { execFile } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { TARGET, temporaryFolder } from "./server.mjs";

export const SENTRY = join(TARGET, "foreign/sentry/node_modules");
export const run = promisify(execFile);
const { buildSync } = createRequire(`${SENTRY}/`)("esbuild");

/** Both bugs have the same message. The second release has them further down. */
const cart = (
  release,
) => `${release === "1" ? "" : "export const tax = (sum) => sum * 1.2;\n\n"}import { each } from "lists";

export function total(cart) {
  let sum = 0;
  each(cart.items, function add(item) {
    sum += item.price.amount;
  });
  return sum;
}

export function discount(cart) {
  const { coupon } = cart;
  return coupon.amount;
}

export const BUGS = [() => total({ items: [{}] }), () => discount({})];
`;

/** Returns the folder of a project with `dist/app.js` and its map. `main` can use `BUGS`. */
export function bundle(release, main, options = {}) {
  const cwd = temporaryFolder();
  const files = {
    "src/cart.js": cart(release),
    // The bugs are far into their line, as in a real bundle.
    "src/padding.js": `globalThis.padding = "${"-".repeat(300 * release)}";`,
    "src/app.js": `import "./padding.js";\nimport { BUGS } from "./cart.js";\n${main}`,
    "src/node_modules/lists/index.js":
      "export function each(list, visit) {\n  for (const item of list) visit(item);\n}\n",
    "package.json": '{"type":"module"}',
  };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }
  symlinkSync(SENTRY, join(cwd, "node_modules"));
  buildSync({
    absWorkingDir: cwd,
    entryPoints: ["src/app.js"],
    outdir: "dist",
    bundle: true,
    minify: true,
    format: "esm",
    sourcemap: "external",
    ...options,
  });
  return cwd;
}

/** The variables that make Sentry's tools talk to this server alone. */
export const sentryVariables = (server, key) => ({
  HOME: temporaryFolder(),
  SENTRY_URL: server.http,
  SENTRY_AUTH_TOKEN: key,
  SENTRY_ORG: "shop",
  SENTRY_PROJECT: "web",
  SENTRY_DISABLE_UPDATE_CHECK: "true",
  SENTRY_CLI_NO_UPDATE_CHECK: "1",
  SENTRY_CLI_NO_TELEMETRY: "1",
  DO_NOT_TRACK: "1",
});

/** Both versions have a program of the same name. */
const command =
  (name) =>
  (server, key, cwd, ...words) =>
    run(join(SENTRY, name, "bin/sentry-cli"), words, {
      cwd,
      env: { ...sentryVariables(server, key), PATH: process.env.PATH },
    });
export const [sentryCli2, sentryCli] = ["sentry-cli-2", "@sentry/cli"].map(command);

export const dsn = (server, key) => `${server.http.replace("://", `://${key}@`)}/1`;

/** The details of each group, and a line for each. */
export async function groupsOf(server, q, headers) {
  const get = (path) => server.json(`/v1/errors${path}?${new URLSearchParams({ q })}`, undefined, headers);
  const all = await Promise.all((await get("")).groups.map(({ fingerprint }) => get(`/${fingerprint}`)));
  all.sort((a, b) => `${a.culprit}`.localeCompare(b.culprit));
  return { all, lines: all.map(({ culprit, count, releases }) => `${culprit} ${count} ${releases.toSorted()}`) };
}

/** The line of code that an occurrence shows as the one that failed. */
export const failedLine = ({ excerpts: [{ file, line, first_line, lines }] }) =>
  `${file}:${line} ${lines[line - first_line].trim()}`;
