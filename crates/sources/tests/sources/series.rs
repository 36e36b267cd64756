//! The series, ids and identities of metric points.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;

use prost::Message as _;
use serde_json::{Value, json};
use watershed_schema::proto;
use watershed_sources::otlp::{Signal, transform_json};
use watershed_sources::redact::{Pattern, Redaction, Rules};
use watershed_sources::{Context, Transformed, native};

use crate::support::rows::{Texts, context, row, texts};

fn attributes(pairs: &[(&str, &str)]) -> Value {
    let pair = |(key, text): &(&str, &str)| json!({"key": key, "value": {"stringValue": text}});
    pairs.iter().map(pair).collect()
}

fn point(labels: &[(&str, &str)], value: f64) -> Value {
    json!({"attributes": attributes(labels), "timeUnixNano": "1790000000000000255", "asDouble": value})
}

fn request(points: &[Value]) -> Value {
    json!({"resourceMetrics": [{
        "resource": {"attributes": attributes(&[("service.name", "shop"), ("host", "a")])},
        "scopeMetrics": [{
            "scope": {"name": "http", "version": "1", "attributes": attributes(&[("x", "y")])},
            "metrics": [{"name": "calls", "unit": "1", "description": "Calls.",
                "sum": {"aggregationTemporality": 1, "isMonotonic": true, "dataPoints": points}}],
        }],
    }]})
}

fn cumulative(points: &[Value]) -> Value {
    let mut request = request(points);
    request["resourceMetrics"][0]["scopeMetrics"][0]["metrics"][0]["sum"]["aggregationTemporality"] =
        2.into();
    request
}

fn send_in(request: &str, context: &Context) -> Transformed {
    transform_json(Signal::Metrics, request.as_bytes(), context).unwrap()
}

fn send(request: &Value) -> Transformed {
    send_in(&request.to_string(), &context())
}

fn rows(sent: &Transformed) -> Vec<Texts> {
    Vec::from_iter(sent.batch.as_ref().unwrap().rows().map(|row| texts(&row)))
}

fn identities(sent: Transformed) -> Vec<u128> {
    sent.batch.unwrap().id_hashes().unwrap()
}

fn series(request: &Value) -> String {
    rows(&send(request))[0]["metric_series"].clone()
}

const LABELS: [(&str, &str); 2] = [("route", "/cart"), ("user", "ann")];

#[test]
fn series_and_id_never_change() {
    let row = &rows(&send(&request(&[point(&LABELS, 1.0)])))[0];
    assert_eq!(
        row["metric_series"],
        "calls b149e83ae2194479b609452cd683e9ba"
    );
    assert_eq!(
        row["id"],
        "mb149e83ae2194479b609452cd683e9ba000000ff006ab13b80.928bfa"
    );
}

#[test]
fn series_follows_every_part_but_not_their_order() {
    let usual = request(&[point(&LABELS, 1.0)]);
    let changed = |from: &str, to: &str| {
        assert!(usual.to_string().contains(from), "{from}");
        series(&serde_json::from_str(&usual.to_string().replace(from, to)).unwrap())
    };
    let mut all = BTreeSet::from([series(&usual)]);
    for (from, to) in [
        ("\"calls\"", "\"other\""),
        ("\"unit\":\"1\"", "\"unit\":\"s\""),
        ("\"version\":\"1\"", "\"version\":\"2\""),
        ("\"http\"", "\"rpc\""),
        ("\"y\"", "\"z\""),
        ("Temporality\":1", "Temporality\":2"),
        ("true", "false"),
        ("\"ann\"", "\"bob\""),
        ("\"user\"", "\"name\""),
    ] {
        let (other, usual) = (changed(from, to), series(&usual));
        assert_eq!(other[6..22], usual[6..22], "the resource comes first");
        assert!(all.insert(other), "{from}");
    }
    assert_ne!(changed("\"shop\"", "\"bank\"")[..22], series(&usual)[..22]);
    assert_eq!(changed("Calls.", "Other."), series(&usual));
    let mut reordered = request(&[point(&[LABELS[1], LABELS[0]], 2.0)]);
    reordered["resourceMetrics"][0]["resource"]["attributes"] =
        attributes(&[("host", "a"), ("service.name", "shop")]);
    assert_eq!(series(&reordered), series(&usual));
    let of = |labels: [(&str, &str); 2]| series(&request(&[point(&labels, 1.0)]));
    assert_ne!(of([("a", "1"), ("a", "2")]), of([("a", "2"), ("a", "1")]));
    assert_ne!(of([("a", "1"), ("b", "2")]), of([("a", "2"), ("b", "1")]));
}

