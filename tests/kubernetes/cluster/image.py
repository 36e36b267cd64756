"""image.py OUT NAME PROGRAM…: an image archive with programs in /usr/bin and their shared libraries. The first is its entry point."""

import hashlib
import io
import json
import os
import re
import subprocess
import sys
import tarfile
from pathlib import Path


def archive(files: dict[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for path, data in files.items():
            info = tarfile.TarInfo(path.lstrip("/"))
            info.mode, info.size = 0o755, len(data)
            tar.addfile(info, io.BytesIO(data))
    return buffer.getvalue()


def libraries(program: str) -> set[str]:
    # ldd calls some programs static that still need the loader.
    script = 'ldd "$0"; readelf -l "$0" | grep interpreter'
    listing = subprocess.run(["sh", "-c", script, program], capture_output=True, text=True, check=False)
    return set(re.findall(r"/[^\s\]]+\.so[.\d]*", listing.stdout))


def main(out: str, name: str, *programs: str) -> None:
    sources = {f"/usr/bin/{Path(program).name}": program for program in programs}
    entry = next(iter(sources))
    sources |= {path: path for program in programs for path in sorted(libraries(program))}
    layer = archive({path: Path(source).read_bytes() for path, source in sources.items()})
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine],
        "os": "linux",
        "config": {"Entrypoint": [entry], "Env": ["PATH=/usr/bin"], "User": "65535:65535"},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    files = {"layer.tar": layer, "config.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()}
    Path(out).write_bytes(archive(files))


main(*sys.argv[1:])
