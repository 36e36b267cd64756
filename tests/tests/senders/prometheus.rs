//! Remote write: a real Prometheus with both versions, and the statuses that senders act on.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command};

use watershed_tests::protobuf::{double, message, pair, snappy, uint, with_length};
use watershed_tests::server::Server;
use watershed_tests::{curl, needs, number, texts, until};

/// A scrape in Prometheus's protobuf format. Only every other one has the gauge.
fn exposition(scrape: u32) -> Vec<u8> {
    let family = |name, kind, metric: &[Vec<u8>]| {
        let family = [
            pair(name, "Of the test."),
            uint(3, kind),
            message(4, metric),
        ]
        .concat();
        with_length(family.len(), &family)
    };
    let value = double(1, scrape.into());
    let exemplar = [
        message(1, &[pair("trace_id", "0af7")]),
        double(2, scrape.into()),
    ];
    let counter = [
        message(1, &[pair("route", "/ü")]),
        message(3, &[value.clone(), message(2, &exemplar)]),
    ];
    // In zigzag: schema 3, offset -2, and the differences 2 and 1.
    let span = message(12, &[uint(1, 3), uint(2, 2)]);
    let histogram = [
        uint(1, 6),
        double(2, 4.5),
        uint(5, 6),
        double(6, 0.25),
        uint(7, 1),
        span,
        uint(13, 4),
        uint(13, 2),
    ];
    let gauge = scrape
        .is_multiple_of(2)
        .then(|| family("blinks", 1, &[message(2, &[value])]));
    [
        family("calls_total", 0, &counter),
        family("wait_seconds", 4, &[message(7, &histogram)]),
        gauge.unwrap_or_default(),
    ]
    .concat()
}

fn exporter() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for (mut stream, scrape) in listener.incoming().flatten().zip(1..) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            lines.take_while(|line| !line.is_empty()).for_each(drop);
            let kind = "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited";
            let head = format!("HTTP/1.0 200 OK\r\ncontent-type: {kind}\r\n\r\n");
            drop(stream.write_all(&[head.into_bytes(), exposition(scrape)].concat()));
        }
    });
    address
}

struct Prometheus(Child);

