//! Columns and time buckets that are the same in all rows of a file.

use std::collections::BTreeMap;
use std::sync::Arc;

use fastrand::Rng;
use watershed_query::{Engine, Optimization};
use watershed_schema::ShardId;

use super::cold::{Cold, HOUR_US, LIMITS, SHARD};
use super::hot::Hot;
use super::model::{Event, pick, query, stage, texts};

/// Six files within one hour each, before and after 1970, and hot events.
async fn world() -> (Cold, Engine, Vec<Event>) {
    let (cold, hot) = (Cold::new().await, Arc::new(Hot::default()));
    let (mut rng, mut all) = (Rng::with_seed(1), Vec::new());
    for hour in [-25, -1, 0, 1, 23, 24] {
        let offsets = [0, 1, HOUR_US / 2, HOUR_US - 1];
        let events = Vec::from_iter((0..40).map(|_| {
            let at_us = hour * HOUR_US + pick(&mut rng, &offsets);
            Event::random(&mut rng, "default", at_us)
        }));
        hot.push_events(SHARD, &events);
        cold.commit(vec![stage(&cold.lake, SHARD, &events).await])
            .await;
        all.extend(events);
    }
    let recent = Vec::from_iter((0..9).map(|at| Event::random(&mut rng, "default", at * HOUR_US)));
    hot.push_events(ShardId(1), &recent);
    all.extend(recent);
    let engine = Engine::new(hot, Some(Arc::new(cold.lake.clone())), LIMITS);
    (cold, engine, all)
}

#[tokio::test(flavor = "multi_thread")]
async fn buckets_of_whole_files_are_counted_without_reading_them() {
    let (cold, engine, events) = world().await;
    let half_past = "date_bin(INTERVAL '1 hour', timestamp, TIMESTAMP '1970-01-01 00:30:00')";
    for (bucket, width_us, origin_us, read_at_first) in [
        ("date_trunc('minute', timestamp)", HOUR_US / 60, 0, 6),
        (half_past, HOUR_US, HOUR_US / 2, 6),
        ("date_trunc('day', timestamp)", 24 * HOUR_US, 0, 0),
        ("time_bucket('hour', timestamp)", HOUR_US, 0, 0),
        ("date_bin(INTERVAL '2 hours', timestamp)", 2 * HOUR_US, 0, 0),
    ] {
        let mut counts = BTreeMap::new();
        for event in &events {
            let start_us = event.at_us - (event.at_us - origin_us).rem_euclid(width_us);
            *counts.entry(start_us / 1_000_000).or_insert(0) += 1;
        }
        let expected = Vec::from_iter(counts.iter().map(|(start, n)| format!("{start} {n}")));
        // All events have this name.
        for condition in ["true", "event_name = 'x'"] {
            let sql = format!(
                "SELECT to_unixtime(b) || ' ' || n FROM \
                 (SELECT {bucket} AS b, count(*) AS n FROM events WHERE {condition} GROUP BY 1) ORDER BY b"
            );
            for files_read in [read_at_first, 0] {
                assert_eq!(query(&engine, "default", &sql).await, expected, "{sql}");
                assert_eq!(cold.store.take(".parquet").len(), files_read, "{sql}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn constants_combine_with_other_columns() {
    let (_cold, engine, events) = world().await;
    let actor = &texts()[1];
    let count = |is_wanted: &dyn Fn(&Event) -> bool| events.iter().filter(|e| is_wanted(e)).count();
    let of_actor = count(&|event| event.actor.as_ref() == Some(actor));
    for (condition, expected) in [
        ("event_name <> 'x'".to_owned(), 0),
        ("event_name IS NULL".to_owned(), 0),
        ("upper(event_name) = 'X'".to_owned(), events.len()),
        (
            format!("event_name = 'y' OR actor_id = '{actor}'"),
            of_actor,
        ),
        (format!("event_name || actor_id = 'x{actor}'"), of_actor),
        (
            "date_trunc('day', timestamp) = '1970-01-01'".to_owned(),
            count(&|event| (0..24 * HOUR_US).contains(&event.at_us)),
        ),
    ] {
        let sql = format!("SELECT event_name FROM events WHERE {condition}");
        let found = query(&engine, "default", &sql).await;
        assert_eq!(found, vec!["x"; expected], "{sql}");
    }
    let sql = "SELECT '' || CAST(max(timestamp) AS BIGINT) FROM events GROUP BY date_trunc('year', timestamp) ORDER BY 1";
    let last = |range: std::ops::Range<i64>| {
        let times = events.iter().map(|event| event.at_us);
        times.filter(|at| range.contains(at)).max().unwrap()
    };
    let expected = [last(i64::MIN..0), last(0..i64::MAX)].map(|at| at.to_string());
    assert_eq!(query(&engine, "default", sql).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn range_reads_only_the_files_that_it_cuts() {
    let (cold, engine, events) = world().await;
    let engine = engine.without(&[Optimization::CachedStates]);
    // This loads the footers.
    query(&engine, "default", "SELECT max(id) FROM events").await;
    cold.store.take(".parquet");
    let last_us = 2 * HOUR_US - 1;
    for (after, before, range, files_read) in [
        (">=", "<=", -HOUR_US..=last_us, 0),
        (">", "<=", 1 - HOUR_US..=last_us, 1),
        (">=", "<", -HOUR_US..=last_us - 1, 1),
    ] {
        let sql = format!(
            "SELECT '' || count(*) FROM events WHERE timestamp {after} '1969-12-31T23:00:00Z' \
             AND timestamp {before} '1970-01-01T01:59:59.999999Z'"
        );
        let count = events
            .iter()
            .filter(|one| range.contains(&one.at_us))
            .count();
        assert_eq!(query(&engine, "default", &sql).await, [count.to_string()]);
        assert_eq!(cold.store.take(".parquet").len(), files_read, "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn branches_that_a_file_rules_out_are_not_read() {
    let (cold, engine, _) = world().await;
    let plain = engine.clone().without(Optimization::ALL);
    let terms = [
        "event_name = 'x'",
        "event_name = 'y'",
        "log_level = 'a'",
        "actor_id > 'b'",
    ];
    for (a, b) in terms.iter().flat_map(|a| terms.map(|b| (a, b))) {
        let sql = format!(
            "SELECT concat({a} AND {b}, '/', {a} OR {b}, CASE WHEN {a} THEN actor_id WHEN {b} THEN id END, attributes.k) FROM events ORDER BY 1"
        );
        assert_eq!(
            query(&engine, "default", &sql).await,
            query(&plain, "default", &sql).await,
            "{sql}"
        );
    }
    cold.store.take(".parquet");
    let sql = "SELECT '' || count(*) FROM events WHERE event_name = 'x' OR actor_id > 'b'";
    assert_eq!(query(&engine, "default", sql).await, ["249"]);
    assert!(cold.store.take(".parquet").is_empty());
}
