//! `Client::promql` and `watershed promql`.

use std::time::{Duration, SystemTime};

use serde_json::json;
use watershed_test_support::assert_contains;
use watershed_tests::curl;
use watershed_tests::server::Server;

/// 2026-01-01T00:00:00Z.
const START_S: u64 = 1_767_225_600;
const MINUTE: Duration = Duration::from_secs(60);
/// `level` has no `le`.
const WARNS: &str = "histogram_quantile(0.5, level) or vector(7)";

/// A node with the gauge `level`, 1.5 and then NaN, and the native histogram `wait`.
fn node(dir: &tempfile::TempDir) -> Server {
    let server = Server::start(dir.path(), &[]);
    let [first, second] = [0, 60].map(|second| format!("{}000000000", START_S + second));
    let tank = json!([{ "key": "tank", "value": { "stringValue": "it's" } }]);
    let levels = [(&first, json!(1.5)), (&second, json!("NaN"))].map(
        |(time, value)| json!({ "timeUnixNano": time, "asDouble": value, "attributes": tank }),
    );
    let positive = json!({ "offset": 1, "bucketCounts": [3] });
    let wait = json!({ "timeUnixNano": first, "count": 3, "sum": 9.5, "positive": positive });
    let metrics = json!([
        { "name": "level", "gauge": { "dataPoints": levels } },
        { "name": "wait", "exponentialHistogram": { "aggregationTemporality": 2, "dataPoints": [wait] } },
    ]);
    let body = json!({ "resourceMetrics": [{ "scopeMetrics": [{ "metrics": metrics }] }] });
    let (url, headers) = (
        format!("{}/v1/metrics", server.http),
        ["Content-Type: application/json"],
    );
    assert_eq!(
        curl::post(&url, &headers, body.to_string().as_bytes()).body,
        "{}"
    );
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn client_returns_series_histograms_and_warnings() {
    let dir = tempfile::tempdir().unwrap();
    let server = node(&dir);
    let client = server.client().await;
    let start = SystemTime::UNIX_EPOCH + Duration::from_secs(START_S);
    let both = client
        .promql("{__name__=~'level|wait'}")
        .range(start, start + MINUTE, MINUTE);
    let both = both.await.unwrap();
    let [level, wait] = &both.series[..] else {
        panic!("{both:?}")
    };
    assert_eq!(
        json!(level.labels),
        json!({ "__name__": "level", "tank": "it's" })
    );
    let [first, (end, last)] = level.samples[..] else {
        panic!("{level:?}")
    };
    assert_eq!(
        (first, end, last.is_nan()),
        ((start, 1.5), start + MINUTE, true)
    );
    let [(_, histogram), _] = &wait.histograms[..] else {
        panic!("{wait:?}")
    };
    let [bucket] = histogram.buckets[..] else {
        panic!("{histogram:?}")
    };
    let numbers = [
        histogram.count,
        histogram.sum,
        bucket.lower,
        bucket.upper,
        bucket.count,
    ];
    assert_eq!(numbers, [3.0, 9.5, 2.0, 4.0, 3.0]);
    assert!(both.warnings.is_empty());

    let warned = client.promql(WARNS).at(start).await.unwrap();
    assert_eq!((warned.series.len(), warned.warnings.len()), (1, 1));
    let other = client.with_tenant("other").unwrap();
    assert_eq!(other.promql("level").at(start).await.unwrap().series, []);
    let error = other.promql("sum(").await.unwrap_err();
    assert_contains(&error.to_string(), "parse error");
}

#[tokio::test(flavor = "multi_thread")]
async fn query_text_reaches_the_server_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let (client, mut random) = (server.client().await, fastrand::Rng::with_seed(1));
    let parts = [
        "'", "''", "\\", "\"", "$1", "--", "/*", ";", ")", "\n", "ü", "d", "\0",
    ];
    for _ in 0..40 {
        let text = String::from_iter((0..6).filter_map(|_| random.choice(parts)));
        let query = format!(
            "label_join(label_replace(vector(1), 'a', '.', '', ''), 'b', `{text}`, 'a', 'a') # it's"
        );
        let response = client.promql(&query).await;
        let response = response.unwrap_or_else(|error| panic!("{text:?}: {error}"));
        assert_eq!(response.series[0].labels["b"], format!(".{text}."));
    }
}

#[test]
fn command_prints_samples_and_warnings() {
    let dir = tempfile::tempdir().unwrap();
    let server = node(&dir);
    let run = |query: &str, flags: &str| {
        let words = ["promql", query].into_iter().chain(flags.split(' '));
        let (out, output) = server.cli(&Vec::from_iter(words));
        (
            output.status.code().unwrap(),
            out,
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    let range = "--from 2026-01-01 --to 2026-01-01T00:01";
    let (_, out, notes) = run("level", &format!("{range} --step 1m --format csv"));
    let expected = r#"name,labels,timestamp,value,histogram
level,"{""tank"":""it's""}",2026-01-01T00:00:00Z,1.5,
level,"{""tank"":""it's""}",2026-01-01T00:01:00Z,NaN,
"#;
    assert_eq!((out.as_str(), notes.as_str()), (expected, ""));
    let (_, out, _) = run("level", &format!("{range} --format ndjson"));
    assert_eq!(out.lines().count(), 61);
    let (code, out, notes) = run(WARNS, "--time 2026-01-01 --format json --columns value");
    assert_eq!((code, out.as_str()), (0, "[{\"value\":7.0}]\n"));
    assert!(notes.starts_with("warning: "), "{notes}");
    for (query, flags, expected_code, expected) in [
        ("level", "--time 2025-01-01", 0, "no samples"),
        ("sum(", "--time now", 1, "parse error"),
        ("1", "--since 1h --step 0s", 1, "not a positive duration"),
        ("1", "--since 1h --to 2h", 2, "--since is after"),
        ("1", "--step 1m", 2, "--since"),
    ] {
        let (code, _, notes) = run(query, flags);
        assert_eq!(code, expected_code, "{flags}: {notes}");
        assert_contains(&notes, expected);
    }
}
