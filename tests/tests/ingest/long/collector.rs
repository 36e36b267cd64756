//! The real OpenTelemetry Collector in front of a node.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::path::Path;
use std::process::{Child, Command};

use prost::Message as _;
use serde_json::{Value, json};
use watershed_tests::otlp::spans;
use watershed_tests::protobuf::{double, fixed, message};
use watershed_tests::server::Server;
use watershed_tests::{curl, needs, number, ports, until};

const TIME_NS: u64 = 1_760_000_000_123_456_789;

struct Collector {
    process: Child,
    port: u16,
}

impl Collector {
    /// All signals go to all exporters. Only addresses differ from the defaults.
    async fn start(dir: &Path, exporters: Value) -> Self {
        let port = ports::free_port();
        let names = Vec::from_iter(exporters.as_object().unwrap().keys());
        let pipeline =
            json!({ "receivers": ["otlp"], "processors": ["batch"], "exporters": names });
        let settings = json!({
            "receivers": { "otlp": { "protocols": { "http": { "endpoint": format!("127.0.0.1:{port}") } } } },
            "processors": { "batch": {} },
            "exporters": exporters,
            "service": {
                "telemetry": { "metrics": { "level": "none" } },
                "pipelines": { "traces": pipeline, "metrics": pipeline, "logs": pipeline },
            },
        });
        let file = dir.join("collector.json");
        std::fs::write(&file, settings.to_string()).unwrap();
        let mut program = Command::new(needs::foreign("collector/otelcol"));
        let process = program.arg("--config").arg(file).spawn();
        let collector = Self {
            process: process.expect("run `cargo xtask prepare --all`"),
            port,
        };
        until("the Collector listens", async || {
            std::net::TcpStream::connect(("127.0.0.1", port)).is_ok()
        })
        .await;
        collector
    }

    fn send(&self, signal: &str, request: &[u8]) {
        let url = format!("http://127.0.0.1:{}/v1/{signal}", self.port);
        let response = curl::post(&url, &[curl::PROTOBUF, "Expect:"], request);
        assert_eq!(response.status, 200, "{response:?}");
    }

