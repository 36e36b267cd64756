//! PromQL over the shop's own metrics and over its spans, against the requests that were made.

use std::time::{Duration, Instant, SystemTime};

use watershed_client::Client;
use watershed_tests::server::Server;
use watershed_tests::{curl, number};

/// The requests that Flask's instrumentation counts.
const REQUESTS: &str = "http_server_duration_milliseconds_count";
/// The shop exports its metrics every 30 s.
const EXPORT_WAIT_MAX: Duration = Duration::from_secs(120);

async fn value(client: &Client, query: &str, at: SystemTime) -> f64 {
    let series = client.promql(query).at(at).await.expect(query).series;
    series.first().map_or(0.0, |series| series.samples[0].1)
}

/// Waits for the export with which a query has this value.
async fn exported(client: &Client, query: &str, expected: f64) {
    let end = Instant::now() + EXPORT_WAIT_MAX;
    loop {
        let found = value(client, query, SystemTime::now()).await;
        if found == expected {
            return;
        }
        assert!(Instant::now() < end, "{query} is {found}, not {expected}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// Lines of the label values and the rounded value of each series.
async fn lines(client: &Client, query: &str) -> Vec<String> {
    let series = client.promql(query).await.expect(query).series;
    let mut lines = Vec::from_iter(series.into_iter().map(|series| {
        let labels = Vec::from_iter(series.labels.into_values()).join(" ");
        format!("{labels} {:.0}", series.samples[0].1)
    }));
    lines.sort();
    lines
}

pub(super) async fn rates_are_those_of_the_requests(server: &Server, shop_url: &str) {
    let client = server.client().await;
    let spans = "SELECT count(*) FROM events WHERE event_type = 'trace'
        AND service_name = 'orders' AND json_get(data, 'kind') = '2'";
    let before = number(&client, spans).await as f64;
    let orders = format!("{REQUESTS}{{job='orders'}}");
    let total = format!("sum({orders})");
    exported(&client, "sum(orders_placed_total)", 7.0).await;
    exported(&client, &format!("sum({REQUESTS}{{job='payments'}})"), 8.0).await;
    exported(&client, &total, before).await;

    let newest = format!("max(timestamp({orders}))");
    // A series counts from zero in the window of its first point, so the window starts an export later.
    let complete_s = value(&client, &newest, SystemTime::now()).await;
    exported(&client, &format!("{newest} > bool {complete_s} + 1"), 1.0).await;
    let first_s = value(&client, &newest, SystemTime::now()).await;
    for _ in 0..20 {
        assert_eq!(curl::get(&format!("{shop_url}/api/products")).status, 200);
    }
    exported(&client, &total, before + 20.0).await;
    let last_s = value(&client, &newest, SystemTime::now()).await;
    let (length_s, end) = (last_s - first_s, Duration::from_secs_f64(last_s + 0.005));
    let query = format!("sum(rate({orders}[{:.3}]))", length_s + 0.01);
    let rate = value(&client, &query, SystemTime::UNIX_EPOCH + end).await;
    assert!((rate * length_s - 20.0).abs() < 0.02, "{query} is {rate}");

    let calls = "traces_spanmetrics_calls_total{service='orders',span_kind='SPAN_KIND_SERVER'}";
    exported(
        &client,
        &format!("round(sum(rate({calls}[1h])) * 3600)"),
        before + 20.0,
    )
    .await;
}

/// The queries have the form that Grafana's data source for Tempo sends.
pub(super) async fn service_graph_has_the_calls(server: &Server) {
    let client = server.client().await;
    let edges = async |metric: &str| {
        let rate = format!("rate(traces_service_graph_request_{metric}[3600s])");
        lines(&client, &format!("sum by (client, server) ({rate}) * 3600")).await
    };
    let all = edges("total").await;
    let pairs = all.iter().filter_map(|line| Some(line.rsplit_once(' ')?.0));
    let expected = [
        "orders payments",
        "orders postgresql",
        "web orders",
        "worker postgresql",
    ];
    assert_eq!(Vec::from_iter(pairs), expected);
    assert_eq!(
        edges("total{server='payments'}").await,
        ["orders payments 8"]
    );
    assert_eq!(
        edges("failed_total{server='payments'}").await,
        ["orders payments 1"]
    );
    let slowest = "server_seconds_bucket{server='payments',le='+Inf'}";
    assert_eq!(edges(slowest).await, ["orders payments 8"]);
    let seconds = "SELECT CAST(round(sum(duration_ms) / 1000) AS BIGINT) FROM events
        WHERE event_type = 'trace' AND event_name = 'POST /charge'";
    let seconds = format!("orders payments {}", number(&client, seconds).await);
    assert_eq!(
        edges("server_seconds_sum{server='payments'}").await,
        [seconds]
    );

    let charges = r#"span_name=~"POST /charge""#;
    for (filter, expected) in [("", 8), (r#"status_code="STATUS_CODE_ERROR","#, 1)] {
        let rate = format!("rate(traces_spanmetrics_calls_total{{{filter}{charges}}}[3600s])");
        let query = format!("topk(5, sum({rate}) by (span_name)) * 3600");
        assert_eq!(
            lines(&client, &query).await,
            [format!("POST /charge {expected}")]
        );
    }
    let buckets = format!("rate(traces_spanmetrics_latency_bucket{{{charges}}}[3600s])");
    let query = format!("histogram_quantile(.9, sum({buckets}) by (le))");
    let p90_s = value(&client, &query, SystemTime::now()).await;
    let longest = "SELECT max(duration_ms) / 1000 FROM events WHERE event_name = 'POST /charge'";
    let longest_s: Vec<f64> = client.query_as(longest, ()).await.expect("a duration");
    // Of eight requests, the 90th percentile is in the bucket of the longest, and bounds double.
    assert!(
        (0.5..=2.0).contains(&(p90_s / longest_s[0])),
        "{p90_s}, {longest_s:?}"
    );
}
