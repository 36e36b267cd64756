//! The same statement has the same, correct result in the hot tier and in the lake.

use std::process::Command;

use serde_json::{Value, json};
use watershed_schema::{BatchBuilder, Column, TenantId};

use crate::node::Node;

async fn in_both_tiers(events: &[Value], check: impl Fn(&Node)) {
    for node in [Node::lake(), Node::hot(&[])] {
        node.store(events.to_vec()).await;
        check(&node);
    }
}

#[test]
fn random_statements_agree_with_duckdb() {
    let (hot, lake) = (Node::hot(&[]), Node::lake());
    let status = Command::new(watershed_tests::target().join("foreign/readers/bin/python"))
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/foreign/compare_sql.py"
        ))
        .args([&hot.server.http, &lake.server.http, "1", "150"])
        .status();
    assert!(status.expect("Python runs").success());
}

#[tokio::test]
async fn several_extremes_see_all_rows() {
    let event = |n: i32| {
        json!({
            "id": n.to_string(), "event_name": "a", "timestamp": format!("2025-12-0{}T07:30:00Z", 1 + n / 8),
            "bot_score": 100 - n, "duration_ms": (n >= 20).then_some(n), "properties": { "price": n },
        })
    };
    in_both_tiers(&(0..40).map(event).collect::<Vec<_>>(), |node| {
        node.expect_rows(&[
            (
                "SELECT max(bot_score), max(duration_ms) FROM events",
                "100,39.0",
            ),
            (
                "SELECT max(bot_score), max(json_number(properties, 'price')) FROM events",
                "100,39.0",
            ),
            (
                "SELECT min(timestamp), max(date_trunc('hour', timestamp)) FROM events",
                "2025-12-01T07:30:00Z,2025-12-05T07:00:00Z",
            ),
        ]);
    })
    .await;
}

#[tokio::test]
async fn null_has_its_sql_meaning() {
    let events = [
        json!({ "id": "s5", "event_name": "Signup", "actor_id": "5", "bot_verified": true, "outcome": "success" }),
        json!({ "id": "s2", "event_name": "Signup", "actor_id": "2" }),
        json!({ "id": "sNull", "event_name": "Signup" }),
        json!({ "id": "p2", "event_name": "Purchase", "actor_id": "2" }),
        json!({ "id": "pNull", "event_name": "Purchase" }),
        json!({ "id": "v9", "event_name": "View", "actor_id": "9" }),
    ];
    let signups = "SELECT id FROM events o WHERE event_name = 'Signup' AND";
    let actors = "SELECT actor_id FROM events WHERE event_name =";
    let distinct = "bot_verified IS DISTINCT FROM true AND outcome = 'error'";
    in_both_tiers(&events, |node| {
        node.expect_rows(&[
            (
                &format!("{signups} actor_id NOT IN ({actors} 'View')"),
                "s2 s5",
            ),
            (
                &format!("{signups} actor_id NOT IN ({actors} 'Purchase')"),
                "",
            ),
            (
                &format!("{signups} actor_id NOT IN ({actors} 'None')"),
                "s2 s5 sNull",
            ),
            (
                &format!("{signups} (actor_id NOT IN ({actors} 'View') OR id = 'zz')"),
                "s2 s5",
            ),
            (&format!("{signups} '3' NOT IN ({actors} 'Purchase')"), ""),
            (
                &format!("{signups} actor_id NOT IN ({actors} 'View' AND ns = o.ns)"),
                "s2 s5",
            ),
            (
                &format!("{signups} actor_id <> ALL ({actors} 'View')"),
                "s2 s5",
            ),
            (
                &format!("{actors} 'Signup' INTERSECT {actors} 'Purchase'"),
                "\"\" 2",
            ),
            (
                &format!("{actors} 'Signup' EXCEPT {actors} 'Purchase'"),
                "5",
            ),
            (&format!("{signups} {distinct}"), ""),
            (
                &format!("{signups} actor_id IS NOT DISTINCT FROM '5' OR id = 'v9'"),
                "s5 v9",
            ),
            (&format!("{signups} NOT regexp_like(actor_id, '.*')"), ""),
            (
                &format!("{signups} (actor_id NOT IN ('1', '2') OR actor_id NOT IN ('3', '4'))"),
                "s2 s5",
            ),
            (
                "SELECT sum(CASE WHEN bot_verified IS NOT TRUE THEN 1 ELSE 0 END), \
              sum(CASE WHEN NOT (bot_verified IS NOT TRUE) THEN 1 ELSE 0 END) FROM events",
                "5,1",
            ),
        ]);
        assert_eq!(
            track(node, &json!({ "event": "Signup", "filters": [distinct] })),
            0.0
        );
    })
    .await;
}

