//! PostgreSQL's wire protocol, with real clients.

mod connections;
mod drivers;

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};
use watershed_tests::authority::Authority;
use watershed_tests::postgres::Postgres;
use watershed_tests::server::Server;
use watershed_tests::{pyiceberg, until};

use crate::reading::keyed::{ADMIN, Node};

const PG_ADDR: (&str, &str) = ("WATERSHED_PG_ADDR", "127.0.0.1:0");
/// It runs until it is cancelled.
const ENDLESS: &str = "SELECT max(a.oid + b.oid + c.oid + d.oid + e.oid) \
    FROM pg_type a, pg_type b, pg_type c, pg_type d, pg_type e";

async fn read_with_python(mode: &str, argument: &str) -> Value {
    let node = Node::start(&[PG_ADDR, ("WATERSHED_QUERY_ROWS", "30000")]).await;
    let (address, http) = (node.server.postgres(), &node.server.http);
    let arguments = [&address, http, ADMIN, &node.key, mode, argument];
    pyiceberg::run("read_postgres.py", arguments.map(OsStr::new))
}

#[tokio::test]
async fn psycopg_logs_in_binds_and_reads_all_types() {
    assert_eq!(read_with_python("features", "").await, 6);
}

#[tokio::test]
async fn sqlalchemy_and_grafana_read_the_catalogs() {
    assert_eq!(read_with_python("catalogs", "").await, 3);
}

#[tokio::test]
async fn times_and_formats_agree_with_postgresql() {
    let oracle = Postgres::start(&[]);
    assert_eq!(read_with_python("oracle", &oracle.url).await, 70);
}

/// Compares random expressions with a real PostgreSQL, and fails for any with another type or value.
fn compare_expressions(seed: u64, count: u64) {
    let (dir, oracle) = (tempfile::tempdir().expect("a folder"), Postgres::start(&[]));
    let server = Server::start(dir.path(), &["--shards", "1", "--pg-addr", PG_ADDR.1]);
    let url = format!("postgresql://anyone@{}/default", server.postgres());
    let arguments = [
        &url,
        &server.http,
        &oracle.url,
        &seed.to_string(),
        &count.to_string(),
    ];
    let counts = pyiceberg::run("compare_postgres.py", arguments.map(OsStr::new));
    let percent = |outcome: &str| counts[outcome].as_u64().unwrap_or(0) * 100 / count;
    assert!(percent("equal") >= 80 && percent("refused") < 4, "{counts}");
}

#[test]
fn random_expressions_have_the_values_of_postgresql() {
    compare_expressions(1, 1_000);
}

fn psql(address: &str, key: &str, sql: &str) -> Command {
    let mut psql = Command::new("/usr/lib/postgresql/15/bin/psql");
    psql.env_clear().env("PGPASSWORD", key);
    let url = format!("postgresql://anyone@{address}/acme");
    psql.args([
        "--no-psqlrc",
        "--no-align",
        "--tuples-only",
        &url,
        "--command",
        sql,
    ]);
    psql
}

