//! Totals that count from zero, totals that a sender only observes, and windows that are too short.

use serde_json::Value;
use watershed_test_support::assert_contains;

use super::{Node, SCRAPER, counter, sent_by, since, value};

const SDK: [(&str, &str); 2] = [
    ("telemetry.sdk.name", "opentelemetry"),
    ("service.instance.id", "a"),
];

/// A total of 50 million that grows by 10 a second. Its observer starts at 0, and again at 630.
fn restarted(name: &str) -> Value {
    let point = |at| since(if at < 630 { 0 } else { 630 }, at, 50_000_000 + 10 * at);
    counter(name, 2, (1..=20).map(|minute| point(60 * minute)))
}

#[tokio::test(flavor = "multi_thread")]
async fn observed_totals_make_no_spike_at_a_start_or_a_restart() {
    let node = Node::start(&[]);
    // Two Collectors read two servers, and nothing but the start tells those apart.
    let pair = (1..=20).flat_map(|minute| {
        [(0, 7_000), (70, 900_000)]
            .map(|(start, before)| since(start, start + 60 * minute, before + 600 * minute))
    });
    node.send_all(&[
        sent_by(
            &[],
            SCRAPER,
            &[restarted("commits"), counter("pair", 2, pair)],
        ),
        sent_by(
            &SDK,
            "library",
            &[restarted("system.cpu.time"), restarted("own")],
        ),
    ])
    .await;
    let all = ["commits", "system_cpu_time", "own"];
    let rates = all.map(|name| format!("round(sum(rate({name}_total[5m])), 1e-6)"));
    let lasts = all.map(|name| format!("sum(irate({name}_total[5m]))"));
    let mut cases = vec![
        ("round(increase(commits_total[10m]))", 900, "{} 6000"),
        ("resets(commits_total[10m])", 900, "{} 0"),
        ("round(increase(pair_total[5m]))", 130, "{} 1000"),
        ("round(rate(pair_total[5m]), 1e-6)", 900, "{} 20"),
    ];
    for known in &lasts[..2] {
        cases.extend([(&**known, 60, ""), (&**known, 120, "{} 10")]);
    }
    for known in &rates[..2] {
        cases.extend([(&**known, 60, ""), (&**known, 120, "{} 3")]);
    }
    for query in rates.iter().chain(&lasts) {
        cases.extend([660, 720, 930, 1_200].map(|second| (&**query, second, "{} 10")));
    }
    // The window has only the first point after the restart.
    cases.push(("increase(own_total[1m])", 665, ""));
    node.expect_in_both_tiers(&cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_count_in_full_whatever_their_first_point() {
    let node = Node::start(&[]);
    let run = |start: i64, first: i64, more: i64| {
        (0..3).map(move |at| since(start, start + 60 * (at + 1), first + more * at))
    };
    let twice = |first, second, more| run(0, first, more).chain(run(200, second, more));
    let jobs = [
        counter("once", 2, [since(0, 1, 50_000_000)]),
        counter(
            "growing",
            2,
            [0, 1, 2].map(|at| since(60 * at, 60 * at + 1, 1_000_000 + at)),
        ),
        counter("burst", 2, run(0, 50_000_000, 600)),
        counter("equal", 2, twice(1_000_000, 1_000_000, 0)),
        counter("slow", 2, twice(1_000_000, 1_000_000, 1)),
        counter("larger", 2, twice(1_000_000, 1_010_000, 1)),
        counter("steady", 2, twice(60, 190, 60)),
        counter("system.logins", 2, [since(0, 1, 7)]),
    ];
    node.send_all(&[
        sent_by(&[("service.name", "bare")], "", &jobs),
        sent_by(
            &[("service.name", "sdk"), SDK[0]],
            "example.com/mailreceiver",
            &jobs,
        ),
    ])
    .await;
    let cases = [
        ("once", 1, 50_000_000),
        ("growing", 200, 3_000_003),
        ("burst", 60, 50_000_000),
        ("burst", 120, 50_000_600),
        ("burst", 600, 50_001_200),
        ("equal", 600, 2_000_000),
        ("slow", 600, 2_000_004),
        ("larger", 600, 2_010_004),
        ("steady", 600, 490),
        ("system_logins", 600, 7),
    ]
    .map(|(name, second, total)| {
        let query = format!("sum by (job) (increase({name}_total[1h]))");
        (
            query,
            second,
            format!("{{job=bare}} {total}; {{job=sdk}} {total}"),
        )
    });
    let cases = cases
        .each_ref()
        .map(|(query, second, total)| (&**query, *second, &**total));
    node.expect_in_both_tiers(&cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn window_that_is_too_short_has_an_info() {
    let node = Node::start(&[]);
    let points = (0..=60).map(|minute| value(60 * minute, &[], minute as f64));
    node.send(&[counter("calls", 2, points)]).await;
    let infos = async |query: &str| {
        let (_, body) = node
            .call("query_range", &[("query", query), ("step", "15")])
            .await;
        assert_eq!(body["status"], "success");
        body["infos"].clone()
    };
    for function in ["rate", "increase", "irate", "delta", "idelta", "deriv"] {
        for range in ["10s", "1m", "75s"] {
            let found = infos(&format!("sum({function}(calls_total[{range}]))")).await;
            assert_contains(&found.to_string(), "fewer than two samples");
        }
        assert!(
            infos(&format!("{function}(calls_total[2m])"))
                .await
                .is_null()
        );
    }
    assert!(infos("max_over_time(calls_total[1m])").await.is_null());
    assert!(infos("rate(none_total[1m])").await.is_null());
    let instant = node.instant("rate(calls_total[1m])", 600).await;
    assert_contains(&instant["infos"].to_string(), "calls_total");
}

mod long {
    use std::process::Command;

    use super::super::{Node, START};

    #[tokio::test(flavor = "multi_thread")]
    async fn real_sdk_shows_no_more_busy_cores_than_the_machine_has() {
        let node = Node::start(&[]);
        let python = watershed_tests::needs::foreign("shop-python/bin/python");
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/foreign/observe_otlp.py");
        let output = Command::new(python)
            .args([script, &node.server.http])
            .output();
        let output = output.expect("run `cargo xtask prepare --all`");
        assert!(output.status.success(), "{output:?}");
        let cores: f64 = serde_json::from_slice(&output.stdout).unwrap();
        let now = crate::alerts::node::now_ms() / 1000 + 1 - START;
        let query = "sum(rate(system_cpu_time_seconds_total[1m]))";
        let found = node.at(query, now).await;
        let busy: f64 = found.strip_prefix("{} ").unwrap().parse().unwrap();
        assert!(busy > 0.0 && busy <= cores, "{busy} of {cores} cores");
    }
}
