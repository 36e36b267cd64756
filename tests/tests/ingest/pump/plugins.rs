//! Both plugins give the same events, and no publication of ours breaks the application.

use super::*;

const SCHEMA: &str = r#"
    CREATE TYPE "Mood" AS ENUM ('ok'); CREATE DOMAIN cents AS int;
    CREATE TABLE kinds (id bigint PRIMARY KEY, a smallint, b numeric(30, 2), c float8, d bool, e bytea, f varchar(9), g timestamptz,
      h interval, i uuid, j jsonb, k json, l int[], m "Mood", n cents, o inet, "P q" text, large text);
    ALTER TABLE kinds ALTER large SET STORAGE EXTERNAL;
    CREATE TABLE whole (id int PRIMARY KEY, note text); ALTER TABLE whole REPLICA IDENTITY FULL;
    CREATE TABLE heap (note text); ALTER TABLE heap REPLICA IDENTITY FULL;
    CREATE TABLE indexed (id int PRIMARY KEY, mail text NOT NULL UNIQUE, n int); ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_mail_key;
    CREATE TABLE orders (id int, year int, PRIMARY KEY (year, id)) PARTITION BY LIST (year);
    CREATE TABLE orders_1 PARTITION OF orders FOR VALUES IN (1);
    CREATE PUBLICATION everything FOR ALL TABLES;"#;
const CHANGES: &str = r#"
    INSERT INTO kinds VALUES (9007199254740993, -1, 12345678901234567890.10, 1e-300, true, '\x00ff', E'ä"\\\n\x01', '2024-02-29 12:00:01.5+01',
      '1 day', gen_random_uuid(), '{"a": [1.10]}', '{"b" : null}', '{{1,2},{3,4}}', 'ok', 5, '10.0.0.1', '', repeat('x', 9000));
    INSERT INTO kinds (id) VALUES (2); UPDATE kinds SET d = false; UPDATE kinds SET id = 3 WHERE id = 2; DELETE FROM kinds;
    INSERT INTO whole VALUES (1, 'a'); UPDATE whole SET note = NULL; DELETE FROM whole;
    COPY heap FROM stdin;
a
a
\.
    UPDATE heap SET note = 'b'; TRUNCATE heap, whole;
    INSERT INTO indexed VALUES (1, 'a@b', 1); UPDATE indexed SET n = 2; DELETE FROM indexed;
    BEGIN; SELECT pg_logical_emit_message(true, 'traceparent', '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01');
    CREATE TABLE orders_2 PARTITION OF orders FOR VALUES IN (2); INSERT INTO orders VALUES (1, 1), (2, 2); COMMIT;
    UPDATE orders SET year = 2 WHERE id = 1; TRUNCATE orders_1; TRUNCATE orders;
    ALTER TABLE whole ADD more date; INSERT INTO whole VALUES (2, 'b', '2024-02-29');"#;

#[tokio::test(flavor = "multi_thread")]
async fn wal2json_and_pgoutput_give_the_same_events() {
    let pair = Pair::new(Release::Debian, SCHEMA).await;
    let flags = [
        "--create-slot",
        "--publication",
        "everything",
        "--tenant",
        "pgoutput",
    ];
    let pumps = [
        pair.pump(&[]).await,
        Pump::start(&pair.postgres.url, "other", &pair.server.http, &flags),
    ];
    logged(&pumps[1], "streaming").await;
    assert_eq!(
        pair.postgres
            .psql("SELECT plugin FROM pg_replication_slots ORDER BY 1"),
        "pgoutput\nwal2json"
    );
    pair.postgres.psql(CHANGES);
    pair.settle().await;
    let order = "FROM events ORDER BY db_version, db_lsn, context.ordinal NULLS FIRST";
    let all = format!(
        "SELECT concat_ws('|', CASE WHEN db_operation <> 'GAP' THEN id END, timestamp, event_name, db_name, db_row_id, db_lsn, db_version, db_before, db_after,
          transaction_id, trace_id, context.types, context.pk, context.partition, context.database, context.reason) {order}"
    );
    let other = pair.client.clone().with_tenant("pgoutput").unwrap();
    let (first, second) = (texts(&pair.client, &all).await, texts(&other, &all).await);
    first
        .iter()
        .zip(&second)
        .for_each(|(first, second)| assert_eq!(first, second));
    assert_eq!((first.len(), second.len()), (26, 26));
    let keys = format!("SELECT concat_ws(' ', event_name, db_row_id, context.partition) {order}");
    assert_eq!(
        texts(&other, &keys).await[16..25],
        [
            "indexed.INSERT a@b",
            "indexed.UPDATE a@b",
            "indexed.DELETE a@b",
            r#"orders.INSERT {"id":1,"year":1} orders_1"#,
            r#"orders.INSERT {"id":2,"year":2} orders_2"#,
            r#"orders.DELETE {"id":1,"year":1} orders_1"#,
            r#"orders.INSERT {"id":1,"year":2} orders_2"#,
            "cdc.GAP",
            "orders.TRUNCATE",
        ]
    );
}

