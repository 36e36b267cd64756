//! Series whose samples are changes.

use watershed_promql::{ResetHint, Series, Steps};

use crate::common::{are_equal, minutely, range, run, series_of};

fn deltas(line: &str) -> Vec<Series> {
    let mut data = minutely(&[line]);
    data[0].is_delta = true;
    data
}

fn check(data: &[Series], query: &str, expected: &str) {
    let answer = run(query, range(0, 240_000, 60_000), data).expect(query);
    assert_eq!(
        (answer.warnings, answer.infos),
        Default::default(),
        "{query}"
    );
    let found = series_of(answer.value, 0);
    assert!(
        are_equal(&found, &minutely(&[expected]), 1e-12),
        "{query}: {found:?}"
    );
}

#[test]
fn floats_are_added_up_without_extrapolation() {
    let data = deltas("calls 60 12 _ 240 stale");
    check(&data, "increase(calls[2m])", "{} 60 72 12 240 240");
    check(&data, "rate(calls[2m])", "{} 0.5 0.6 0.1 2 2");
    check(&data, "rate(calls[30s])", "{} 2 0.4 _ 8 _");
    check(&data, "irate(calls[3m])", "{} _ 0.2 0.2 2 _");
    check(&data, "resets(calls[3m])", "{} 0 0 0 0 0");
}

#[test]
fn other_functions_see_the_samples() {
    let data = deltas("calls 60 12 _ 240 stale");
    check(&data, "calls", "calls 60 12 12 240 _");
    check(&data, "idelta(calls[3m])", "{} _ -48 -48 228 _");
    check(&data, "delta(calls[2m])", "{} _ -96 _ _ _");
    check(&data, "max_over_time(calls[2m])", "{} 60 60 12 240 240");
    check(&data, "resets(calls[2m:1m])", "{} 0 1 0 0 0");
}

#[test]
fn histograms_are_added_up_across_schemas() {
    let data = deltas(
        "latency {{schema:1 count:6 sum:9 offset:1 buckets:[2 4]}} {{count:3 sum:9 offset:2 buckets:[3]}}",
    );
    let (first, second) = (
        "{{schema:1 count:6 sum:9 offset:1 buckets:[2 4]}}",
        "{{count:3 sum:9 offset:2 buckets:[3]}}",
    );
    let both = "{{count:9 sum:18 offset:1 buckets:[6 3]}}";
    check(
        &data,
        "increase(latency[2m])",
        &format!("{{}} {first} {both} {second}"),
    );
    check(
        &data,
        "histogram_count(rate(latency[2m]))",
        "{} 0.05 0.075 0.025",
    );
    check(
        &data,
        "irate(latency[2m]) * 60",
        &format!("{{}} _ {second}"),
    );
    check(&data, "resets(latency[2m])", "{} 0 0 0");
    let answer = run("rate(latency[2m])", Steps::instant(0), &data).unwrap();
    assert_eq!(
        series_of(answer.value, 0)[0].histograms.values[0].reset,
        ResetHint::Gauge
    );
}
