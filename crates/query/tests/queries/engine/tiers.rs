//! Both tiers together return each row once.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_seam_has_no_gap_and_no_duplicate() {
    let world = world(LIMITS).await;
    world.hot.push(SHARD, batch("a", 0..100));
    world.hot.push(SHARD, batch("b", 0..50));
    world.hot.push(SHARD, batch("a", 100..200));
    let all = "SELECT id FROM events ORDER BY _seq";
    let expected: Vec<String> = (0..200).map(|n| format!("a-{n}")).collect();
    assert_eq!(world.texts("a", all).await, expected);
    for to in [1, 40, 100, 130, 199, 250] {
        archive(&world.hot, &world.lake, Seq(to + 1)).await;
        assert_eq!(world.texts("a", all).await, expected, "archived below {to}");
        assert_eq!(world.count("a", "SELECT count(*) FROM events").await, 200);
        let tiers = world
            .count(
                "a",
                "SELECT count(*) FROM events WHERE _tier = 'lake' OR _tier = 'hot'",
            )
            .await;
        assert_eq!(tiers, 200);
    }
    assert_eq!(
        world
            .count("a", "SELECT count(*) FROM events WHERE _tier = 'hot'")
            .await,
        0
    );
    assert_eq!(world.count("b", "SELECT count(*) FROM events").await, 50);
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_trimmed_under_a_query_are_found_in_the_lake() {
    let world = world(LIMITS).await;
    world.hot.push(SHARD, batch("a", 0..100));
    world.hot.stall_after.send_replace(Some(0));
    let trim = async {
        let mut pages = world.hot.pages.subscribe();
        pages.wait_for(|pages| *pages == 1).await.expect("is open");
        archive(&world.hot, &world.lake, Seq(61)).await;
        *world.hot.trimmed.lock() = Some(Seq(61));
        world.hot.stall_after.send_replace(None);
    };
    let (ids, trimmed) = tokio::join!(
        world.texts("a", "SELECT id FROM events ORDER BY _seq"),
        tokio::time::timeout(LIMITS.deadline, trim)
    );
    trimmed.expect("the query reads the hot tier");
    assert_eq!(ids, (0..100).map(|n| format!("a-{n}")).collect::<Vec<_>>());
}

/// WHERE clauses that are pushed down, and the same in a form that cannot be.
const CLAUSES: &[(&str, &str)] = &[
    ("event_type = 'log'", "concat(event_type, '') = 'log'"),
    (
        "event_type IN ('log', 'trace') AND trace_id = 'trace-3'",
        "concat(event_type, trace_id) IN ('logtrace-3', 'tracetrace-3')",
    ),
    (
        "session_id = 'session-1'",
        "concat(session_id, '') = 'session-1'",
    ),
    (
        "trace_id IN ('trace-1', 'trace-2') OR event_name = 'name 1'",
        "concat(trace_id, '') IN ('trace-1', 'trace-2') OR concat(event_name, '') = 'name 1'",
    ),
    (
        "timestamp >= '1970-01-01T12:00:00Z' AND timestamp < '1970-01-01T20:00:00Z'",
        "extract(epoch FROM timestamp) >= 43200 AND extract(epoch FROM timestamp) < 72000",
    ),
    (
        "timestamp <= '1970-01-01T12:00:00Z'",
        "extract(epoch FROM timestamp) <= 43200",
    ),
    (
        "'1970-01-01T12:00:00Z' < timestamp",
        "extract(epoch FROM timestamp) > 43200",
    ),
    (
        "event_name = 'name 2' AND session_id = 'session-1'",
        "concat(event_name, session_id) = 'name 2session-1'",
    ),
    (
        "event_name IN ('name 1', 'name 3')",
        "concat(event_name, '') IN ('name 1', 'name 3')",
    ),
    ("event_type <> 'log'", "concat(event_type, '') <> 'log'"),
    (
        "event_type = 'nonsense'",
        "concat(event_type, '') = 'nonsense'",
    ),
    (
        "_tier = 'lake' AND event_type = 'log'",
        "concat(_tier, event_type) = 'lakelog'",
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn what_is_pushed_down_changes_no_result() {
    let world = world(LIMITS).await;
    world.hot.push(SHARD, batch("a", 0..150));
    world.hot.push(SHARD, batch("a", 150..300));
    archive(&world.hot, &world.lake, Seq(200)).await;
    for (pushed, oracle) in CLAUSES {
        let of = |clause: &str| format!("SELECT id FROM events WHERE {clause} ORDER BY id");
        assert_eq!(
            world.texts("a", &of(pushed)).await,
            world.texts("a", &of(oracle)).await,
            "{pushed}"
        );
    }
}

/// A batch of one type only.
fn of_one_type(owner: &str, kind: &str, rows: u64) -> Arc<EventBatch> {
    let mut builder = BatchBuilder::new(tenant(owner), 1024);
    for n in 0..rows {
        builder.row(None, |row| {
            row.str(Column::Id, &format!("{kind}-{n}"));
            row.str(Column::Ns, owner);
            row.str(Column::EventType, kind);
            row.str(Column::EventName, "n");
            row.int(Column::Timestamp, HOUR_US);
        });
    }
    Arc::new(builder.finish().expect("rows"))
}

#[tokio::test(flavor = "multi_thread")]
async fn counts_from_headers_are_those_of_the_rows() {
    let world = world(LIMITS).await;
    for (kind, rows) in [("log", 30), ("trace", 40), ("log", 5)] {
        world.hot.push(SHARD, of_one_type("a", kind, rows));
    }
    world.hot.push(SHARD, of_one_type("b", "log", 7));
    for to in [1, 12, 70, 83] {
        archive(&world.hot, &world.lake, Seq(to)).await;
        let pages = world.hot.page_count();
        let count = async |clause: &str| {
            world
                .count("a", &format!("SELECT count(*) FROM events {clause}"))
                .await
        };
        assert_eq!(count("").await, 75, "archived below {to}");
        assert_eq!(
            (
                count("WHERE event_type = 'log'").await,
                count("WHERE ns = 'a'").await
            ),
            (35, 75)
        );
        assert_eq!(
            (
                count("WHERE ns <> 'a'").await,
                count("WHERE _seq >= 40 AND _shard = 0").await
            ),
            (0, 36)
        );
        assert_eq!(
            world
                .count("a", "SELECT count(DISTINCT _seq) FROM events")
                .await,
            75
        );
        assert_eq!(world.hot.page_count(), pages, "no batch was opened");
    }
    world.hot.push(SHARD, batch("a", 0..30));
    assert_eq!(
        world
            .count(
                "a",
                "SELECT count(*) FROM events WHERE event_type = 'metric'"
            )
            .await,
        10,
        "mixed: opened"
    );
    assert_eq!(world.count("a", "SELECT count(*) FROM events").await, 105);
}