/// The command reads each truncation when the partitions are no longer those of its time.
#[tokio::test(flavor = "multi_thread")]
async fn truncation_is_whole_exactly_if_it_left_no_row() {
    let cases = [
        ("added", "TRUNCATE @; +", "TRUNCATE"),
        ("added_at_once", "BEGIN; TRUNCATE @; + COMMIT", "TRUNCATE"),
        ("dropped", "+ TRUNCATE @_1; DROP TABLE @_1", "GAP"),
        ("kept", "+ TRUNCATE @_1", "GAP"),
        ("kept_at_once", "BEGIN; + TRUNCATE @_1; COMMIT", "GAP"),
    ];
    let create = "CREATE TABLE @ (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE @_1 PARTITION OF @ FOR VALUES IN (1);";
    let add = "CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (2); INSERT INTO @ VALUES (2);";
    for release in [Release::Debian, Release::Newest] {
        let schema = cases.map(|(table, ..)| create.replace('@', table));
        let pair = Pair::new(release, &schema.concat()).await;
        let pump = pair.pump(&[]).await;
        pump.signal("STOP");
        for (table, statements, _) in cases {
            pair.postgres
                .psql(&statements.replace('+', add).replace('@', table));
        }
        pump.signal("CONT");
        pair.settle().await;
        let events = "SELECT DISTINCT db_table || ' ' || db_operation FROM events WHERE db_operation <> 'INSERT' ORDER BY 1";
        assert_eq!(
            texts(&pair.client, events).await,
            cases.map(|(table, _, operation)| format!("{table} {operation}"))
        );
    }
}

