"""Sends the same spans to several builds in turns: CPU and bytes per span until archived, and after maintenance.

    python bench/spans.py REQUESTS_DIR SPANS target/release/watershed [OTHER_BUILD...]

The folder has OTLP export requests, `*.pb`, with SPANS spans in total. Files settle only if the
spans' hour is over. Prints JSON.
"""

import argparse
import tempfile
from pathlib import Path
from typing import Any

from node import print_report, serve
from otlp import SETTINGS, ingest


def main(requests: Path, spans: int, binaries: list[str], rounds: int) -> None:
    runs: dict[str, list[Any]] = {Path(binary).name: [] for binary in binaries}
    for binary in binaries * rounds:
        with tempfile.TemporaryDirectory(dir=".") as folder, serve(binary, folder, SETTINGS) as node:
            bodies = (path.read_bytes() for path in sorted(requests.glob("*.pb")))
            runs[Path(binary).name].append(ingest(node, "/v1/traces", bodies, spans))
    print_report({"spans": spans, "runs": runs})


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("requests", type=Path)
    parser.add_argument("spans", type=int)
    parser.add_argument("binaries", nargs="+")
    parser.add_argument("--rounds", type=int, default=2)
    main(**vars(parser.parse_args()))