/// Spans `1` to `4`, each the parent of the next. Only the first two have a duration.
fn chain() -> Vec<Value> {
    let span = |(n, duration_ms): (i32, Option<i32>)| {
        json!({
            "id": n.to_string(), "event_name": format!("n{n}"), "duration_ms": duration_ms,
            "bot_score": n * n, "actor_id": n.to_string(), "session_id": (n - 1).to_string(),
        })
    };
    Vec::from_iter((1..).zip([Some(7), Some(3), None, None]).map(span))
}

#[tokio::test]
async fn limits_keep_the_right_groups() {
    let slowest = "SELECT event_name FROM events GROUP BY 1 ORDER BY max(duration_ms) DESC";
    let names = "(SELECT DISTINCT bot_score AS k FROM events)";
    in_both_tiers(&chain(), |node| node.expect_rows(&[
        (&format!("{slowest} LIMIT 3"), "n1 n3 n4"),
        (&format!("{slowest} NULLS LAST LIMIT 9"), "n1 n2 n3 n4"),
        (&format!("SELECT k, count(*) OVER () FROM {names} ORDER BY k LIMIT 1"), "1,4"),
        (&format!("SELECT k FROM (SELECT k % 8 AS k FROM {names}) ORDER BY k LIMIT 1"), "0"),
        ("SELECT count(*) FILTER (WHERE n > 0) FROM (SELECT count(*) AS n FROM (VALUES (1), (2)))", "1"),
    ])).await;
}

#[tokio::test]
async fn groups_are_sorted_by_the_position_of_an_expression() {
    let cases = [
        (
            "0 - sum(duration_ms) / count(*)",
            "2 NULLS LAST LIMIT 1",
            "n1,-7.0",
        ),
        ("max(upper(id)) || 'x'", "2 DESC, 1 LIMIT 1", "n4,4x"),
        ("count(*) * 2", "2, 1 DESC LIMIT 1", "n4,2"),
        (
            "count(*) * 8 / sum(count(*)) OVER ()",
            "2, 1 LIMIT 1",
            "n1,2",
        ),
    ];
    let cases = cases.map(|(value, order, expected)| {
        let sql = format!("SELECT event_name, {value} FROM events GROUP BY 1 ORDER BY {order}");
        (sql, expected)
    });
    let cases = Vec::from_iter(cases.iter().map(|(sql, rows)| (sql.as_str(), *rows)));
    in_both_tiers(&chain(), |node| node.expect_rows(&cases)).await;
}

#[tokio::test]
async fn elements_of_in_are_computed_for_each_row() {
    let event = |n: i32| json!({ "id": n.to_string(), "event_name": "a", "actor_id": format!("u{n}"), "http_status": n });
    let case = "CASE WHEN http_status < 12 THEN 'x' ELSE actor_id END";
    let cases = [
        (format!("actor_id IN ({case}, 'a1', 'b', 'c')"), "18"),
        (format!("actor_id NOT IN ({case}, 'a1', 'b', 'c')"), "12"),
        (format!("lower(actor_id) IN (lower({case}), 'u0')"), "19"),
        (format!("'x' IN ({case}, 'a1')"), "12"),
    ];
    let cases =
        cases.map(|(test, count)| (format!("SELECT count(*) FROM events WHERE {test}"), count));
    let cases = Vec::from_iter(cases.iter().map(|(sql, count)| (sql.as_str(), *count)));
    in_both_tiers(&Vec::from_iter((0..30).map(event)), |node| {
        node.expect_rows(&cases);
    })
    .await;
}

