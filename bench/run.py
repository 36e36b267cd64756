"""Measures the published figures, keeps them in `bench/results`, and writes them into the pages.

    python bench/run.py BINARY FOLDER [PART ...]

It measures the named parts, or else those that this binary still lacks. bench/README.md says what it needs.
"""

import argparse
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import publish
from figures import Json
from metrics import TARGET

NO_ARCHIVING = "--set=archive_rows=100000000 --set=flush_interval=1h --set=archive_bytes=8GiB"
DAYS = {
    "day": "busy_day.py {kept}/day {binary} --events=100000000 --compare --as-stored --json={json}",
    "pods": "busy_day.py {kept}/pods {binary} --series=200000 --compare --as-stored --json={json}",
    "quarter": "busy_day.py {kept}/quarter {binary} --product --compare --as-stored --json={json}",
    "year": "busy_day.py {kept}/year {binary} --product --hours=8736 --events=50000000 --set=memory_budget=1GiB --compare --as-stored --json={json}",
}
# A quick case of each day, to store it.
FIRST_CASES = {"day": "events", "pods": "jobs", "quarter": "signups", "year": "signups"}
# Only their counts are published, so they run together while the days are stored.
COUNTED = {
    "aged": "aged.py {binary} {target}/debug/examples/aged {work} 4",
    "r2": "{target}/debug/examples/r2_load {binary} r2 300 25 15",
    "resume": "resume.py absence {binary} 3000",
}
# Each of these runs alone.
TIMED = DAYS | {
    "spans": "{binary} bench ingest --until-archived --set=lake.compaction=false",
    "logs": "{binary} bench ingest --until-archived --set=lake.compaction=false --signal=logs",
    "hot": "{binary} bench ingest --seconds=5 " + NO_ARCHIVING,
    "cluster": "{binary} bench cluster ingest --seconds=15",
    "tail": "{binary} bench tail",
    "fan-out": "fan_out.py {binary} --only own topic",
    "query": "{binary} bench query --events=1000000",
    "scaling": "scaling.py {binary} --etcd={target}/foreign/kubernetes/bin/etcd --rounds=1 --events=5000000 --only=^(?!saturated)",
    "saturation": "scaling.py {binary} --rounds=1 --only=^saturated",
    "files-of-events": "compare.py {binary} {work} --events=3000000",
    "files-of-spans": "compare.py {binary} {work} --events=1000000 --spans",
    "attributes": "attributes.py {binary} {work}",
    "optimizations": "optimizations.py {binary}",
    "policies": "policies.py {binary} 3",
    "source-maps": "source_maps.py {binary} {target}/foreign/sentry/node_modules/.bin/esbuild",
    "rules": "rules.py {binary} --kinds=mixed",
    "typescript": "typescript.mjs --client={target}/foreign/worker/examples/worker --peers={target}/foreign/node",
}
PARTS = COUNTED | TIMED
SOURCES = ["Cargo.toml", "Cargo.lock", "clients", "console", "crates", "proto"]
INTERPRETERS = {".py": sys.executable, ".mjs": "node"}


def commit_of(binary: Path) -> str:
    """The last commit that changed the program. Exits if the binary cannot be its build."""

    def git(*arguments: str) -> str:
        return subprocess.check_output(["git", *arguments, "--", *SOURCES], cwd=publish.ROOT, text=True)

    commit, time_s = git("log", "-1", "--format=%h %at").split()
    if git("status", "--porcelain") or binary.stat().st_mtime < int(time_s):
        sys.exit(f"{binary} is not the build of {commit}; commit all changes of the program, and build it again")
    return commit


def describe(binary: Path) -> Json:
    """What all parts of a run have in common."""
    with binary.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    return {
        "version": subprocess.check_output([binary, "--version"], text=True).split()[1],
        "commit": commit_of(binary),
        "sha256": digest,
        "cpu": next(iter(re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())), os.uname().machine),
        "cores": os.cpu_count(),
        "memory_gib": round(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30),
    }


@dataclass
class Run:
    binary: Path
    folder: Path
    origin: Json

    def has(self, name: str) -> bool:
        path = publish.RESULTS / f"{name}.json"
        return path.exists() and json.loads(path.read_text())["origin"] == self.origin

    def execute(self, name: str, command: str) -> str | None:
        """Returns the command's JSON, or nothing if it fails."""
        work, began = self.folder / f"work-{name}", time.monotonic()
        shutil.rmtree(work, ignore_errors=True)
        work.mkdir(parents=True)
        places = {"binary": self.binary, "target": TARGET.resolve(), "kept": self.folder, "work": work, "json": work / "out.json"}
        words = [word.format_map(places) for word in command.split()]
        if interpreter := INTERPRETERS.get(Path(words[0]).suffix):
            words[:1] = [interpreter, str(publish.ROOT / "bench" / words[0])]
        with (self.folder / f"{name}.log").open("w") as log:
            has_file = "{json}" in command
            done = subprocess.run(words, cwd=work, stdout=log if has_file else subprocess.PIPE, stderr=log, text=True, check=False)
        if done.returncode:
            print(f"{name}: failed, see {log.name}", flush=True)
            return None
        text = places["json"].read_text() if has_file else done.stdout
        shutil.rmtree(work)
        print(f"{name}: {time.monotonic() - began:.0f} s", flush=True)
        return text.replace(str(self.binary), "BINARY").replace(str(self.folder), "FOLDER")

    def measure(self, name: str) -> bool:
        if (text := self.execute(name, PARTS[name])) is None:
            return False
        path = publish.RESULTS / f"{name}.json"
        runs = json.loads(path.read_text())["runs"] + 1 if self.has(name) else 1
        part = {"origin": self.origin, "runs": runs, "command": PARTS[name], "result": json.loads(text)}
        path.write_text(json.dumps(part, indent=1) + "\n")
        return True


def main(binary: Path, folder: Path, parts: list[str]) -> None:
    if unknown := set(parts) - set(PARTS):
        sys.exit(f"unknown parts: {' '.join(sorted(unknown))}; the parts are {' '.join(PARTS)}")
    origin = describe(binary)
    # A day has the prepared states of one binary.
    run = Run(binary.resolve(), folder.resolve() / origin["sha256"][:8], origin)
    names = parts or [name for name in PARTS if not run.has(name)]
    with ThreadPoolExecutor(len(DAYS) + len(COUNTED)) as pool:
        for name in DAYS.keys() & names:
            pool.submit(run.execute, f"store-{name}", f"{DAYS[name]} --only={FIRST_CASES[name]}")
        succeeded = list(pool.map(run.measure, COUNTED.keys() & names))
    succeeded += [run.measure(name) for name in names if name in TIMED]
    publish.main(check=False)
    if not all(succeeded):
        sys.exit("some parts have failed, and keep their earlier results")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path)
    parser.add_argument("folder", type=Path)
    parser.add_argument("parts", nargs="*", help=" ".join(PARTS))
    main(**vars(parser.parse_args()))
