"""Attaches another engine to a node's Iceberg REST API and prints a table's sorted `span_id`s as JSON.

It runs in the environment `readers`. ENGINE is `pyiceberg`, `duckdb` or `clickhouse`. URL ends with `/iceberg`. S3_JSON
has `endpoint`, `region`, `access_key_id` and `secret_access_key`.

Usage: read_rest.py ENGINE URL TOKEN S3_JSON [TABLE]
"""

import json
import os
import sys
from glob import glob
from urllib.parse import urlsplit


def pyiceberg(url: str, token: str, s3: dict[str, str], table: str) -> list[str]:
    from pyiceberg.catalog.rest import RestCatalog

    settings = {"s3." + name.replace("_", "-"): value for name, value in s3.items()}
    catalog = RestCatalog("lake", uri=url, token=token, **settings)
    scan = catalog.load_table(f"watershed.{table}").scan(selected_fields=("span_id",))
    return scan.to_arrow()["span_id"].to_pylist()


def duckdb(url: str, token: str, s3: dict[str, str], table: str) -> list[str]:
    from duckdb import connect
    from duckdb_extensions import import_extension

    connection = connect(config={"autoinstall_known_extensions": False, "extension_directory": sys.prefix})
    for name in ("avro", "httpfs", "iceberg"):
        import_extension(name, con=connection)
        connection.execute(f"LOAD {name}")
    endpoint = urlsplit(s3["endpoint"])
    connection.execute(
        "CREATE SECRET (TYPE s3, KEY_ID ?, SECRET ?, REGION ?, ENDPOINT ?, USE_SSL ?, URL_STYLE 'path')",
        [s3["access_key_id"], s3["secret_access_key"], s3["region"], endpoint.netloc, endpoint.scheme == "https"],
    )
    connection.execute(
        f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT '{url}', TOKEN '{token}', ACCESS_DELEGATION_MODE 'none')"
    )
    return [row[0] for row in connection.execute(f"SELECT span_id FROM lake.watershed.{table}").fetchall()]


def clickhouse(url: str, token: str, s3: dict[str, str], table: str) -> list[str]:
    # Only the long tests install ClickHouse, beside this environment.
    sys.path += glob(os.path.dirname(sys.prefix) + "/clickhouse/lib/python*/site-packages")
    from chdb.session import Session

    with Session() as session:
        session.query("SET allow_database_iceberg = 1")
        session.query(
            f"CREATE DATABASE lake ENGINE = DataLakeCatalog('{url}/v1', '{s3['access_key_id']}', "
            f"'{s3['secret_access_key']}') SETTINGS catalog_type = 'rest', warehouse = 'watershed', "
            f"auth_header = 'Authorization: Bearer {token}', vended_credentials = false, "
            f"storage_endpoint = '{s3['endpoint']}'"
        )
        result = session.query(f"SELECT span_id FROM lake.`watershed.{table}`", "JSONCompactEachRow")
        return [json.loads(line)[0] for line in result.bytes().splitlines()]


def main(engine: str, url: str, token: str, s3: str, table: str = "events") -> None:
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    read = {"pyiceberg": pyiceberg, "duckdb": duckdb, "clickhouse": clickhouse}[engine]
    # Audit events have none.
    print(json.dumps(sorted(filter(None, read(url, token, json.loads(s3), table)))))


main(*sys.argv[1:])