impl Prometheus {
    /// Writes version 1.0 to the tenant `first`, and 2.0 to `second`.
    fn start(dir: &Path, exporter: SocketAddr, node: &str) -> Self {
        let common = "send_exemplars: true, send_native_histograms: true, queue_config: {batch_send_deadline: 100ms}";
        let settings = format!(
            "global: {{scrape_interval: 500ms}}
scrape_configs: [{{job_name: shop, static_configs: [{{targets: ['{exporter}']}}]}}]
remote_write:
  - {{url: '{node}/api/v1/write', headers: {{x-scope-orgid: first}}, metadata_config: {{send_interval: 500ms}}, {common}}}
  - {{url: '{node}/prometheus/api/v1/write', headers: {{x-scope-orgid: second}}, protobuf_message: io.prometheus.write.v2.Request, {common}}}
"
        );
        std::fs::write(dir.join("prometheus.yml"), settings).unwrap();
        let child = Command::new(needs::foreign("prometheus/usr/bin/prometheus"))
            .args([
                "--config.file=prometheus.yml",
                "--storage.tsdb.path=tsdb",
                "--log.level=warn",
                "--web.listen-address=127.0.0.1:0",
                "--scrape.discovery-reload-interval=100ms",
                "--enable-feature=native-histograms,exemplar-storage,metadata-wal-records",
            ])
            .current_dir(dir)
            .spawn();
        Self(child.expect("prometheus: run `cargo xtask prepare`"))
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn real_prometheus_writes_with_both_versions() {
    let dir = tempfile::tempdir().unwrap();
    let (server, exporter) = (Server::start(&dir.path().join("data"), &[]), exporter());
    let _prometheus = Prometheus::start(dir.path(), exporter, &server.http);
    let buckets = r#""count":6,"zero_count":1,"zero_threshold":0.25,%"positive":[[-2,2],[-1,3]],"negative":[]}"#;
    for tenant in ["first", "second"] {
        let client = server.client().await.with_tenant(tenant).unwrap();
        for condition in [
            "metric_name = 'calls_total' AND metric_value >= 3 AND labels->>'route' = '/ü'".to_owned(),
            format!("metric_name = 'up' AND metric_value = 1 AND service_name = 'shop' AND service_instance = '{exporter}'"),
            "metric_name = 'blinks' AND isnan(metric_value)".to_owned(),
            format!(r#"metric_count = 6 AND metric_sum = 4.5 AND metric_buckets LIKE '{{"schema":3,{buckets}'"#),
            r#"metric_name = 'calls_total' AND data LIKE '%"exemplars":[{%"trace_id":"0af7"%'"#.to_owned(),
            "metric_name = 'calls_total' AND metric_type = 'counter' AND data->>'description' = 'Of the test.'".to_owned(),
        ] {
            let sql = format!("SELECT count(*) FROM events WHERE {condition}");
            until(&format!("{tenant}: {condition}"), async || number(&client, &sql).await > 0).await;
        }
        let sql = "SELECT count(*) - count(DISTINCT metric_value) FROM events WHERE metric_name = 'calls_total' AND metric_value > 0";
        assert_eq!(
            number(&client, sql).await,
            0,
            "{tenant}: a scrape is stored once"
        );
    }
    assert_eq!(
        number(&server.client().await, "SELECT count(*) FROM events").await,
        0
    );
    let metrics = curl::get(&format!("{}/metrics", server.http)).body;
    assert!(
        !metrics.contains("refused_total{signal=\"prometheus\""),
        "{metrics}"
    );
}

/// A request with a series of version 1.0 for each name.
fn request(names: &[&str], value: f64) -> Vec<u8> {
    let sample = message(2, &[double(1, value), uint(2, 1_700_000_000_000)]);
    let series = |name: &&str| message(1, &[message(1, &[pair("__name__", name)]), sample.clone()]);
    snappy(&Vec::from_iter(names.iter().flat_map(series)))
}

const PROTOBUF: &str = "content-type: application/x-protobuf";
const SNAPPY: &str = "content-encoding: snappy";

#[tokio::test(flavor = "multi_thread")]
async fn remote_write_answers_as_senders_expect() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let (url, usual) = (format!("{}/api/v1/write", server.http), [PROTOBUF, SNAPPY]);
    let future = "content-type: application/x-protobuf;proto=io.prometheus.write.v3.Request";
    for (headers, body, status, written, text) in [
        (usual, request(&["a", "b"], 1.0), 204, Some("2"), ""),
        (usual, request(&["b", "c"], 1.0), 204, Some("2"), ""),
        (
            usual,
            request(&["", "c"], 2.0),
            400,
            Some("1"),
            "record 0: labels: `__name__` is missing",
        ),
        (
            usual,
            with_length(1 << 30, b"x"),
            413,
            Some("0"),
            "declare 1073741824, limit",
        ),
        (
            usual,
            with_length(1 << 20, b"x"),
            400,
            Some("0"),
            "declare 1048576",
        ),
        (usual, with_length(9, b"x"), 400, Some("0"), "block format"),
        (
            [PROTOBUF, "content-encoding: zstd"],
            request(&["d"], 1.0),
            415,
            None,
            "`zstd` is not snappy",
        ),
        (
            [future, SNAPPY],
            request(&["d"], 1.0),
            415,
            None,
            "write.v3",
        ),
    ] {
        let response = curl::post(&url, &headers, &body);
        let counted = response.header("x-prometheus-remote-write-samples-written");
        assert_eq!(
            (response.status, counted),
            (status, written),
            "{}",
            response.body
        );
        assert!(response.body.contains(text), "{}", response.body);
    }
    let sql = "SELECT concat(metric_name, CAST(metric_value AS INT)) FROM events ORDER BY 1";
    assert_eq!(
        texts(&server.client().await, sql).await,
        ["a1", "b1", "c1", "c2"]
    );
}

#[test]
fn remote_write_above_a_rate_limit_gets_503() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--set", "limits.events_per_second=1"]);
    let url = format!("{}/api/v1/write", server.http);
    let send = || curl::post(&url, &[PROTOBUF, SNAPPY], &request(&["a"; 500], 1.0));
    let (first, second) = (send(), send());
    assert_eq!((first.status, second.status), (204, 503), "{}", second.body);
    assert!(second.header("retry-after").is_some());
}
