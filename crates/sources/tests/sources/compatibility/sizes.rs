//! Long values and large requests.

use opentelemetry_proto::tonic::trace::v1::{Span, span::Event};
use prost::Message as _;
use watershed_schema::proto;
use watershed_sources::otlp::{Signal, transform};
use watershed_sources::redact::{Redaction, Rules};
use watershed_sources::{Transformed, Warning, native};

use super::otlp::{self, spans_of, texts_of};
use super::support::{context, send, texts};
use super::{assert_contains, show};

fn with_limit(value: &str, limit: usize) -> Transformed {
    let attributes = texts_of(&[("exception.stacktrace", value)]);
    let events = vec![Event {
        attributes: attributes.clone(),
        ..Default::default()
    }];
    let request = spans_of(
        attributes.clone(),
        vec![Span {
            attributes,
            events,
            ..Default::default()
        }],
    );
    let mut context = context();
    context.limits.value_bytes_max = limit;
    transform(Signal::Traces, &request, &context).unwrap()
}

#[test]
fn long_values_are_kept_or_truncated_and_counted() {
    let value = "ü".repeat(100_000);
    let whole = with_limit(&value, value.len());
    assert_eq!(whole.warnings.kinds().count(), 0);
    assert_eq!(texts(&whole.batch.unwrap().row(0))["error_stack"], value);
    let cut = with_limit(&value, 5);
    assert_eq!(cut.warnings.count(Warning::TruncatedValue), 3);
    let row = texts(&cut.batch.unwrap().row(0));
    for column in ["attributes", "context", "data"] {
        assert_contains(&row[column], "\"üü…[truncated 199996 bytes]\"");
    }
}

#[test]
fn truncation_does_not_defeat_redaction() {
    let cut = with_limit(
        &format!(r#"{{"password":"hunter2","x":"{}"}}"#, "x".repeat(200)),
        64,
    );
    let redaction = Redaction::new(&Rules {
        builtin: Some(true),
        ..Rules::default()
    })
    .unwrap();
    let row = texts(&redaction.apply(cut).batch.unwrap().row(0));
    assert!(!format!("{row:?}").contains("hunter2"), "{row:?}");
}

#[test]
fn long_resource_value_does_not_cost_a_large_batch() {
    let request = spans_of(
        texts_of(&[("process.command_line", &"x".repeat(900_000))]),
        vec![Span::default(); 8192],
    );
    let done = otlp::send(Signal::Traces, &request).unwrap();
    assert_eq!(
        (
            done.batch.unwrap().len(),
            done.warnings.count(Warning::TruncatedValue)
        ),
        (8192, 1)
    );
}

#[test]
fn large_requests_become_several_batches() {
    let name = "x".repeat(64);
    let spans = spans_of(
        Vec::new(),
        vec![
            Span {
                name: name.clone(),
                ..Default::default()
            };
            70_000
        ],
    );
    let shared = vec![proto::Event {
        event_type: Some("log".into()),
        ..Default::default()
    }];
    let events = vec![
        proto::Event {
            shared: Some(1),
            event_name: Some(name.repeat(1000)),
            ..Default::default()
        };
        300
    ];
    for (done, count, expected) in [
        (otlp::send(Signal::Traces, &spans), 70_000, "trace acme"),
        (
            send(
                "/v1/events",
                &format!("{{\"verb\":\"{name}\"}}\n").repeat(70_000),
            ),
            70_000,
            "track acme",
        ),
        (
            native::transform(
                &proto::EventBatch { shared, events }.encode_to_vec(),
                &context(),
            ),
            300,
            "log acme",
        ),
    ] {
        let done = done.unwrap();
        assert_eq!(
            show(&texts(&done.overflow[0].row(0)), "event_type ns"),
            expected
        );
        let ids: std::collections::HashSet<_> = done
            .batch
            .iter()
            .chain(&done.overflow)
            .flat_map(|batch| batch.id_hashes().unwrap())
            .collect();
        assert_eq!(ids.len(), count);
    }
}

#[test]
fn large_request_cannot_expand_without_bound() {
    let request = format!(
        r#"{{"x":"{}","metrics":[{}]}}"#,
        "x".repeat(5 << 20),
        [r#"{"name":"LCP","value":1}"#; 1000].join(",")
    );
    assert_contains(
        &super::response("/v1/vitals", &request),
        "expands to more than 67108864 bytes",
    );
}
