"""Uses the command line on a terminal of 80 columns. Arguments: scenario, the node's process id."""

import contextlib
import os
import signal
import sys

import pexpect


def start(arguments, **variables):
    environment = {**os.environ, "TERM": "xterm", "NO_COLOR": "", "PAGER": "", **variables}
    return pexpect.spawn(
        f"watershed {arguments}", env=environment, dimensions=(24, 80), encoding="utf-8", timeout=60
    )


@contextlib.contextmanager
def frozen_node():
    os.kill(int(sys.argv[2]), signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(int(sys.argv[2]), signal.SIGCONT)


def prompt():
    def enter(keys, expected):
        session.expect_exact("watershed> ")
        session.send(keys)
        session.expect_exact(expected)

    session = start("sql")
    enter("SELECT nonsense;\r", "watershed:")
    with frozen_node():
        enter("SELECT 1;\r", "working")
        session.sendintr()
        session.expect_exact("cancelled")
    enter("SELECT count(event_na\t) + count(json_num\t'{}', 'a')) AS n\rFROM events;\r", "| 100 |")
    enter("\x04", pexpect.EOF)
    session = start("sql")
    enter("\x1b[A\r", "| 100 |")
    enter("\\q\r", pexpect.EOF)


def tables():
    sql = "'SELECT * FROM events'"
    fitted = start(f"query {sql}").read()
    assert max(map(len, fitted.replace("\x1b[K", "").splitlines())) <= 80 and "--wide" in fitted, fitted
    assert len(start(f"query --wide {sql}").read().rstrip().split("\n")[-2]) > 2000
    assert "104\r\n" in start(f"query --columns id {sql}", PAGER="wc -l").read()[-30:]
    assert "| id " in start(f"query --no-pager {sql}", PAGER="wc -l").read()
    assert "| 1 |" in start("query 'SELECT 1 AS n'", PAGER="wc -l").read()


def colour():
    assert "\x1b[1;31m" in start("config --set a=1").read()
    assert "\x1b[1;31m" not in start("config --set a=1", NO_COLOR="1").read()


def progress():
    with frozen_node():
        session = start("lake stats")
        session.expect(r"working \(\d+ s\)")
    session.expect_exact("partition")


def first_key():
    def create(arguments, answer=None, **variables):
        session = start(f"keys create {arguments}", **variables)
        if answer is not None:
            session.expect_exact("[y/N] ")
            session.send(answer)
        output = session.read()
        return session.wait(), output

    ingest = "--tenant acme --scope ingest"
    for arguments, answer, key in [
        (ingest, "\r", ""),
        (ingest, "\x04", "left-from-another-node"),
        ("--tenant acme --scope admin", "n\r", ""),
        ("--tenant * --scope admin --expires 1d", "no\r", ""),
    ]:
        assert create(arguments, answer, WATERSHED_KEY=key)[0] == 1
    assert start("keys list --json").read().rstrip().endswith("[]")
    status, output = create(ingest, "y\r")
    assert status == 0 and "created key" in output, output


def deletion():
    def delete(arguments, answer=None):
        session = start(f"lake delete --tenant default {arguments}")
        if arguments == "--text -":
            session.expect_exact("enter the text:")
            session.send("no such text\r")
        session.expect_exact(" rows would be deleted")
        if answer is not None:
            session.expect_exact("[y/N] ")
            session.send(answer)
        output = session.read()
        return session.wait(), output

    assert delete("", "\r")[0] == 1
    assert delete("--text -", "n\r")[0] == 1
    assert delete("--actor absent --yes")[0] == 0
    status, output = delete("", "y\r")
    assert status == 0 and "100 rows removed" in output, output


def no_question():
    """Its further arguments are those of `keys create`."""
    output = start(f"keys create {' '.join(sys.argv[3:])}").read()
    assert "created key" in output, output


globals()[sys.argv[1]]()
