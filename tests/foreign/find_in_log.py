"""Prints, as JSON, how many events the logs in a data folder have, and how often their decompressed batches have a text.

Usage: find_in_log.py FOLDER TEXT
"""

import json
import sqlite3
import sys
from pathlib import Path

import pyarrow as pa
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet


def fields(message):
    return [(field.field_number, field.data) for field in UnknownFieldSet(Empty.FromString(message))]


def batches(path):
    """The number of events and the body of each `SealedBatch`, see proto/watershed/v1/log.proto."""
    database = sqlite3.connect(path)
    if not database.execute("SELECT 1 FROM sqlite_master WHERE name = 'heads'").fetchone():
        return
    for (append,) in database.execute("SELECT payload FROM log LEFT JOIN heads USING (lsn) WHERE rows IS NOT 0"):
        for _, sealed in fields(append):
            batch = dict(fields(sealed))
            header = dict(fields(batch[1]))
            yield header[2], pa.Codec("lz4_raw").decompress(batch[2], header[8], asbytes=True)


files = [path for path in Path(sys.argv[1]).rglob("*") if path.is_file()]
found = [batch for path in files if path.open("rb").read(6) == b"SQLite" for batch in batches(path)]
matches = sum(body.count(sys.argv[2].encode()) for _, body in found)
print(json.dumps({"events": sum(events for events, _ in found), "matches": matches}))