/// Tables whose updates PostgreSQL would refuse if they were published, and those like them that it would not.
fn tables(prefix: &str) -> (String, [String; 7]) {
    let schema = "
        CREATE TABLE @keyless (id int, n int);
        CREATE TABLE @nothing (id int PRIMARY KEY, n int); ALTER TABLE @nothing REPLICA IDENTITY NOTHING;
        CREATE TABLE @deferred (id int PRIMARY KEY DEFERRABLE, n int);
        CREATE TABLE @virtual (id int, n int, v int GENERATED ALWAYS AS (n) VIRTUAL); ALTER TABLE @virtual REPLICA IDENTITY FULL;
        CREATE TABLE @parted (id int, n int) PARTITION BY LIST (id); ALTER TABLE @parted REPLICA IDENTITY FULL;
        CREATE TABLE @parted_1 PARTITION OF @parted DEFAULT;
        CREATE TABLE @stored (id int, n int, s int GENERATED ALWAYS AS (n) STORED); ALTER TABLE @stored REPLICA IDENTITY FULL;
        CREATE TABLE @keyed (id int PRIMARY KEY, n int); CREATE TABLE @child () INHERITS (@keyed);";
    let names = [
        "keyless", "nothing", "deferred", "virtual", "parted", "stored", "keyed",
    ];
    (
        schema.replace('@', prefix),
        names.map(|name| format!("{prefix}{name}")),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn own_publications_never_make_an_update_fail_and_what_they_leave_out_is_a_gap() {
    let ((early, first), (late, second)) = (tables("early_"), tables("late_"));
    let pair = Pair::new(Release::Newest, &early).await;
    let pump = pair.pump(&[]).await;
    pair.postgres.psql(&late);
    logged(&pump, r#"updates\" ADD TABLE ONLY public.late_keyed"#).await;
    pair.settle().await;
    assert_eq!(pair.gaps().await, [""; 0]);
    for table in first.iter().chain(&second) {
        pair.postgres.psql(&format!(
            "INSERT INTO {table} VALUES (1, 1); UPDATE {table} SET n = 2; DELETE FROM {table}"
        ));
    }
    arrived(&pair.client, "db_operation = 'GAP'", 10).await;
    let operations = "SELECT db_table || ' ' || string_agg(db_operation, ' ' ORDER BY db_version) FROM events GROUP BY db_table";
    let found = texts(&pair.client, operations).await;
    for (at, table) in first.iter().enumerate().chain(second.iter().enumerate()) {
        let expected = format!(
            "{table} INSERT {}",
            if at < 5 { "GAP" } else { "UPDATE DELETE" }
        );
        assert!(found.contains(&expected), "{expected}: {found:?}");
    }

    // Without the event trigger, the command itself removes a table that has lost its key.
    pair.postgres.psql(
        "CREATE TABLE filled AS SELECT 1 AS id; ALTER EVENT TRIGGER watershed DISABLE;
         ALTER TABLE early_keyed DROP CONSTRAINT early_keyed_pkey",
    );
    logged(&pump, "DROP TABLE ONLY public.early_keyed").await;
    pair.postgres.psql("UPDATE early_keyed SET n = 3");
    arrived(
        &pair.client,
        "db_table = 'filled' AND db_operation = 'GAP'",
        1,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn migration_that_drops_a_key_fails_no_update_while_the_command_is_stopped() {
    let migrations = [
        ("a", "ALTER TABLE a DROP CONSTRAINT a_pkey"),
        ("b", "ALTER TABLE b DROP COLUMN id"),
        ("c", "ALTER TABLE c REPLICA IDENTITY NOTHING"),
        ("d", "DROP INDEX d_id"),
        ("e", "ALTER TABLE e_0 REPLICA IDENTITY NOTHING"),
    ];
    let schema = "CREATE ROLE app; GRANT CREATE ON SCHEMA public TO app; SET ROLE app;
        CREATE TABLE a (id int PRIMARY KEY, n int); CREATE TABLE b (LIKE a INCLUDING ALL);
        CREATE TABLE c (LIKE a INCLUDING ALL); CREATE TABLE kept (LIKE a INCLUDING ALL);
        CREATE TABLE d (LIKE a); CREATE UNIQUE INDEX d_id ON d (id); ALTER TABLE d REPLICA IDENTITY USING INDEX d_id;
        CREATE TABLE e (LIKE a INCLUDING ALL) PARTITION BY LIST (id); CREATE TABLE e_0 PARTITION OF e DEFAULT;
        INSERT INTO a VALUES (1, 1); INSERT INTO b TABLE a; INSERT INTO c TABLE a; INSERT INTO d TABLE a;
        INSERT INTO e TABLE a; INSERT INTO kept TABLE a;";
    let pair = Pair::new(Release::Newest, schema).await;
    drop(pair.pump(&[]).await);
    for (table, migration) in migrations {
        pair.postgres.psql(&format!(
            "SET ROLE app; {migration}; UPDATE {table} SET n = 2; DELETE FROM {table}"
        ));
    }
    pair.postgres.psql("UPDATE kept SET n = 2");
    let _pump = pair.pump(&[]).await;
    arrived(&pair.client, "db_operation = 'GAP'", 5).await;
    pair.settle().await;
    let events = "SELECT DISTINCT db_table || ' ' || db_operation FROM events ORDER BY 1";
    assert_eq!(
        texts(&pair.client, events).await,
        ["a GAP", "b GAP", "c GAP", "d GAP", "e GAP", "kept UPDATE"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_has_only_the_rows_and_columns_of_a_publication() {
    let schema = "CREATE TABLE t (id int PRIMARY KEY, shown int, salary int); INSERT INTO t VALUES (1, 1, 1), (2, 2, 2);
        CREATE TABLE other AS SELECT 1 AS id; CREATE PUBLICATION part FOR TABLE t (id, shown) WHERE (id > 1)";
    for release in [Release::Debian, Release::Newest] {
        let pair = Pair::new(release, schema).await;
        let _pump = pair.pump(&["--publication", "part", "--snapshot"]).await;
        assert_eq!(
            texts(&pair.client, "SELECT db_after FROM events").await,
            [r#"{"id":2,"shown":2}"#]
        );
    }
}