#[tokio::test]
async fn conditions_on_self_joins_use_the_right_side() {
    let join = "events p RIGHT JOIN events c ON p.actor_id = c.session_id";
    in_both_tiers(&chain(), |node| {
        node.expect_rows(&[
            (
                &format!(
                    "SELECT c.id FROM {join} WHERE coalesce(c.duration_ms, p.duration_ms) < 5"
                ),
                "2 3",
            ),
            (
                &format!(
                    "SELECT c.id FROM {join} WHERE concat(p.event_name, c.event_name) = 'n2n3'"
                ),
                "3",
            ),
        ]);
    })
    .await;
}

#[tokio::test]
async fn window_frames_forget_earlier_rows() {
    let before = "OVER (ORDER BY bot_score RANGE BETWEEN 9 PRECEDING AND 1 PRECEDING)";
    let gap = "OVER (ORDER BY n RANGE BETWEEN 3 PRECEDING AND 1 PRECEDING)";
    in_both_tiers(&chain(), |node| {
        node.expect_rows(&[
            (
                "SELECT id, min(duration_ms) OVER (ORDER BY id ROWS 1 PRECEDING) FROM events",
                "1,7.0 2,3.0 3,3.0 4,",
            ),
            (
                &format!("SELECT id, count(*) FILTER (WHERE id > '1') {before} FROM events"),
                "1,0 2,0 3,1 4,1",
            ),
            (
                "SELECT id, max(id) FILTER (WHERE id = '1') OVER (ORDER BY id ROWS 1 PRECEDING) FROM events",
                "1,1 2,1 3, 4,",
            ),
            (
                &format!("SELECT n, sum(n) {gap} FROM (VALUES (1), (4), (9), (10)) t(n)"),
                "1, 10,9 4,1 9,",
            ),
        ]);
    })
    .await;
}

fn track(node: &Node, request: &Value) -> f64 {
    let body = node.post("/v1/analytics/track", request).body;
    let response: Value = serde_json::from_str(&body).expect("JSON");
    response["points"][0]["value"].as_f64().expect(&body)
}

#[tokio::test]
async fn numbers_are_exact_or_an_error() {
    let double = 0.970_796_921_350_099_1;
    let events = [
        json!({ "id": "a", "event_name": "a", "db_version": i64::MAX, "metric_value": -0.0, "duration_ms": double }),
        json!({ "id": "b", "event_name": "a", "db_version": 1, "metric_value": 0.0 }),
        json!({ "id": "c", "event_name": "a", "db_version": -2, "metric_value": -1.0 }),
    ];
    in_both_tiers(&events, |node| {
        node.expect_rows(&[
            ("SELECT id FROM events WHERE duration_ms = 0.9707969213500991", "a"),
            ("SELECT id FROM events WHERE metric_value = 0", "a b"),
            ("SELECT id FROM events WHERE metric_value BETWEEN 0 AND 1", "a b"),
            ("SELECT id FROM events WHERE metric_value < 0", "c"),
            ("SELECT count(*) FROM events GROUP BY metric_value", "1 2"),
            ("SELECT count(*) FROM events GROUP BY ROLLUP (metric_value)", "1 2 3"),
            ("SELECT grouping(metric_value), count(*) FROM events GROUP BY GROUPING SETS ((metric_value), (ns))", "0,1 0,2 1,3"),
            ("SELECT DISTINCT ON (metric_value) id FROM events ORDER BY metric_value, id DESC", "b c"),
            ("SELECT count(DISTINCT metric_value) OVER () FROM events", "2 2 2"),
            ("SELECT sum(DISTINCT db_version % 2) OVER (ORDER BY id ROWS 1 PRECEDING) FROM events", "1 1 1"),
            ("SELECT id FROM events WHERE CASE WHEN db_version <> 1 THEN 6 / (db_version % 9 - 1) < 0 ELSE true END", "b c"),
            ("SELECT id FROM events WHERE CASE WHEN id = 'a' THEN 'x' WHEN db_version::INT > 0 THEN 'y' END = 'y'", "b"),
            ("SELECT metric_value FROM events WHERE id = 'a'", "-0.0"),
            ("SELECT sum(db_version) FROM events", "9223372036854775806"),
            ("SELECT sign(-3), 'a' || 1 + 2", "-1.0,a3"),
        ]);
        node.expect_errors(400, &[
            ("SELECT sum(db_version) FROM events WHERE id < 'c'", "overflow"),
            ("SELECT sum(db_version) FROM events WHERE id < 'c' GROUP BY ns", "overflow"),
            ("SELECT sum(db_version) OVER (ORDER BY id) FROM events", "overflow"),
            ("SELECT sum(DISTINCT db_version) OVER (ORDER BY id ROWS 1 PRECEDING) FROM events", "overflow"),
            ("SELECT db_version + 1 FROM events", "overflow"),
            ("SELECT id FROM events WHERE 1 / (db_version - 1) > 0", "ero"),
        ]);
        let sql = "SELECT sum(db_version - 1), max(duration_ms) FROM events WHERE duration_ms = $1";
        let response = node.post("/v1/sql", &json!({ "sql": sql, "params": [double], "format": "csv" }));
        assert_eq!(response.body, "sum(events.db_version - Int64(1)),max(events.duration_ms)\n9223372036854775806,0.9707969213500991\n");
    }).await;
}

