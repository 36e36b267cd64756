"""Opens every view of the console in Chromium, over a busy day and under ingest.

    python bench/busy_views.py FOLDER BINARY [--nodes 3] [--bucket] [--rate 2000]

FOLDER has a day of busy_day.py, or its months of a product: then only the views of analytics are opened.
With --bucket or several nodes, a backup of it is restored into the delayed bucket. Prints the time of
each view and the peak memory of each node, and fails if a view shows an error. Needs numpy, Node.js and
`cargo xtask prepare --system`.
"""

import argparse
import json
import os
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from busy import analytics, events, folder
from busy.client import iso
from node import Node, print_report

TOUR_MAX_S = 3600


def start(stack: ExitStack, options: argparse.Namespace, settings: list[str]) -> list[Node]:
    binary, data = options.binary, options.folder / "node"
    folder.copy(options.folder / "kept", data)
    stack.callback(folder.remove, data)
    is_local = options.nodes == 1 and not options.bucket
    members = [(data, [])] if is_local else folder.move_to_bucket(stack, binary, data, options.nodes)
    return folder.serve_all(stack, binary, members, [*settings, "memory_budget=1GiB"])


def main(options: argparse.Namespace) -> None:
    options.folder = options.folder.resolve()
    day = json.loads((options.folder / "day.json").read_text())
    load, pause_s = events.Day(day["seed"] + 1, day["timed_ids"]), events.BATCH_EVENTS / options.rate
    with ExitStack() as stack:
        nodes = start(stack, options, folder.settings_of(day))
        began, sent = time.time(), 0
        known: dict[str, object] = {"trace": events.TRACE, "session": events.SESSION, "user": events.USER, "steps": events.STEPS}
        known |= {"http": nodes[0].url, "from": iso(day["from_s"]), "to": iso(began + TOUR_MAX_S)}
        if day["product"]:
            known |= {"steps": analytics.STEPS, "isProduct": True}
        command = ["node", str(Path(__file__).parents[1] / "tests/console/busy.mjs"), json.dumps(known)]
        tour = stack.enter_context(subprocess.Popen(command, env=os.environ | {"CONSOLE_DEADLINE_MS": "150000"}))
        stack.callback(tour.terminate)
        for batch in range(int(TOUR_MAX_S / pause_s)):
            if tour.poll() is not None:
                break
            users = load.rng.integers(0, events.USERS, events.BATCH_TRACES)
            sent += folder.send(nodes[batch % len(nodes)], load.batch(batch % events.VARIANTS, time.time() - pause_s, pause_s, users))
            time.sleep(max(0, began + (batch + 1) * pause_s - time.time()))
        print_report({"events_per_s": round(sent / (time.time() - began)), "peak_mib": [node.peak_mib() for node in nodes]})
        sys.exit(tour.poll() != 0)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("binary")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--bucket", action="store_true")
    parser.add_argument("--rate", type=int, default=2000, help="new events a second")
    main(parser.parse_args())
