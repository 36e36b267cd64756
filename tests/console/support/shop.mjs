/** @file Runs a copy of `examples/shop` as its README says, with the packages that `cargo xtask prepare` installed. */
import { execFile } from "node:child_process";
import { cpSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { startDatabase } from "./database.mjs";
import { start } from "./programs.mjs";
import { ROOT, TARGET, temporaryFolder } from "./server.mjs";

const run = promisify(execFile);

/** Copies a folder of `examples`, and links the packages that were installed under its name. @param {string} example */
function copy(example) {
  const cwd = temporaryFolder();
  const filter = (/** @type {string} */ path) => !["node_modules", "venv"].includes(basename(path));
  cpSync(join(ROOT, "examples", example), cwd, { recursive: true, filter });
  const installed = join(TARGET, "foreign", basename(example));
  symlinkSync(join(installed, "node_modules"), join(cwd, "node_modules"));
  return { cwd, PATH: `${installed}-python/bin:${process.env.PATH}` };
}

/** @param {{ http: string }} server */
export async function startShop(server) {
  const database = await startDatabase();
  const { cwd, PATH } = copy("shop");
  const env = { PATH, TELEMETRY_URL: server.http, DATABASE_URL: database.url };
  await database.psql(["-f", "schema.sql"], { cwd });
  const services = await start("bash", ["run.sh"], /^SHOP_URL=(.+)/, { cwd, env });
  return {
    /** @param {...string} words of `drive.mjs` */
    drive: (...words) =>
      run(process.execPath, ["drive.mjs", ...words], { cwd, env: { ...env, SHOP_URL: services.match[1] } }),
    stop: () => services.stop().then(database.stop),
  };
}

/**
 * The support desk. Its services export in batches, so the last spans arrive up to five seconds after `drive` has ended.
 * @param {{ http: string }} server @param {Record<string, string>} settings further variables of the services
 * @param {(folder: string) => void} edit changes the copy before it is built
 */
export async function startDesk(server, settings = {}, edit = () => {}) {
  const { cwd, PATH } = copy("shop/desk");
  edit(cwd);
  const env = { TELEMETRY_URL: server.http, ...settings };
  env.PATH = `${join(TARGET, "foreign/valkey/bin")}:${PATH}`;
  await run("npm", ["run", "build", "--no-update-notifier", "--logs-max=0"], { cwd, env });
  const { match, stop } = await start("bash", ["run.sh"], /^DESK_URL=(.+)/, { cwd, env });
  return { drive: () => run(process.execPath, ["drive.mjs"], { cwd, env: { ...env, DESK_URL: match[1] } }), stop };
}