/// All that a program printed.
fn printed(output: std::io::Result<Output>) -> String {
    let output = output.expect("the program runs");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

async fn with_three_actors(settings: &[(&str, &str)]) -> Node {
    let node = Node::start(&[&[PG_ADDR], settings].concat()).await;
    let event = |(actor, month): (&str, u8)| {
        let time = format!("2025-0{month}-01T20:00:00Z");
        json!({ "event_type": "track", "event_name": "a", "actor_id": actor, "timestamp": time,
            "bot_score": month, "duration_ms": f64::from(month) / 2.0, "properties": { "n": month * 3 } })
    };
    let events = [("ann", 3), ("bob", 4), ("cat", 5)].map(event);
    node.send("/v1/native", &json!(events));
    node
}

fn query_memory(node: &Node) -> f64 {
    (node.server).metric(r#"watershed_memory_used_bytes{purpose="queries"}"#)
}

#[tokio::test]
async fn psql_describes_tables_and_sees_no_erased_rows() {
    let node = with_three_actors(&[]).await;
    let run = |sql| printed(psql(&node.server.postgres(), &node.key, sql).output());
    assert_eq!(
        run(r"\dt"),
        "public|events|table|anyone\npublic|persons|table|anyone\n"
    );
    assert_eq!(run(r"\l"), "acme|anyone|UTF8|C|C.UTF-8||libc|\n");
    let columns = run(r"\d events");
    assert!(
        columns.contains("\ntimestamp|timestamp with time zone|||\n")
            && columns.starts_with("id|text||not null|\n")
            && !columns.contains("ERROR"),
        "{columns}"
    );
    let described = run(r"\d+ events");
    assert!(
        described.contains("|id of the event") && !described.contains("ERROR"),
        "{described}"
    );
    let actors = "SELECT actor_id FROM events ORDER BY 1";
    assert_eq!(run(actors), "ann\nbob\ncat\n");
    node.erase("bob").await;
    assert_eq!(run(actors), "ann\ncat\n");
}

#[tokio::test]
async fn psql_cancels_by_sigint_and_by_ending() {
    // The deadline is longer than the test waits.
    let node = Node::start(&[PG_ADDR, ("WATERSHED_QUERY_DEADLINE", "1h")]).await;
    for (signal, expected) in [("INT", "has cancelled the statement"), ("KILL", "")] {
        let mut psql = psql(&node.server.postgres(), &node.key, ENDLESS);
        let running = psql.stderr(Stdio::piped()).spawn().unwrap();
        until("the query runs", async || {
            query_memory(&node) >= 1_048_576.0
        })
        .await;
        watershed_test_support::process::signal(running.id(), signal).unwrap();
        let output = printed(running.wait_with_output());
        assert!(output.contains(expected), "{output}");
        until("the query has ended", async || query_memory(&node) == 0.0).await;
    }
}

#[test]
fn psql_needs_tls_on_a_node_with_a_certificate() {
    let dir = tempfile::tempdir().unwrap();
    Authority::default().sign("127.0.0.1", dir.path());
    let [cert, key, ca] =
        ["cert", "key", "ca"].map(|name| format!("{}/{name}.pem", dir.path().display()));
    let settings = [
        ("WATERSHED_TLS_CERT_FILE", &*cert),
        ("WATERSHED_TLS_KEY_FILE", &key),
    ];
    let flags = ["--shards", "1", "--pg-addr", PG_ADDR.1];
    // It has no keys, so it asks for no password.
    let server = Server::start_with(&dir.path().join("data"), &flags, &settings).unwrap();
    let run = |mode| {
        let mut psql = psql(&server.postgres(), "", "SELECT count(*) FROM events");
        printed(
            psql.env("PGSSLMODE", mode)
                .env("PGSSLROOTCERT", &ca)
                .output(),
        )
    };
    assert_eq!(run("verify-full"), "0\n");
    assert!(run("disable").contains("this port uses TLS"));
}

#[tokio::test]
async fn macros_of_grafana_prune_partitions() {
    let node = with_three_actors(&[]).await;
    node.erase("no such actor").await;
    let epoch = "extract(epoch from timestamp)";
    for (condition, expected) in [
        ("true", 3),
        (
            "timestamp BETWEEN '2025-04-01T19:00:00.5Z' AND '2025-04-01T21:00:00Z'",
            1,
        ),
        ("timestamp >= '2025-04-01T19:00:00Z'", 2),
        (
            &format!("{epoch} >= 1743534000 AND {epoch} <= 1743541200"),
            1,
        ),
        (&format!("{epoch} BETWEEN 1743537600 AND 1743537600"), 1),
        ("timestamp > now() - interval '1 hour'", 0),
    ] {
        let sql = format!(
            "SELECT floor({epoch}/300)*300 AS \"time\", count(*) FROM events WHERE {condition} GROUP BY 1 ORDER BY 1"
        );
        for zone in ["UTC", "Asia/Tokyo"] {
            let run = |sql: &str| {
                printed(
                    psql(&node.server.postgres(), ADMIN, sql)
                        .env("PGTZ", zone)
                        .output(),
                )
            };
            let plan = run(&format!("EXPLAIN {sql}"));
            assert_eq!(
                plan.matches(".parquet").count(),
                expected,
                "{condition}: {plan}"
            );
            assert_eq!(run(&sql).matches("00|1\n").count(), expected, "{condition}");
        }
    }
}

mod long {
    use super::*;

    #[tokio::test]
    async fn random_statements_have_the_results_of_http() {
        let with_rows = read_with_python("random", "60").await;
        assert!(with_rows.as_u64().unwrap() >= 30, "{with_rows}");
    }

    /// Together they compare 20 000 expressions.
    macro_rules! with_seeds {
        ($($name:ident: $seed:literal),*) => {$(
            #[test]
            fn $name() {
                compare_expressions(watershed_test_support::seed($seed), 4_000);
            }
        )*};
    }
    with_seeds!(expressions_1: 11, expressions_2: 12, expressions_3: 13, expressions_4: 14, expressions_5: 15);

    #[tokio::test]
    async fn jdbc_reads_metadata_and_rows() {
        let node = with_three_actors(&[]).await;
        let mut java = Command::new("/usr/bin/java");
        java.args(["-cp", "/usr/share/java/postgresql.jar"])
            .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("foreign/Metadata.java"))
            .arg(format!("jdbc:postgresql://{}/acme", node.server.postgres()));
        let expected = "product: PostgreSQL 15
catalogs: [acme]
schemas: [information_schema, pg_catalog, public]
tables: [public events, public persons]
time: [timestamptz YES]
persons: [traits text, anonymous_ids _text, events int8]
primary keys: []
foreign keys: []
indexes: []
functions: []
privileges: []
types: true true
session: public true 63
rows: [ann 2025-03-02, cat 2025-05-02]
instant: 2025-03-01T20:00:00Z
rows: [ann 2025-03-02, cat 2025-05-02]
";
        assert_eq!(printed(java.arg(&node.key).output()), expected);
    }
}
