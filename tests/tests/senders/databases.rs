//! Debezium and wal2json on a real PostgreSQL, with the database's own output as the oracle.

use watershed_tests::debezium::{Engine, delivered_again_adds_nothing};
use watershed_tests::postgres::Postgres;
use watershed_tests::server::Server;
use watershed_tests::texts;

const TABLE: &str = "CREATE TABLE items (id numeric(6,2) PRIMARY KEY, big numeric, prices numeric(4,1)[],
        day date, opens time, seen timestamp, never timestamp, took interval, flags bit(10), place point);";
const INSERT: &str = "INSERT INTO items VALUES (12.30, -12345678901234567890.005, '{1.5,NULL}', '1969-02-28',
        '09:30:00.25', '2024-02-29 12:00:01.000001', 'infinity', '90 minutes', B'0100000011', '(1,2.5)');";
const SHOWN: &str = "SELECT row_to_json(shown) FROM (SELECT id, big, prices, day, opens, seen::text, never, took, flags,
        'POINT(1 2.5)' AS place FROM items) shown";
const STORED: &str =
    "SELECT concat_ws(' ', event_name, db_row_id, db_after) FROM events ORDER BY _seq";

#[tokio::test(flavor = "multi_thread")]
async fn wal2json_format_1_is_read() {
    let (postgres, dir) = (
        Postgres::start(&[("wal_level", "logical")]),
        tempfile::tempdir().unwrap(),
    );
    postgres.psql("CREATE TABLE t (id int PRIMARY KEY, n numeric)");
    postgres.psql("SELECT pg_create_logical_replication_slot('s', 'wal2json')");
    postgres.psql("INSERT INTO t VALUES (1, 1.10); UPDATE t SET n = 2; DELETE FROM t");
    let sent = postgres.psql("SELECT data FROM pg_logical_slot_get_changes('s', NULL, NULL, 'include-lsn', '1', 'include-pk', '1', 'include-timestamp', '1')");
    let server = Server::start(dir.path(), &[]);
    let client = server.client().await;
    let published = client.send("/v1/cdc", sent.clone().into()).await.unwrap();
    assert_eq!(published.rejected, 0);
    assert_eq!(
        texts(&client, STORED).await,
        [
            r#"t.INSERT 1 {"id":1,"n":1.10}"#,
            r#"t.UPDATE 1 {"id":1,"n":2}"#,
            "t.DELETE 1"
        ]
    );
    delivered_again_adds_nothing(&client, sent + "\n", 3).await;
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn debezium_values_look_as_in_the_database() {
        let (postgres, dir) = (
            Postgres::start(&[("wal_level", "logical")]),
            tempfile::tempdir().unwrap(),
        );
        postgres.psql(&[TABLE, INSERT].concat());
        let shown = postgres.psql(SHOWN);
        let flattened = [
            ("transforms", "flat"),
            (
                "transforms.flat.type",
                "io.debezium.transforms.ExtractNewRecordState",
            ),
        ];
        for (slot, settings, operation) in [
            ("envelope", &[][..], "READ"),
            ("flattened", &flattened, "UPSERT"),
        ] {
            let folder = dir.path().join(slot);
            let server = Server::start(&folder.join("node"), &[]);
            // The script overrides this one default of Debezium.
            let settings = [
                settings,
                &[("slot.name", slot), ("decimal.handling.mode", "precise")],
            ]
            .concat();
            Engine::start(&postgres, &server, &folder, 1, &settings).ended();
            assert_eq!(
                texts(&server.client().await, STORED).await,
                [format!("items.{operation} 12.30 {}", shown.trim())]
            );
        }
    }
}
