"""Measures `watershed cdc postgres` against `pg_recvlogical`. Run it as root, with Debian's PostgreSQL 15 and wal2json.

    python bench/change_capture.py BINARY [--node BINARY] [--seconds 30] [--rows 10000000]

For each plugin, both follow the same run of `pgbench` at once, and `pg_recvlogical` writes to /dev/null. The
figures are their CPU times, and the time that the node needs after `pgbench` has ended. The command then sends
one large transaction, and its peak memory is read.
"""

import argparse
import json
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from node import Node, Server, free_address, serve, wait_until

PROGRAMS = "/usr/lib/postgresql/15/bin"
PLUGINS = {
    "wal2json": ["format-version=2", "include-lsn=on", "include-xids=on", "include-timestamp=on", "include-pk=on"],
    "pgoutput": ["proto_version=1", "publication_names=everything"],
}
# An insert and three updates.
CHANGES_PER_TRANSACTION = 4


def run(program: str, *arguments: str) -> str:
    return subprocess.check_output([f"{PROGRAMS}/{program}", *arguments], text=True, stderr=subprocess.DEVNULL)


def psql(url: str, statement: str) -> str:
    return run("psql", "-XAtq", url, "-c", statement).strip()


@contextmanager
def running(command: list[str], user: str | None = None) -> Iterator[Server]:
    with subprocess.Popen(command, user=user, cwd="/", stderr=subprocess.DEVNULL) as process:
        try:
            yield Server("", process.pid)
        finally:
            process.send_signal(3 if user else 9)


@contextmanager
def postgres() -> Iterator[str]:
    with tempfile.TemporaryDirectory() as folder:
        shutil.chown(folder, "postgres")
        initdb = [f"{PROGRAMS}/initdb", folder, "--auth=trust", "--encoding=UTF8", "--no-sync"]
        subprocess.run(initdb, user="postgres", cwd="/", check=True, stdout=subprocess.DEVNULL)
        address = free_address()
        settings = ["wal_level=logical", "fsync=off", "listen_addresses=127.0.0.1", "unix_socket_directories="]
        if "output_plugin_libraries" in run("postgres", "--describe-config"):
            settings.append("output_plugin_libraries=pgoutput,wal2json")
        flags = [f"--{setting}" for setting in settings]
        with running([f"{PROGRAMS}/postgres", "-D", folder, "-p", address.split(":")[1], *flags], "postgres"):
            url = f"postgres://postgres@{address}/postgres"
            wait_until("PostgreSQL answers", lambda: subprocess.call([f"{PROGRAMS}/pg_isready", "-qd", url]) == 0)
            yield url


def wait_until_stored(node: Node, table: str, changes: int) -> None:
    count = f"SELECT count(*) AS n FROM events WHERE db_table LIKE '{table}%' AND db_operation <> 'TRUNCATE'"
    wait_until("all changes are stored", lambda: node.sql(count)[0]["n"] == changes, 0.2 + changes / 1e6)


def measure(arguments: argparse.Namespace, plugin: str) -> dict[str, object]:
    with ExitStack() as stack:
        url, folder = stack.enter_context(postgres()), stack.enter_context(tempfile.TemporaryDirectory())
        node = stack.enter_context(serve(arguments.node or arguments.binary, folder, []))
        run("pgbench", "--initialize", "--scale=4", url)
        psql(url, "CREATE TABLE large (id bigint PRIMARY KEY, note text); CREATE PUBLICATION everything FOR ALL TABLES")
        flags = ["--publication=everything"] if plugin == "pgoutput" else []
        command = [arguments.binary, "cdc", "postgres", f"--url={url}", "--slot=ours", "--create-slot", f"--to={node.url}"]
        ours = stack.enter_context(running(command + flags))
        command = [f"{PROGRAMS}/pg_recvlogical", f"--dbname={url}", "--slot=theirs", "--create-slot", "--start", "--file=/dev/null"]
        with running([*command, f"--plugin={plugin}", "--fsync-interval=0", *(f"--option={one}" for one in PLUGINS[plugin])]) as theirs:
            wait_until("both stream", lambda: psql(url, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == "2")
            before = ours.cpu_ms(), theirs.cpu_ms()
            run("pgbench", "--no-vacuum", "--client=4", f"--time={arguments.seconds}", url)
            ended = time.monotonic()
            changes = int(psql(url, "SELECT count(*) FROM pgbench_history")) * CHANGES_PER_TRANSACTION
            wait_until_stored(node, "pgbench", changes)
            behind_s = time.monotonic() - ended
            ours_ms, theirs_ms = ours.cpu_ms() - before[0], theirs.cpu_ms() - before[1]
        psql(url, f"INSERT INTO large SELECT id, md5(id::text) FROM generate_series(1, {arguments.rows}) id")
        wait_until_stored(node, "large", arguments.rows)
        return {
            "plugin": plugin,
            "changes_per_second": changes // arguments.seconds,
            "stored_after_s": round(behind_s, 2),
            "cpu_ms": round(ours_ms),
            "pg_recvlogical_cpu_ms": round(theirs_ms),
            "ratio": round(ours_ms / theirs_ms, 2),
            "rows": arguments.rows,
            "peak_mib": ours.peak_mib(),
        }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--node", help="the binary of the node, if it is another")
    parser.add_argument("--seconds", type=int, default=30)
    parser.add_argument("--rows", type=int, default=10_000_000)
    parser.add_argument("--plugin", choices=PLUGINS, action="append")
    arguments = parser.parse_args()
    for plugin in arguments.plugin or PLUGINS:
        print(json.dumps(measure(arguments, plugin)), flush=True)


if __name__ == "__main__":
    main()