#[test]
fn retry_is_the_same_point_in_any_request() {
    let (one, other) = (point(&LABELS, 1.0), point(&[], 1.0));
    let first = identities(send(&cumulative(&[
        one.clone(),
        one.clone(),
        point(&LABELS, 2.0),
    ])));
    assert_eq!(BTreeSet::from_iter(&first).len(), 3, "twins are stored");
    let later = Context::new(context().tenant, context().received_at_us + 9, "b2".into());
    let again = |points: &[Value]| identities(send_in(&cumulative(points).to_string(), &later));
    assert_eq!(again(&[other, one.clone()])[1], first[0]);
    assert!(!first.contains(&again(&[point(&LABELS, 3.0)])[0]));
    for (time, is_retry) in [("0", false), ("1890000000000000000", true)] {
        let mut unusual = [one.clone()];
        unusual[0]["timeUnixNano"] = time.into();
        assert_eq!(
            identities(send(&cumulative(&unusual))) == again(&unusual),
            is_retry,
            "{time}"
        );
    }
}

#[test]
fn redacted_point_has_the_series_of_what_is_stored() {
    let rules = Rules {
        builtin: Some(false),
        keys: vec!["user".into()],
        patterns: vec![Pattern {
            pattern: "shop|calls".into(),
            replacement: "x".into(),
        }],
    };
    let redaction = Redaction::new(&rules).unwrap();
    let secret = [
        point(&LABELS, 1.0),
        point(&[LABELS[0], ("user", "bob")], 1.0),
    ];
    let redacted = redaction.apply(send(&cumulative(&secret)));
    let plain = cumulative(&[point(&LABELS[..1], 1.0), point(&LABELS[..1], 1.0)]).to_string();
    let plain = plain.replace("shop", "x").replace("calls", "x");
    assert_eq!(rows(&redacted), rows(&send_in(&plain, &context())));
    assert_eq!(BTreeSet::from_iter(identities(redacted)).len(), 2);
}

#[test]
fn equal_deltas_are_a_retry_only_in_the_same_request() {
    let (one, secret) = (point(&LABELS[..1], 1.0), point(&LABELS, 1.0));
    let rules = Rules {
        builtin: Some(false),
        keys: vec!["user".into()],
        patterns: Vec::new(),
    };
    for redaction in [Rules::default(), rules].map(|rules| Redaction::new(&rules).unwrap()) {
        let ids = |other: f64, batch: &str| {
            let request = request(&[one.clone(), one.clone(), secret.clone(), point(&[], other)]);
            let context = Context {
                batch_id: batch.into(),
                ..context()
            };
            identities(redaction.apply(send_in(&request.to_string(), &context)))
        };
        assert_eq!(ids(1.0, "a"), ids(1.0, "b"));
        assert_eq!(
            BTreeSet::from_iter([ids(1.0, "a"), ids(2.0, "b")].concat()).len(),
            8
        );
    }
}

#[test]
fn point_keeps_its_identity_when_its_neighbour_is_redacted() {
    let rules = Rules {
        builtin: Some(false),
        keys: vec!["user".into()],
        patterns: Vec::new(),
    };
    let sent = send(&request(&[
        point(&LABELS[..1], 1.0),
        point(&[LABELS[1]], 1.0),
    ]));
    let (redacted, sent) = (
        identities(Redaction::new(&rules).unwrap().apply(sent.clone())),
        identities(sent),
    );
    assert!(redacted[0] == sent[0] && redacted[1] != sent[1]);
}

#[test]
fn flags_and_series_wait_for_all_nodes() {
    let mut flagged = point(&LABELS, 1.0);
    flagged["flags"] = 1.into();
    let both = request(&[flagged, point(&[], 1.0)]);
    let flags = rows(&send(&both))
        .into_iter()
        .map(|mut row| row.remove("metric_flags"));
    assert_eq!(Vec::from_iter(flags), [Some("1".to_owned()), None]);
    let mixed = Context {
        has_series: false,
        ..context()
    };
    let row = &rows(&send_in(&both.to_string(), &mixed))[0];
    assert!(!row.contains_key("metric_series") && !row.contains_key("metric_flags"));
    assert_eq!(row["id"].len(), 36);
}

#[test]
fn senders_cannot_set_series_or_flags() {
    let event = proto::Event {
        event_type: Some("metric".into()),
        metric_series: Some("up 1".into()),
        metric_flags: Some(1),
        shared: Some(1),
        ..Default::default()
    };
    let batch = proto::EventBatch {
        shared: vec![event.clone()],
        events: vec![event],
    };
    let published = rows(&native::transform(&batch.encode_to_vec(), &context()).unwrap());
    let posted =
        r#"{"event_type":"metric","event_name":"up","metric_series":"up 1","metric_flags":1}"#;
    for row in [&published[0], &row("/v1/native", posted)] {
        assert!(!row.contains_key("metric_series") && !row.contains_key("metric_flags"));
    }
}
