//! The rounds of the work ahead.

use std::time::Duration;

use serde_json::Value;

use super::shop::{FLUSHING, Shop, Visit, time};

#[tokio::test]
async fn unreadable_file_counts_as_failed_rounds_until_it_is_back() {
    let shop = Shop::new(4_096, &[FLUSHING]);
    shop.store_settled(shop.visits(0..1).iter().flat_map(Visit::events).collect())
        .await;
    let (_, listed) = shop.server.cli(&["lake", "files", "--json"]);
    let listed: Value = serde_json::from_slice(&listed.stdout).unwrap();
    let path = listed["files"][0]["path"]
        .as_str()
        .unwrap()
        .trim_start_matches("file://");
    let intact = std::fs::read(path).unwrap();
    std::fs::write(path, vec![0; intact.len()]).unwrap();
    let shop = shop.restart(&["lake.prepared_events=100", "lake.state_interval=1s"]);
    let failures = || shop.server.metric("watershed_views_failures_total");
    let prepared_s = || {
        shop.server
            .metric("watershed_views_prepared_timestamp_seconds")
    };
    // This work pauses most of the time, so it may take as long as the test.
    let mut pace = tokio::time::interval(Duration::from_millis(500));
    while failures() < 1.0 {
        assert!(prepared_s() < 1.0, "a round has succeeded");
        pace.tick().await;
    }
    std::fs::write(path, intact).unwrap();
    let mut counts = Vec::new();
    for _ in 0..2 {
        let last_s = prepared_s();
        while prepared_s() <= last_s {
            pace.tick().await;
        }
        counts.push(failures());
    }
    assert!(counts[1] <= counts[0], "a successful round has counted");
}

#[tokio::test]
async fn old_files_are_prepared_after_an_import_and_after_an_erasure() {
    const HOURS_AGO: i64 = 60 * 24;
    let settings = [
        FLUSHING,
        "lake.prepared_events=100",
        "lake.state_interval=1s",
    ];
    let shop = Shop::new(4_096, &settings);
    let until_prepared = async || {
        let mut pace = tokio::time::interval(Duration::from_millis(200));
        let now_s = chrono::Utc::now().timestamp_micros() as f64 / 1e6;
        while (shop.server).metric("watershed_views_prepared_timestamp_seconds") <= now_s {
            pace.tick().await;
        }
    };
    for hours in [0..1, HOURS_AGO..HOURS_AGO + 1] {
        shop.store_settled(shop.visits(hours).iter().flat_map(Visit::events).collect())
            .await;
        until_prepared().await;
    }
    let old = shop.visits(HOURS_AGO..HOURS_AGO + 1);
    let (from, to) = (time(old[old.len() - 1].at_s), time(old[0].at_s));
    let request = format!(r#"/v1/analytics/sessions {{"from": "{from}", "to": "{to}"}}"#);
    let assert_prepared = |sessions: usize| {
        let decoded = || shop.server.metric("watershed_query_rows_decoded_total");
        let before = decoded();
        assert_eq!(shop.json(&request)["points"][0]["sessions"], sessions);
        assert!(decoded() <= before, "{} rows", decoded() - before);
    };
    assert_prepared(old.len());

    let actor = format!("--actor=user{}x", old[1].number);
    shop.run(&["lake", "delete", "--tenant=default", &actor]);
    until_prepared().await;
    assert_prepared(old.len() - 1);
}
