"""record.py LANGUAGE...: runs two builds of each program with each SDK, and writes their requests to recorded/."""

import base64
import gzip
import json
import os
import re
import shutil
import subprocess
import sys
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from google.protobuf.json_format import MessageToDict
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

HERE = Path(__file__).resolve().parent
BUGS_PER_LANGUAGE = 12
VALUES = {1: {"ID": "1042", "NAME": "Brien"}, 2: {"ID": "78315", "NAME": "Sullivan"}}
# Go is deployed without its sources, as usual.
COMPILE = {
    "go": "go build -mod=mod -o shop . && rm -r main.go store",
    "java": "javac -g -proc:none -d . *.java",
    "installed": "python3 -m venv env && env/bin/pip install --disable-pip-version-check -q . && rm -r depot",
}
RUN = {
    "python": [sys.executable, "main.py"],
    "node": ["node", "main.mjs"],
    "installed": ["env/bin/depot"],
    "messages": ["node", "main.mjs"],
    "browser": ["node", "drive.mjs"],
    "go": ["./shop"],
    "java": ["java", "com.example.shop.Main"],
}
compact = partial(json.dumps, separators=(",", ":"))


class Handler(SimpleHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.headers["Transfer-Encoding"] == "chunked":
            while size := int(self.rfile.readline(), 16):
                body += self.rfile.read(size + 2)[:-2]
            self.rfile.readline()
        if self.headers["Content-Encoding"] == "gzip":
            body = gzip.decompress(body)
        self.server.requests.append((self.path, self.headers.get("Content-Type", ""), body))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def otlp_json(body):
    text = compact(MessageToDict(ExportTraceServiceRequest.FromString(body), use_integers_for_enums=True))
    return re.sub(r'("(?:trace|span)Id":")([^"]+)', lambda match: match[1] + base64.b64decode(match[2]).hex(), text)


def trim(envelope):
    header, item, event = map(json.loads, envelope.strip().split("\n"))
    event.pop("modules", None)
    event.pop("breadcrumbs", None)
    exceptions = event.get("exception", [])
    for exception in exceptions["values"] if isinstance(exceptions, dict) else exceptions:
        for frame in (exception.get("stacktrace") or {}).get("frames", []):
            for key in ["vars"] if frame.get("in_app") else ["vars", "pre_context", "post_context"]:
                frame.pop(key, None)
    if "length" in item:
        item["length"] = len(compact(event))
    return "".join(compact(part) + "\n" for part in (header, item, event))


def change(source):
    """Moves all lines, and adds code that changes minified names and the numbers of Java's lambdas."""
    text = "\n\n\n" + source.read_text().replace("\n\n", "\n\n\n")
    if source.name == "helpers.mjs":
        text = f'function flag(key) {{ return key === "{"wqzk" * 200}"; }}\nglobalThis.flag = flag;' + text
    source.write_text(re.sub(r"class (Shop|Main) \{", r"\g<0>\n    static Runnable hook = () -> {};", text))


def deploy(language, build, folder):
    shutil.copytree(HERE / language, folder, dirs_exist_ok=True)
    for source in folder.rglob("*.*") if build == 2 else []:
        change(source)
    if language in COMPILE:
        subprocess.run(COMPILE[language], shell=True, cwd=folder, check=True)
    if language in ("node", "messages", "browser"):
        (folder / "node_modules").symlink_to(os.environ["NODE_MODULES"])
    if language == "browser":
        (folder / "public").mkdir()
        command = "cargo run -q -p watershed-sources --example transform -- /snippet.js"
        (folder / "public/snippet.js").write_bytes(subprocess.check_output(command.split(), cwd=HERE))
    for name in ("sentry.mjs", "otlp.mjs") if language in ("messages", "browser") else ():
        shutil.copy(HERE / "node" / name, folder)


def run(language, build, sdk, folder):
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Handler, directory=folder / "public")) as server:
        server.requests = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        env = VALUES[build] | {
            "PATH": os.environ["PATH"],
            "CLASSPATH": ".:" + os.environ.get("CLASSPATH", ""),
            "HOSTNAME": "shop",
            "SDK": sdk,
            "BUILD": str(build),
            "SENTRY_DSN": f"http://key@127.0.0.1:{server.server_port}/1",
            "SENTRY_RELEASE": str(build),
            "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{server.server_port}",
            "OTEL_RESOURCE_ATTRIBUTES": f"service.name=shop,service.version={build}",
        }
        subprocess.run(RUN[language], cwd=folder, env=env, check=True)
        server.shutdown()
    for path, content_type, body in server.requests:
        content_type, body = (
            ("application/json", otlp_json(body)) if "protobuf" in content_type else (content_type, body.decode())
        )
        if bug := re.search(rf'"({language}/[a-z-]+)"', body):
            body = trim(body) if sdk == "sentry" else body
            yield {"bug": bug[1], "build": build, "sdk": sdk, "path": path, "content_type": content_type, "body": body}


def record(language, build):
    folder = Path(f"/srv/shop-{build}")
    folder.mkdir()
    try:
        deploy(language, build, folder)
        for sdk in ["sentry", "otlp"] + ["script"] * (language == "browser"):
            rows = list(run(language, build, sdk, folder))
            assert len(rows) == BUGS_PER_LANGUAGE, (sdk, [row["bug"] for row in rows])
            yield from rows
        if language == "browser":
            maps = HERE / f"recorded/maps/{build}/assets"
            shutil.rmtree(maps, ignore_errors=True)
            shutil.copytree(folder / "public/assets", maps, ignore=shutil.ignore_patterns("*.js"))
    finally:
        shutil.rmtree(folder)


for language in sys.argv[1:]:
    lines = [compact(row) + "\n" for build in VALUES for row in record(language, build)]
    (HERE / f"recorded/{language}.jsonl").write_text("".join(lines))
