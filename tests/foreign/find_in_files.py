"""Prints, as JSON, the files below a folder that contain a text, in their bytes or once they are decoded.

Usage: find_in_files.py FOLDER TEXT
"""

import json
import sys
from pathlib import Path

import pyarrow.parquet as pq
from pyiceberg.avro.file import AvroFile
from pyiceberg.io.pyarrow import PyArrowFileIO


def decoded(path, content):
    if content.startswith(b"PAR1"):
        return repr(pq.ParquetFile(path).read().to_pydict())
    if content.startswith(b"Obj\x01"):
        with AvroFile(PyArrowFileIO().new_input(str(path))) as records:
            return repr(list(records))
    return ""


def contains(path, text):
    try:
        content = path.read_bytes()
        return text.encode() in content or text in decoded(path, content)
    except FileNotFoundError:
        return False


print(json.dumps([str(path) for path in Path(sys.argv[1]).rglob("*") if path.is_file() and contains(path, sys.argv[2])]))
