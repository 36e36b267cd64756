"""Limits the CPU or the memory of a node as Kubernetes does. Needs root and cgroup v1."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def limited(setting: str, value: int) -> Iterator[list[str]]:
    """Yields the start of a command that runs its rest in a new cgroup below this process's."""
    controller = setting.split(".")[0]
    lines = (line.split(":") for line in Path("/proc/self/cgroup").read_text().splitlines())
    own = next(path for _, names, path in lines if controller in names.split(","))
    group = Path(tempfile.mkdtemp(prefix="watershed-bench-", dir=f"/sys/fs/cgroup/{controller}{own}"))
    try:
        (group / setting).write_text(str(value))
        yield ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs")]
    finally:
        group.rmdir()
