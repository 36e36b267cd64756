"""Prints every row of all tables of a lake as JSON: [[tenant, span_id, shard, seq], ...]. Usage: URI [PROPERTIES]

Nothing but the catalog's list says which tables there are, so a row in two of them is there twice.
"""

import json
import sys

from pyiceberg.catalog.rest import RestCatalog

COLUMNS = ("ns", "span_id", "_shard", "_seq")
properties = json.loads(sys.argv[2]) if len(sys.argv) > 2 else {}
catalog = RestCatalog("watershed", uri=sys.argv[1], **properties)
found = []
for table in catalog.list_tables("watershed"):
    rows = catalog.load_table(table).scan(selected_fields=COLUMNS).to_arrow()
    found.extend(zip(*(rows[column].to_pylist() for column in COLUMNS)))
print(json.dumps(found))