#[tokio::test]
async fn aggregates_skip_nan_in_sql_and_analytics() {
    for node in [Node::hot(&[]), Node::lake()] {
        let mut batch = BatchBuilder::new(TenantId::default(), 1_024);
        for value in [1.0, f64::NAN, f64::INFINITY] {
            batch.row(None, |row| {
                row.str(Column::Id, &value.to_string());
                row.str(Column::EventType, "metric");
                row.str(Column::EventName, "m");
                row.int(Column::Timestamp, 1_760_000_000_000_000);
                row.float(Column::MetricValue, value);
            });
        }
        let client = node.server.client().await;
        let published = client.publish(batch.finish().expect("rows")).await;
        assert_eq!(published.expect("stored").accepted, 3);
        node.store([json!({ "id": "3", "event_name": "m", "metric_value": 3 })])
            .await;
        for (aggregate, value) in [("avg", 2.0), ("sum", 4.0), ("min", 1.0), ("max", 3.0)] {
            assert_eq!(
                node.rows(&format!("SELECT {aggregate}(metric_value) FROM events")),
                format!("{value:?}")
            );
            assert_eq!(
                track(
                    &node,
                    &json!({ "event": "m", "aggregate": aggregate, "field": "metric_value", "since": "100 years" })
                ),
                value
            );
        }
        node.expect_rows(&[("SELECT id FROM events WHERE isnan(metric_value)", "NaN")]);
    }
}

#[tokio::test]
async fn time_functions_cover_all_years() {
    let times = [
        "0001-01-01T00:00:00Z",
        "1969-12-15T10:00:00.5Z",
        "2025-10-26T01:30:00Z",
    ];
    let events = times.map(|time| json!({ "id": time[..4], "event_name": "a", "timestamp": time }));
    let months = "0001-01-01T00:00:00Z 1969-12-01T00:00:00Z 2025-10-01T00:00:00Z";
    let berlin = "timestamp AT TIME ZONE 'Europe/Berlin'";
    in_both_tiers(&events, |node| node.expect_rows(&[
        ("SELECT date_trunc('month', timestamp) FROM events GROUP BY 1", months),
        ("SELECT date_bin(INTERVAL '1 month', timestamp, TIMESTAMP '1970-01-01T00:00:00Z') FROM events", months),
        ("SELECT date_bin('1 month', timestamp) FROM events", months),
        ("SELECT id FROM events WHERE date_trunc('day', timestamp) = '1969-12-15'", "1969"),
        ("SELECT id FROM events WHERE timestamp < '0002-01-01'", "0001"),
        ("SELECT id FROM events WHERE timestamp BETWEEN DATE '1970-01-01' AND DATE '9999-12-31'", "2025"),
        ("SELECT count(*) FROM events WHERE timestamp::TIMESTAMP < now()", "3"),
        ("SELECT id FROM events WHERE now() - timestamp > INTERVAL '15000 days' AND id > '1'", "1969"),
        ("SELECT to_char(timestamp, '%Y'), extract(year FROM timestamp) FROM events", "0001,1 1969,1969 2025,2025"),
        ("SELECT count(to_unixtime(timestamp)), count(timestamp + INTERVAL '1 day') FROM events", "3,3"),
        ("SELECT max(date_trunc('year', timestamp::DATE)) FROM events", "2025-01-01T00:00:00"),
        ("SELECT max(to_timestamp(timestamp)) IS NULL FROM events", "false"),
        (&format!("SELECT max(to_local_time({berlin})) FROM events"), "2025-10-26T02:30:00"),
        (&format!("SELECT max(date_trunc('hour', {berlin})), max(date_trunc('day', {berlin})) FROM events"), "2025-10-26T02:00:00+01:00,2025-10-26T00:00:00+02:00"),
    ])).await;
}

