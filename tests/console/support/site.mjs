/** @file Wagtail's project template under opentelemetry-instrument, behind Traefik and on PostgreSQL. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { appendFileSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { startDatabase } from "./database.mjs";
import { start } from "./programs.mjs";
import { eventually, freeAddress, ROOT, TARGET, temporaryFolder } from "./server.mjs";

const PYTHON = join(TARGET, "foreign/site/bin");
const run = promisify(execFile);
const EXPORTERS = {
  OTEL_EXPORTER_OTLP_PROTOCOL: "http/protobuf",
  OTEL_BSP_SCHEDULE_DELAY: "1000",
  OTEL_METRIC_EXPORT_INTERVAL: "2000",
  OTEL_METRIC_EXPORT_TIMEOUT: "2000",
  OTEL_RESOURCE_ATTRIBUTES: "deployment.environment.name=production,host.name=web",
};

/** @param {string} port of the database */
const settings = (port) => `from .dev import *
DEBUG = False
WAGTAIL_ENABLE_UPDATE_CHECK = False
INSTALLED_APPS = [*dict.fromkeys([*INSTALLED_APPS, "django.contrib.postgres"])]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres", "HOST": "127.0.0.1", "PORT": ${port}}}
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
MIDDLEWARE.insert(MIDDLEWARE.index("django.contrib.auth.middleware.AuthenticationMiddleware") + 1, "joins.joins")
`;
const STATIC_FILES = `from django.contrib.staticfiles.views import serve
urlpatterns.insert(0, path("static/<path:path>", serve, {"insecure": True}))
`;
/** A page with a query in a loop. */
const MEMBERS = `from django.contrib.auth.models import User
from django.http import JsonResponse
members = lambda request: JsonResponse({user.username: [group.name for group in user.groups.all()] for user in User.objects.all()})
urlpatterns.insert(0, path("members/", members))
`;

/** Adds the script's tag, and the lines of the guide for server-rendered sites. @param {string} cwd @param {string} node */
function followGuides(cwd, node) {
  const guide = readFileSync(join(ROOT, "docs/send/server-rendered.md"), "utf8");
  const block = (/** @type {string} */ language) => guide.split("```" + language + "\n")[1].split("```")[0];
  writeFileSync(join(cwd, "joins.py"), block("python"));
  const base = join(cwd, "cms/templates/base.html");
  const tag = `<script src="${node}/snippet.js" data-service="web" data-trace></script>`;
  writeFileSync(base, readFileSync(base, "utf8").replace("</head>", `${tag}\n${block("html")}</head>`));
}

/** @param {string} endpoint of OTLP @param {string} node for the pages */
export async function startSite(endpoint, node) {
  const [cwd, database] = [temporaryFolder(), await startDatabase()];
  const base = { PATH: `${PYTHON}:${process.env.PATH}` };
  await run(join(PYTHON, "wagtail"), ["start", "cms", "."], { cwd, env: base });
  writeFileSync(join(cwd, "cms/settings/drill.py"), settings(database.port));
  appendFileSync(join(cwd, "cms/urls.py"), STATIC_FILES + MEMBERS);
  followGuides(cwd, node);
  const env = {
    ...base,
    ...EXPORTERS,
    OTEL_EXPORTER_OTLP_ENDPOINT: endpoint,
    OTEL_EXPORTER_OTLP_TIMEOUT: "2",
    DJANGO_SETTINGS_MODULE: "cms.settings.drill",
    PYTHONPATH: cwd,
  };
  await run(join(PYTHON, "python"), ["manage.py", "migrate"], { cwd, env });

  const [routes, accessLog, address] = [
    join(temporaryFolder(), "routes.yml"),
    join(cwd, "access.log"),
    await freeAddress(),
  ];
  let pods = 0;
  /** Starts a further process with a name and a version of its own, and sends all requests to it. */
  async function deploy() {
    const [own, pod] = [await freeAddress(), ++pods];
    const OTEL_RESOURCE_ATTRIBUTES = `${env.OTEL_RESOURCE_ATTRIBUTES},k8s.pod.name=cms-${pod},service.version=${pod}`;
    const program = await start(
      join(PYTHON, "opentelemetry-instrument"),
      ["gunicorn", "--preload", "--no-control-socket", "--bind", own, "--access-logfile", "-", "cms.wsgi"],
      /Booting worker/,
      { cwd, env: { ...env, OTEL_SERVICE_NAME: "cms", OTEL_RESOURCE_ATTRIBUTES } },
    );
    // A probe of readiness.
    await eventually(async () => assert.equal((await fetch(`http://${own}/`)).status, 200));
    const routers = { cms: { rule: "PathPrefix(`/`)", service: "cms" } };
    const services = { cms: { loadBalancer: { servers: [{ url: `http://${own}` }] } } };
    writeFileSync(join(cwd, "routes"), JSON.stringify({ http: { routers, services } }));
    renameSync(join(cwd, "routes"), routes);
    return program;
  }
  const first = await deploy();
  const flags = {
    "global.checkNewVersion": false,
    "global.sendAnonymousUsage": false,
    "log.level": "INFO",
    "entryPoints.web.address": address,
    "providers.file.directory": join(routes, ".."),
    "providers.providersThrottleDuration": "100ms",
    "accessLog.filePath": accessLog,
    "accessLog.format": "json",
    "tracing.otlp.http.endpoint": `${endpoint}/v1/traces`,
    "metrics.otlp.http.endpoint": `${endpoint}/v1/metrics`,
    "metrics.otlp.pushInterval": "2s",
  };
  const proxy = await start(
    join(TARGET, "foreign/traefik/bin/traefik"),
    Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
    /Starting provider \*file/,
    { cwd, env: EXPORTERS },
  );
  /** @param {string} path */
  async function get(path) {
    const response = await fetch(`http://${address}${path}`);
    await response.arrayBuffer();
    return response.status;
  }
  await eventually(async () => assert.equal(await get("/"), 200));
  return {
    database,
    first,
    deploy,
    get,
    url: `http://${address}`,
    /** Adds the users 1 to `count`, whose name and password are `user` and that id. @param {number} count */
    addUsers(count) {
      const code = `for id in range(1, ${count + 1}): User.objects.create_user(f"user{id}", id=id, password=f"user{id}")`;
      return run(join(PYTHON, "python"), ["manage.py", "shell", "-c", code], { cwd, env });
    },
    /** The time and the status of each response, by Traefik's own log. */
    responses: () =>
      readFileSync(accessLog, "utf8")
        .split("\n")
        .slice(0, -1)
        .map((line) => JSON.parse(line))
        .map((line) => ({ at: Date.parse(line.StartUTC), status: Number(line.DownstreamStatus) })),
    /** @param {string} table */
    job: (table) =>
      run(
        join(PYTHON, "opentelemetry-instrument"),
        ["python", join(ROOT, "tests/foreign/drills/job.py"), database.url, table],
        { cwd, env: { ...env, OTEL_SERVICE_NAME: "reports", OTEL_PYTHON_DISABLED_INSTRUMENTATIONS: "django" } },
      ),
    stop: () => proxy.stop().then(database.stop),
  };
}