    /// 999 spans and 1 002 log records, and one span whose time has no unit.
    fn send_round(&self, round: u64) {
        let mut traces = spans(round * 1_000, 1_000);
        traces.resource_spans[0].scope_spans[0].spans[7].start_time_unix_nano = 17_890_000_000;
        self.send("traces", &traces.encode_to_vec());
        let line = |at: u64, body: Vec<u8>| {
            message(
                2,
                &[fixed(1, TIME_NS + round * 2_000 + at), message(5, &[body])],
            )
        };
        let good = Vec::from_iter((0..1_000).map(|at| line(at, text(format!("line {at}")))));
        let deep = (0..20).fold(text("x"), |inner, _| message(5, &[message(1, &[inner])]));
        let odd = [line(1_000, text(b"caf\xe9")), line(1_001, deep)];
        let resource = message(1, &[attribute(1, "process.command_line", b"caf\xe9")]);
        let groups = [
            message(1, &[message(2, &good)]),
            message(1, &[resource, message(2, &odd)]),
        ];
        self.send("logs", &groups.concat());
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn text(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    message(1, &[bytes.as_ref().to_vec()])
}

fn attribute(field: u32, key: &str, value: impl AsRef<[u8]>) -> Vec<u8> {
    message(field, &[text(key), message(2, &[text(value)])])
}

fn scrape(name: &str, points: u64, labels: impl Fn(u64) -> Vec<u8>) -> Vec<u8> {
    let points = Vec::from_iter(
        (0..points).map(|at| message(1, &[fixed(3, TIME_NS), double(4, 1.0), labels(at)])),
    );
    let about = message(2, &["The current phase of each pod in the cluster".into()]);
    let metric = message(2, &[text(name), about, message(5, &points)]);
    message(1, &[message(2, &[metric])])
}

fn phase(at: u64) -> Vec<u8> {
    let phases = ["Pending", "Running", "Succeeded", "Failed", "Unknown"];
    [
        attribute(7, "namespace", "shop"),
        attribute(7, "pod", format!("cart-{:09}", at / 5)),
        attribute(7, "uid", format!("{:020}", at / 5)),
        attribute(7, "phase", phases[(at % 5) as usize]),
    ]
    .concat()
}

fn total(server: &Server, name: &str, labels: &str) -> f64 {
    let of = |signal| {
        server.metric(&format!(
            "watershed_{name}_total{{signal=\"{signal}\"{labels}}}"
        ))
    };
    ["traces", "metrics", "logs"].map(of).iter().sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn good_records_are_stored_once_through_throttling_and_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    let (data, address) = (
        dir.path().join("data"),
        format!("127.0.0.1:{}", ports::free_port()),
    );
    let limited = [
        "--http-addr",
        &address,
        "--set",
        "limits.events_per_second=2000",
    ];
    let server = Server::start(&data, &limited);
    let collector = Collector::start(
        dir.path(),
        json!({ "otlp_http": { "endpoint": server.http } }),
    )
    .await;
    let large = scrape("kube_pod_status_phase", 150_000, phase);
    collector.send("metrics", &large);
    let client = server.client().await;
    until("a part of the scrape is stored", async || {
        number(&client, "SELECT count(*) FROM events").await > 0
    })
    .await;
    collector.send_round(0);
    until("the node throttles", async || {
        total(&server, "requests_refused", r#",reason="rate_limited""#) > 0.0
    })
    .await;
    server.kill();

    collector.send_round(1);
    collector.send(
        "metrics",
        &scrape("small", 70_000, |at| attribute(7, "n", at.to_string())),
    );
    let server = Server::start(&data, &limited[..2]);
    let client = server.client().await;
    let count = async |kind: &str| {
        let sql =
            |counted| format!("SELECT count({counted}) FROM events WHERE event_type = '{kind}'");
        [
            number(&client, &sql("*")).await,
            number(&client, &sql("DISTINCT id")).await,
        ]
    };
    let expected = [("metric", 220_000), ("trace", 2 * 999), ("log", 2 * 1_002)];
    for (kind, events) in expected {
        let sql = format!("SELECT count(*) FROM events WHERE event_type = '{kind}'");
        until(kind, async || number(&client, &sql).await >= events).await;
    }
    // Whether the kill has cut the scrape depends on timing, so it is also repeated.
    let seen = || total(&server, "events_duplicate", "");
    let before = seen();
    collector.send("metrics", &large);
    until("the repetition is recognised", async || {
        seen() >= before + 150_000.0
    })
    .await;
    for (kind, events) in expected {
        assert_eq!(count(kind).await, [events; 2], "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_compression_and_encoding_works() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&dir.path().join("data"), &[]);
    let http = [
        "gzip",
        "zstd",
        "zlib",
        "deflate",
        "snappy",
        "x-snappy-framed",
        "lz4",
        "none",
    ];
    let http = http.map(|name| {
        (
            "otlp_http",
            json!({ "endpoint": server.http, "compression": name }),
        )
    });
    let grpc = ["gzip", "zstd", "snappy", "none"].map(|name| {
        (
            "otlp_grpc",
            json!({ "endpoint": server.grpc, "tls": { "insecure": true }, "compression": name }),
        )
    });
    let in_json = [(
        "otlp_http",
        json!({ "endpoint": server.http, "encoding": "json" }),
    )];
    let all = Vec::from_iter(http.into_iter().chain(grpc).chain(in_json));
    let exporters = all
        .iter()
        .cloned()
        .enumerate()
        .map(|(at, (kind, mut settings))| {
            settings["headers"] = json!({ "x-scope-orgid": format!("t{at}") });
            (format!("{kind}/{at}"), settings)
        });
    let collector = Collector::start(dir.path(), exporters.collect()).await;
    collector.send_round(0);
    for (at, exporter) in all.iter().enumerate() {
        let client = server
            .client()
            .await
            .with_tenant(&format!("t{at}"))
            .unwrap();
        until(&format!("{exporter:?}"), async || {
            number(&client, "SELECT count(*) FROM events").await == 999 + 1_002
        })
        .await;
    }
}