#[tokio::test]
async fn patterns_json_and_ids_match_as_in_other_databases() {
    let events = [
        json!({ "id": "a", "event_name": "Signup", "trace_id": "ab".repeat(16), "properties": { "a.b": "x", "l": [{ "n": 7 }] } }),
        json!({ "id": "b", "event_name": "Signup " }),
    ];
    in_both_tiers(&events, |node| node.expect_rows(&[
        ("SELECT id FROM events WHERE event_name SIMILAR TO '(Sign|Log)(up|in)'", "a"),
        ("SELECT id FROM events WHERE event_name SIMILAR TO 'S%p_'", "b"),
        ("SELECT id FROM events WHERE properties['a.b'] = 'x' AND properties.a.b = 'x'", "a"),
        ("SELECT id FROM events WHERE 'x' = properties->>'a.b' AND properties->'l'->0->>'n' = '7'", "a"),
        ("SELECT max(json_extract(properties, '$.l[0].n')) FROM events", "7"),
        (r#"SELECT json_get('{"a":1,"a":2}', 'a'), json_get('{"a":{"b":1},"a":{}}', 'a.b')"#, "2,"),
        (&format!("SELECT id FROM events WHERE trace_id = '{}'", "AB".repeat(16)), "a"),
    ])).await;
}

#[tokio::test]
async fn arrow_results_keep_the_released_time_unit() {
    let node = Node::hot(&[]);
    let client = node.server.client().await;
    let sql = "SELECT date_bin('1 day', timestamp), timestamp::TIMESTAMP FROM events GROUP BY 1, 2";
    for (year, unit) in [("2025", "Nanosecond"), ("0001", "Microsecond")] {
        let time = format!("{year}-01-01T00:00:00Z");
        node.store([json!({ "id": year, "event_name": "a", "timestamp": time })])
            .await;
        for column in client.query(sql).await.unwrap()[0].columns() {
            assert!(
                format!("{:?}", column.data_type()).contains(unit),
                "{column:?}"
            );
            assert_eq!(column.null_count(), 0);
        }
    }
}

#[tokio::test]
async fn computed_columns_do_not_make_others_unique() {
    let node = Node::hot(&[]);
    node.store_numbered(3).await;
    let groups = "(SELECT length(id) AS size, count(*) AS n, id FROM events GROUP BY id)";
    node.expect_rows(&[
        (
            &format!("SELECT n, count(*) FROM {groups} GROUP BY n, id"),
            "1,1 1,1 1,1",
        ),
        (
            &format!("WITH g AS {groups} SELECT n, count(*) FROM g GROUP BY n"),
            "1,3",
        ),
        (&format!("SELECT DISTINCT n FROM {groups}"), "1"),
        (
            &format!("SELECT id FROM {groups} ORDER BY n, id LIMIT 1"),
            "e0",
        ),
        (
            "SELECT upper(id) FROM events GROUP BY id ORDER BY count(*), id DESC LIMIT 1",
            "E2",
        ),
        (
            "SELECT upper(id) FROM events GROUP BY id ORDER BY count(*), id LIMIT 1",
            "E0",
        ),
    ]);
}
