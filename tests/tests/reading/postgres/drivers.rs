//! Drivers with their own statements, pools, `COPY` and snapshots.

use std::path::Path;
use std::process::Command;

use serde_json::json;
use watershed_chaos::misuse::postgres::query;
use watershed_tests::needs;
use watershed_tests::postgres::Postgres;

use super::connections::log_in;
use super::{printed, psql, with_three_actors};
use crate::reading::keyed::{ADMIN, Node};

fn run(node: &Node, mut program: Command, script: &str, driver: &[&str]) -> String {
    let url = format!(
        "postgresql://anyone:{}@{}/acme",
        node.key,
        node.server.postgres()
    );
    program.arg(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("foreign")
            .join(script),
    );
    printed(
        program
            .args(driver)
            .args([&url, &node.server.http, ADMIN])
            .output(),
    )
}

async fn read_with(driver: &str) {
    let python = Command::new(needs::foreign("readers/bin/python"));
    let node = with_three_actors(&[]).await;
    assert_eq!(run(&node, python, "postgres_drivers.py", &[driver]), "3\n");
}

#[tokio::test]
async fn pool_of_asyncpg_binds_copies_and_keeps_a_snapshot() {
    read_with("asyncpg").await;
}

#[tokio::test]
async fn adbc_loads_types_and_reads_arrow() {
    read_with("adbc").await;
}

#[tokio::test]
async fn connectorx_reads_with_each_protocol() {
    read_with("connectorx").await;
}

#[tokio::test]
async fn duckdb_attaches_and_keeps_a_snapshot() {
    read_with("duckdb").await;
}

#[tokio::test]
async fn pool_of_node_postgres_sends_parameters_without_types() {
    let mut program = needs::program("node");
    program.env("NODE_PATH", needs::foreign("node/node_modules"));
    let node = with_three_actors(&[]).await;
    assert_eq!(
        run(&node, program, "postgres_pool.mjs", &[]),
        "[2,2,3,1,true,15]\n"
    );
}

#[tokio::test]
async fn fixed_catalogs_and_names_agree_with_postgresql() {
    let (node, oracle) = (with_three_actors(&[]).await, Postgres::start(&[]));
    let run = |sql: &str| printed(psql(&node.server.postgres(), &node.key, sql).output());
    for sql in [
        "SELECT *, format_type(oid, NULL) FROM pg_type WHERE oid < 10000 AND typrelid = 0 ORDER BY oid",
        "SELECT * FROM pg_am ORDER BY oid",
        "SELECT *, quote_ident(word) FROM pg_get_keywords() ORDER BY word",
        "SELECT format_type(oid, 5) FROM pg_type WHERE typmodin::text <> '-' AND typname NOT LIKE '%interval' ORDER BY oid",
        "SELECT format_type(1700, 655366), format_type(0, -1), format_type(7, -1), format_type(NULL, 1)",
        r#"SELECT quote_ident(name) FROM (VALUES ('a_1'), ('1a'), ('Ab'), ('é'), ('"a"'), (''), (NULL)) v(name)"#,
        r#"SELECT parse_ident(name) FROM (VALUES ('A.b$1'), (' "A"".b" . É '), (NULL)) v(name)"#,
        "SELECT parse_ident('a.b(c)', false)",
    ] {
        assert_eq!(run(sql).trim(), oracle.psql(sql).trim(), "{sql}");
    }
    for name in ["", "a.", "1", "a b", "\"a", "\"\""] {
        let error = run(&format!("SELECT parse_ident('{name}')"));
        assert!(error.contains("not a valid identifier"), "{name}: {error}");
    }
}

/// These have the shapes of what Npgsql, Power BI and DBeaver send, none of which can be installed here.
#[tokio::test]
async fn statements_about_types_and_indexes_work() {
    let node = with_three_actors(&[]).await;
    let run = |sql: &str| printed(psql(&node.server.postgres(), &node.key, sql).output());
    let types = "FROM pg_type t LEFT JOIN pg_proc p ON p.oid = t.typreceive";
    let count = run("SELECT count(*) FROM pg_type WHERE typreceive <> 0");
    assert!(count.trim().parse::<u32>().unwrap() > 100);
    for (sql, expected) in [
        (&*format!("SELECT count(p.oid) {types}"), &*count),
        (
            &format!(
                "SELECT t.typelem {types} WHERE p.proname = 'array_recv' AND typname = '_int4'"
            ),
            "23\n",
        ),
        (
            "SELECT proname FROM pg_type a JOIN pg_proc ON pg_proc.oid = a.typreceive WHERE a.oid = 16",
            "boolrecv\n",
        ),
        (
            "SELECT character_set_name FROM INFORMATION_SCHEMA.character_sets",
            "UTF8\n",
        ),
        (
            "SELECT pg_advisory_unlock_all(), set_config('jit', 'off', false)",
            "|off\n",
        ),
        (
            "SELECT reset_val FROM pg_settings WHERE name = 'TimeZone'",
            "UTC\n",
        ),
        (
            "SELECT i.*, pg_catalog.pg_stat_get_numscans(i.indexrelid) FROM pg_catalog.pg_index i",
            "",
        ),
        (
            "SELECT * FROM pg_catalog.pg_policies WHERE tablename = 'events'",
            "",
        ),
        (
            "SELECT count(*) FROM events GROUP BY actor_id ORDER BY count FETCH FIRST 1 ROW ONLY",
            "1\n",
        ),
    ] {
        assert_eq!(run(sql), expected, "{sql}");
    }
}

#[tokio::test]
async fn snapshot_hides_later_events_other_tenants_and_erased_rows() {
    let node = with_three_actors(&[]).await;
    let mut connection = log_in(&node).await;
    let mut send = async |sql: &str| {
        let response = connection.exchange(&query(sql)).await.expect("a response");
        assert!(
            response.iter().all(|(kind, _)| *kind != 'E'),
            "{response:?}"
        );
        // The text of the only column follows its number and its length.
        String::from_iter(
            response
                .iter()
                .filter(|(kind, _)| *kind == 'D')
                .map(|(_, row)| &row[6..]),
        )
    };
    let actors = "SELECT string_agg(actor_id, ' ' ORDER BY actor_id) || ' ' || (SELECT count(*) FROM events) FROM events";
    let other = json!({ "event_type": "track", "event_name": "a", "actor_id": "eve" }).to_string();
    let headers = [
        &*format!("Authorization: Bearer {ADMIN}"),
        "X-Scope-OrgID: other",
    ];
    let url = format!("{}/v1/native", node.server.http);
    assert_eq!(
        watershed_tests::curl::post(&url, &headers, other.as_bytes()).status,
        200
    );

    send("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await;
    assert_eq!(send(actors).await, "ann bob cat 3");
    let late = json!({ "event_type": "track", "event_name": "a", "actor_id": "dan", "timestamp": "2025-04-01T20:00:00Z" });
    node.send("/v1/native", &late);
    assert_eq!(send(actors).await, "ann bob cat 3");
    // This also moves all rows to the lake.
    node.erase("bob").await;
    assert_eq!(send(actors).await, "ann cat 2");
    send("COMMIT").await;
    assert_eq!(send(actors).await, "ann cat dan 3");
    let copy = "COPY (SELECT actor_id FROM events ORDER BY 1) TO STDOUT";
    assert_eq!(
        printed(psql(&node.server.postgres(), &node.key, copy).output()),
        "ann\ncat\ndan\n"
    );
}
