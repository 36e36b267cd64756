//! JSON, arrays, huge values and keys.

use serde_json::json;

use super::credentials::post;
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn json_and_arrays_are_searched_and_removed_by_path_and_earlier_statements_work() {
    let pair = Pair::new(Release::Debian, "CREATE TABLE t (id int PRIMARY KEY, meta jsonb, tags text[], docs json[], word jsonb, note text)").await;
    let policy = "rules: [{ name: paths, where: 'db_row_id:2', remove: ['db_after.**.phone', db_after.tags.0] }]";
    pair.client.policies().apply(policy).await.unwrap();
    let _pump = pair.pump(&[]).await;
    pair.postgres.psql(
        r#"INSERT INTO t SELECT id, '{"plan": "pro", "phone": "555"}', ARRAY['red', 'a,"b"', 'dark blue', NULL],
          ARRAY['{"phone": "555", "n": 1}'::json], '"x"', '{"plan": "text"}' FROM generate_series(1, 2) id"#,
    );
    arrived(&pair.client, "true", 2).await;
    for (condition, ids) in [
        ("search('db_after.meta.plan:pro')", "1 2"),
        ("search('db_after.docs.0.n:1')", "1 2"),
        ("search('db_after.tags:red')", "1"),
        ("search('-db_after.tags:red')", "2"),
        (r#"search('db_after.tags:"dark blue"')"#, "1 2"),
        (
            "search('db_after.tags:(a OR b OR blue OR re OR NULL) OR db_after.meta:plan OR db_after.note.plan:text')",
            "",
        ),
        ("db_after LIKE '%555%' OR data LIKE '%555%'", "1"),
        // As release 0.1.4 answers them.
        (
            "json_get(json_get(db_after, 'meta'), 'plan') = 'pro'",
            "1 2",
        ),
        (r#"db_after.meta = '{"plan": "pro", "phone": "555"}'"#, "1"),
        (r#"db_after.tags = '{red,"a,\"b\"","dark blue",NULL}'"#, "1"),
        (
            r#"db_after.word = '"x"' AND db_name = 'public' AND context.database = 'postgres'"#,
            "1 2",
        ),
    ] {
        let found = texts(
            &pair.client,
            &format!("SELECT db_row_id FROM events WHERE {condition} ORDER BY 1"),
        )
        .await;
        assert_eq!(found.join(" "), ids, "{condition}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn huge_value_is_cut_and_loses_its_credentials() {
    let pair = Pair::new(
        Release::Debian,
        "CREATE TABLE t (id int PRIMARY KEY, blob bytea, doc jsonb, note text)",
    )
    .await;
    let _pump = pair.pump(&[]).await;
    pair.postgres.psql(
        "INSERT INTO t VALUES (1, repeat('x', 9000000)::bytea, jsonb_build_object('token', 'SECRET', 'the_rest', repeat('y', 2000000)), 'whole');
         INSERT INTO t (id, note) VALUES (2, repeat('z', 3000000))",
    );
    arrived(&pair.client, "true", 2).await;
    let sql = "SELECT concat_ws(' ', length(db_after.blob), context.cut.blob, left(db_after.doc, 22), length(db_after.note)) FROM events ORDER BY db_row_id";
    assert_eq!(
        texts(&pair.client, sql).await,
        [r#"1048574 18000000 {"token": "[redacted]" 5"#, "3000000"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn value_of_debezium_without_its_key_gets_the_id_of_its_table_or_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    for (table, is_warned) in [("orders", false), ("order_items", true)] {
        let after = json!({ "customer_id": 1, "order_id": 7, "meta": r#"{"plan": "pro"}"# });
        let answer = post(
            &server,
            "/v1/cdc",
            "default",
            &json!({ "op": "c", "after": after, "source": { "table": table } }),
        );
        assert_eq!(answer.contains("without db_row_id"), is_warned, "{answer}");
    }
    let sql = "SELECT db_row_id FROM events WHERE search('db_after.meta.plan:pro') ORDER BY 1";
    assert_eq!(texts(&server.client().await, sql).await, ["7", "-"]);
}
