"""Writes the figures in `bench/results` into the pages, between `<!-- figures: NAME -->` and `<!-- end -->`.

    python bench/publish.py [--check]

It fails if a block of `figures.py` does not appear exactly once, or if a page has a CPU time outside
a block. With `--check` it writes nothing, and also fails if a page differs from the results.
"""

import argparse
import json
import re
import sys
from pathlib import Path

from figures import BLOCKS, Json

ROOT = Path(__file__).resolve().parent.parent
RESULTS = ROOT / "bench/results"
BLOCK = re.compile(r"<!-- figures: (\w+) -->.*?<!-- end -->", re.DOTALL)
CPU_TIME = re.compile(r"\d[\d .]* (?:µs|(?:ms|s) of CPU|CPU (?:ms|s|seconds))\b")
# Its times are those of pyarrow.
OF_OTHER_PROGRAMS = {"docs/internals/decisions/parquet-encodings.md"}


def load() -> Json:
    """The result of each part by its name, and under `parts` their whole files."""
    parts = {path.stem: json.loads(path.read_text()) for path in sorted(RESULTS.glob("*.json"))}
    return {name: part["result"] for name, part in parts.items()} | {"parts": parts}


def main(check: bool) -> None:
    results, names, faults = load(), list[str](), []

    def render(block: re.Match[str]) -> str:
        names.append(block[1])
        return f"<!-- figures: {block[1]} -->\n{BLOCKS[block[1]](results)}\n<!-- end -->"

    for path in [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]:
        page, text = str(path.relative_to(ROOT)), path.read_text(encoding="utf-8")
        if page not in OF_OTHER_PROGRAMS:
            faults += [f"{page}: `{time}` belongs in a block of bench/figures.py" for time in CPU_TIME.findall(BLOCK.sub("", text))]
        if (new := BLOCK.sub(render, text)) == text:
            continue
        if check:
            faults.append(f"{page}: its figures differ from bench/results; run bench/publish.py")
        else:
            path.write_text(new, encoding="utf-8")
    faults += [f"the block `{name}` appears {names.count(name)} times, not once" for name in BLOCKS if names.count(name) != 1]
    if faults:
        sys.exit("\n".join(faults))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true")
    main(**vars(parser.parse_args()))
