//! Descriptions, parameters and `EXPLAIN`: their results, limits and tenants.

use arrow::datatypes::DataType;
use watershed_memory::MemoryBudget;
use watershed_query::{Param, SqlQuery};
use watershed_test_support::assert_contains;

use super::*;
use crate::support::texts;

/// Forty events of each of two tenants. Half of them are in files that the tenants share.
async fn two_tenants(limits: Limits) -> World {
    let world = world(limits).await;
    for (owner, events) in [("a", 0..20), ("b", 0..20), ("a", 20..40), ("b", 20..40)] {
        world.hot.push(SHARD, batch(owner, events));
    }
    archive(&world.hot, &world.lake, Seq(41)).await;
    world
}

fn statement(sql: &str, params: &[Param]) -> SqlQuery {
    SqlQuery {
        tenant: tenant("a"),
        sql: sql.to_owned(),
        params: params.to_vec(),
        deadline: None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_has_the_columns_of_the_result() {
    let world = two_tenants(LIMITS).await;
    let (number, text) = (
        Param::Int(3),
        Param::Text("1970-01-01T12:00:00Z".to_owned()),
    );
    for (sql, params) in [
        ("SELECT * FROM events", vec![]),
        (
            "SELECT *, bot_verified IS TRUE FROM events ORDER BY timestamp LIMIT 2",
            vec![],
        ),
        (
            "SELECT bot_verified IS TRUE, _tier, substr(id, 2) FROM events",
            vec![],
        ),
        (
            "SELECT date_bin('1 day', timestamp), count(*), sum(_seq) FROM events GROUP BY 1",
            vec![],
        ),
        ("SELECT _shard FROM events UNION ALL SELECT 1.5", vec![]),
        (
            "SELECT id, (SELECT max(_seq) FROM events) FROM events",
            vec![],
        ),
        (
            "SELECT id FROM events WHERE timestamp > $1 LIMIT $2",
            vec![text.clone(), number.clone()],
        ),
        (
            "SELECT bot_score + $1, upper(actor_id || $2) FROM events",
            vec![number.clone(), text],
        ),
        ("DESCRIBE events", vec![]),
        ("EXPLAIN ANALYZE SELECT id FROM events", vec![]),
    ] {
        let described = world.engine.describe(&tenant("a"), sql).await.expect(sql);
        let rows = world.engine.rows(statement(sql, &params)).await.expect(sql);
        assert_eq!(described.columns, rows.schema, "{sql}");
        assert_eq!(described.params.len(), params.len(), "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_infers_parameters_and_reads_no_rows() {
    let world = two_tenants(LIMITS).await;
    // Any read of a file or a page would now fail or be counted.
    for file in watershed_test_support::walk(world.dir.path()) {
        if file.extension().is_some_and(|kind| kind == "parquet") {
            std::fs::remove_file(file).unwrap();
        }
    }
    for (sql, params) in [
        (
            "SELECT $3 FROM events WHERE _seq > $2 AND id = $1",
            vec![Some(DataType::Utf8), Some(DataType::Int64), None],
        ),
        (
            "SELECT id FROM events WHERE _shard = $1 OR _seq = $1",
            vec![Some(DataType::Int32)],
        ),
        ("SELECT abs($1) FROM events", vec![None]),
        (
            "SELECT 1 / (_seq - 1) FROM events ORDER BY timestamp LIMIT 1",
            vec![],
        ),
    ] {
        let described = world.engine.describe(&tenant("a"), sql).await.expect(sql);
        assert_eq!(described.params, params, "{sql}");
    }
    assert_eq!(world.hot.page_count(), 0);
    assert!(world.rows("a", "SELECT id FROM events").await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_refuses_what_cannot_run() {
    let world = two_tenants(LIMITS).await;
    for (sql, part) in [
        ("DELETE FROM events", "refused"),
        ("SELECT * FROM generate_series(1, 9)", "table function"),
        ("SELECT event_nam FROM events", "did you mean event_name?"),
        ("SELECT $1, $4000000000", "has no $2"),
        (&format!("SELECT 1{}", " + 1".repeat(999)), "too complex"),
    ] {
        let error = world.engine.describe(&tenant("a"), sql).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidArgument, "{error}");
        assert_contains(&error.to_string(), part);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn parameters_see_only_the_tenants_rows() {
    let world = two_tenants(LIMITS).await;
    let sql = "SELECT id FROM events WHERE trace_id = $1 OR ns = $2 ORDER BY _seq";
    let params = ["trace-3", "b"].map(|text| Param::Text(text.to_owned()));
    let rows = world.engine.rows(statement(sql, &params)).await;
    assert_eq!(
        texts(rows).await.unwrap().concat(),
        ["a-3", "a-14", "a-25", "a-36"]
    );
    let missing = texts(world.engine.rows(statement(sql, &params[..1])).await).await;
    assert_contains(&missing.unwrap_err().to_string(), "$2 has no value");
}

/// The errors of a statement that sorts all rows, and that of describing the statement.
async fn errors(engine: &Engine, deadline: Option<Duration>) -> [Option<QueryError>; 2] {
    let sql = "SELECT * FROM events ORDER BY id";
    let (rows, described) = tokio::join!(
        engine.rows(SqlQuery {
            deadline,
            ..statement(sql, &[])
        }),
        engine.describe(&tenant("a"), sql)
    );
    [texts(rows).await.err(), described.err()]
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_apply_to_statements_and_descriptions() {
    use QueryError::{Budget, Deadline, Memory, TooManyRows};
    let world = two_tenants(LIMITS).await;
    let with = |limits| {
        Engine::new(
            Arc::clone(&world.hot) as _,
            Some(Arc::new(world.lake.clone())),
            limits,
        )
    };
    macro_rules! expect {
        ($engine:expr, $deadline:expr, $errors:pat) => {
            let found = errors(&$engine, $deadline).await;
            assert!(matches!(found, $errors), "{found:?}");
        };
    }
    expect!(world.engine, None, [None, None]);
    expect!(
        world.engine,
        Some(Duration::ZERO),
        [Some(Deadline { .. }), None]
    );
    let late = with(Limits {
        deadline: Duration::ZERO,
        ..LIMITS
    });
    expect!(
        late,
        Some(Duration::MAX),
        [Some(Deadline { .. }), Some(Deadline { .. })]
    );
    let few = with(Limits {
        rows_max: 39,
        ..LIMITS
    });
    expect!(few, None, [Some(TooManyRows { .. }), None]);
    let small = with(Limits {
        memory_bytes: 1_000,
        ..LIMITS
    });
    expect!(small, None, [Some(Memory { .. }), None]);
    let poor = with(LIMITS).with_memory(MemoryBudget::new(100_000));
    expect!(poor, None, [Some(Budget(_)), Some(Budget(_))]);
}

#[tokio::test(flavor = "multi_thread")]
async fn admission_applies_to_statements_plans_and_descriptions() {
    let world = two_tenants(LIMITS).await;
    let engine = world.engine.clone().with_concurrency(1);
    world.hot.stall_after.send_replace(Some(0));
    let stalled = tokio::spawn(engine.rows(statement("SELECT max(id) FROM events", &[])));
    let mut pages = world.hot.pages.subscribe();
    pages.wait_for(|pages| *pages == 1).await.unwrap();
    for error in errors(&engine, None).await {
        assert!(matches!(error, Some(QueryError::Busy { .. })), "{error:?}");
    }
    stalled.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_shows_a_search_and_nothing_of_the_storage() {
    let (full, empty) = (two_tenants(LIMITS).await, world(LIMITS).await);
    let sql = "SELECT id FROM events WHERE event_name = 'name 1' ORDER BY timestamp DESC LIMIT 3";
    for kind in ["", "VERBOSE", "FORMAT TREE", "ANALYZE"] {
        let explain = async |engine: &Engine| {
            let rows = engine.sql(&tenant("c"), &format!("EXPLAIN {kind} {sql}"), None);
            let mut rows = texts(rows.await).await.unwrap();
            rows.retain(|row| row[0] != "Duration");
            rows.concat().join("\n")
        };
        let shown = explain(&full.engine).await;
        assert_eq!(shown, explain(&empty.engine).await);
        assert_contains(
            &shown,
            "Search: newest first, candidates=3, filters=[event_name = Utf8(\"name 1\")]",
        );
        assert!(!shown.contains("Optimizations"), "{shown}");
        let to_operator = explain(&full.engine.clone().showing_storage(true)).await;
        assert!(to_operator.starts_with(&shown), "{to_operator}");
        assert_eq!(
            to_operator.contains("Optimizations\nsearch"),
            kind == "ANALYZE"
        );
    }
}
