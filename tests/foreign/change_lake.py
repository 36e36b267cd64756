"""Changes the table `events` with PyIceberg, as another engine's user would. Prints the step's result as JSON.

Usage: change_lake.py LAKE_FOLDER STEP
"""

import json
import sys
import uuid
from pathlib import Path

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.types import ListType, LongType, MapType, NestedField, StringType, StructType

lake = Path(sys.argv[1])
table = SqlCatalog("watershed", uri=f"sqlite:///{lake}/catalog.db", warehouse=f"file://{lake}/warehouse").load_table("watershed.events")


def replace_rows(rows):
    """`Table.overwrite` needs the package pyiceberg-core for this table, so pyarrow writes the file."""
    path = lake / f"{uuid.uuid4()}.parquet"
    pq.write_table(rows, path)
    table.delete()
    table.add_files([f"file://{path}"])


def own_values(event):
    return {"tags": [event, "b"], "place": {"city": event, "zone": "z"}, "scores": [(event, 1)], "note": event}


def add_columns():
    """Adds columns of every shape, and rewrites all rows with values in them and the table's own Arrow types."""
    with table.update_schema() as schema:
        schema.add_column("tags", ListType(1, StringType(), element_required=False))
        schema.add_column("place", StructType(NestedField(1, "city", StringType()), NestedField(2, "zone", StringType())))
        schema.add_column("scores", MapType(1, StringType(), 2, LongType(), value_required=False))
        schema.add_column("note", StringType())
        schema.move_first("tags")
    rows = [row | own_values(row["id"]) for row in table.scan().to_arrow().to_pylist()]
    replace_rows(pa.Table.from_pylist(rows, table.schema().as_arrow()))
    swap("place.city", "place.zone")
    table.update_schema().add_column(("place", "country"), StringType()).commit()


def rows_with_own_values():
    rows = table.scan(row_filter="note IS NOT NULL").to_arrow().to_pylist()
    for row in rows:
        expected = own_values(row["id"]) | {"place": {"zone": row["id"], "city": "z", "country": None}}
        assert {name: row[name] for name in expected} == expected, row
    return len(rows)


def swap(one, other):
    first, second = (name.rpartition(".")[2] for name in (one, other))
    table.update_schema().rename_column(one, "swapped").commit()
    table.update_schema().rename_column(other, first).commit()
    table.update_schema().rename_column(one.removesuffix(first) + "swapped", second).commit()


def rewrite():
    replace_rows(table.scan().to_arrow().cast(table.schema().as_arrow()))


def rename_columns():
    table.update_schema().rename_column("actor_name", "person").rename_column("ns", "tenant").commit()
    swap("actor_id", "session_id")
    with table.update_schema() as schema:
        schema.add_column("actor_name", LongType())
        schema.update_column("_shard", LongType())
        schema.update_column("id", required=False)
        schema.move_first("_seq")
    table.update_spec().rename_field("timestamp_hour", "when").commit()
    rewrite()


def renamed_values():
    rows = table.scan().to_arrow()
    return {name: sorted(pc.unique(rows[name]).drop_null().to_pylist()) for name in ("person", "session_id", "actor_name")}


def add_file_without_ids():
    """Replaces the rows by a plain Parquet file, whose names only the name mapping knows afterwards."""
    rows = table.scan().to_arrow()
    plain = pa.schema([pa.field(field.name, field.type, field.nullable) for field in rows.schema])
    replace_rows(pa.Table.from_arrays(rows.columns, schema=plain))
    table.update_schema().rename_column("actor_name", "person").rename_column("actor_id", "user").commit()


def drop_column():
    table.update_schema().delete_column("actor_name").commit()
    table.update_schema().add_column("actor_name", LongType()).commit()


def restored_values():
    return pc.count(table.scan().to_arrow()["watershed_actor_name"]).as_py()


def require_column():
    table.update_schema(allow_incompatible_changes=True).add_column("must", StringType(), required=True).commit()


def make_optional():
    table.update_schema().update_column("must", required=False).commit()


def partition_by_tenant():
    table.update_spec().add_identity("ns").commit()


def delete_all_but_ann():
    replace_rows(table.scan(row_filter="actor_id = 'ann'").to_arrow())


def tag():
    table.manage_snapshots().create_tag(table.current_snapshot().snapshot_id, "audit").commit()


def version_3():
    """PyIceberg cannot write this version, so the metadata file is edited."""
    metadata = json.loads(Path(table.metadata_location.removeprefix("file://")).read_text())
    Path(table.metadata_location.removeprefix("file://")).write_text(json.dumps(metadata | {"format-version": 3, "next-row-id": 0}))


def metrics_mode():
    return table.properties["write.metadata.metrics.default"]


print(json.dumps(globals()[sys.argv[2]]()))
