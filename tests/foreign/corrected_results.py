"""Checks the differences from releases against corrected_results.txt, which has each of them, and records them there.

A heading of that file is the first cell of a row in docs/upgrades/corrected-results.md. Each line below it is JSON: the
releases, `PROTOCOL TENANT: STATEMENT`, the difference and, for rows, an example of both results. The example is not
compared: a release does not change, but some of its wrong results depend on chance. If a release is even right by
chance, write `?` after its name: that difference may be absent, and stays in the record.
"""

import collections
import json
import re
from pathlib import Path
from typing import NamedTuple

PAGES = Path(__file__).resolve().parents[2] / "docs/upgrades"
RECORD = Path(__file__).with_suffix(".txt")
UNEXPLAINED = "unexplained: move each line below its correction, or correct the product"


class Difference(NamedTuple):
    release: str
    statement: str
    change: str


class Record(NamedTuple):
    correction: str = UNEXPLAINED
    is_by_chance: bool = False
    example: str = ""


def documented(releases: list[str]) -> dict[str, list[str]]:
    """The corrections, with the releases that may have the earlier result. `releases` starts with the oldest."""
    versions = re.findall(r"`(\w{7})` \| \[From (.+?)\]", (PAGES / "README.md").read_text())
    commits = {version: commit for commit, version in versions}
    rows = re.findall(r"^\| (.+?) \| ((?:early )?[\d.]+) \| ", (PAGES / "corrected-results.md").read_text(), re.MULTILINE)
    return {correction: releases[: releases.index(commits[last]) + 1] for correction, last in rows}


def read() -> dict[Difference, Record]:
    recorded, correction = {}, UNEXPLAINED
    for line in filter(None, RECORD.read_text().split("\n")):
        if line.startswith("# "):
            correction = line[2:]
        else:
            releases, statement, change, *example = json.loads(line)
            recorded |= {Difference(name.rstrip("?"), statement, change): Record(correction, name.endswith("?"), *example) for name in releases.split()}
    return recorded


def write(found: dict[Difference, str], known: dict[Difference, Record]) -> None:
    """Records the differences with their examples. Only one that is `known` has a correction."""
    records = {one: record for one, record in known.items() if record.is_by_chance}
    records |= {one: known.get(one, Record(example=example)) for one, example in found.items()}
    sections = collections.defaultdict[str, dict[tuple[str, str], list[Difference]]](dict)
    for one, record in records.items():
        sections[record.correction].setdefault((one.statement, one.change), []).append(one)
    lines = []
    for correction, entries in sorted(sections.items()):
        lines += ["", f"# {correction}"]
        for subject, same in sorted(entries.items()):
            entry = [" ".join(one.release + "?" * records[one].is_by_chance for one in same), *subject, records[same[-1]].example]
            lines.append(json.dumps([part for part in entry if part], ensure_ascii=False))
    RECORD.write_text("\n".join(lines[1:]) + "\n")


def faults(found: dict[Difference, str], releases: list[str]) -> list[str]:
    """The disagreements between these differences, the record and the table of corrections."""
    recorded, corrections = read(), documented(releases)
    wrong = [(f"not recorded {example}", one) for one, example in found.items() if one not in recorded]
    for one, (correction, is_by_chance, _) in recorded.items():
        if one not in found and not is_by_chance:
            wrong.append(("recorded, but no longer so", one))
        elif one.release not in corrections.get(correction, []):
            wrong.append((f"the table has no such correction after this release: {correction}", one))
    used = {record.correction for record in recorded.values()}
    unused = [f"no statement shows the correction of {correction}" for correction in corrections if correction not in used]
    return [f"{one.release} {one.statement}\n    {one.change}\n    {reason}" for reason, one in wrong] + unused
