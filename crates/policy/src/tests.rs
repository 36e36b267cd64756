//! Documents, sampling and the removal of fields.

use proptest::prelude::*;
use watershed_schema::{BatchBuilder, Column, EventBatch, TenantId};

use crate::*;

fn policy(text: &str) -> Policy {
    Policy::read(text.as_bytes()).unwrap()
}

#[test]
fn kept_columns_are_stored_outside_the_documents_that_release_4_reads() {
    let kept = |name| Some(policy(&format!("keep_columns: [{name}]")));
    let stored = Stored::default().with(Author::Operator, kept("a"));
    let json = stored.with(Author::Tenant, kept("t.b")).write().unwrap();
    let read = Stored::read(&json, 1).unwrap();
    assert_eq!(Vec::from_iter(read.keep_columns()), ["a", "t.b"]);
    let text = String::from_utf8(json).unwrap();
    assert!(
        text.ends_with(r#","keep_columns":[["a"],["t.b"]]}"#),
        "{text}"
    );
    assert_eq!(text.matches("keep_columns").count(), 1);
}

#[test]
fn mistakes_name_the_field_and_the_limit() {
    for (text, message) in [
        (
            "retention: {logs: 7d}",
            "\"logs\" is not default or one of trace",
        ),
        (
            "retention: {log: 6m}",
            "\"6m\" is not forever or a duration of 1d",
        ),
        ("retention: {log: 0s}", "is not forever"),
        (
            "limits: {bytes_per_day: much}",
            "\"much\" is not a whole number",
        ),
        ("limits: {events_per_day: -1}", "-1 is not a whole number"),
        (
            "rules: [{name: a, drop: true}]",
            "rules[0]: where: is missing",
        ),
        ("rules: [{name: a, where: b}]", "exactly one of"),
        ("rules: [{where: b, drop: true}]", "name: is missing"),
        (
            "rules: [{name: a, sample: 10}]",
            "0.1 keeps one trace in ten",
        ),
        (
            "rules: [{name: a, remove: timestamp}]",
            "every event needs timestamp",
        ),
        (
            "rules: [{name: a, remove: http.body}]",
            "attributes.http.body?",
        ),
        (
            "rules: [{name: a, sample: 1}, {name: a, sample: 1}]",
            "rules[1]: name: \"a\" is used twice",
        ),
        ("rule: []", "rule"),
    ] {
        let error = Policy::read(text.as_bytes()).unwrap_err().0;
        assert!(error.contains(message), "{text}: {error}");
    }
}

fn spans(traces: u32) -> EventBatch {
    let mut builder = BatchBuilder::new(TenantId::default(), 0);
    let shared = builder.shared(|row| {
        row.json(
            Column::Context,
            r#"{"resource":{"token":"secret","zone":"a"}}"#,
        );
    });
    for number in 0..2 * traces {
        builder.row(Some(shared), |row| {
            row.str(Column::Id, &number.to_string());
            row.str(Column::EventType, "trace");
            row.str(Column::EventName, "span");
            row.int(Column::Timestamp, 1);
            row.str(Column::TraceId, &format!("{:032x}", number / 2));
            row.str(Column::HttpUrl, "secret");
            row.otlp(Column::Attributes, |list| {
                list.str("http.body", "secret");
                list.int("size", 1);
            });
        });
    }
    builder.finish().unwrap()
}

#[test]
fn sampling_keeps_whole_traces_and_the_first_rule_decides() {
    let (batch, actions) = (spans(10_000), [1.0, 0.1, 0.0].map(Action::Keep));
    let mut fates = Fates::new(&batch);
    fates.add(&actions[0], 0..100);
    fates.add(&actions[1], 0..batch.len());
    fates.add(&actions[2], 0..batch.len());
    assert!((0..100).all(|at| !fates.is_dropped(at)));
    assert!((0..batch.len()).all(|at| fates.is_dropped(at) == fates.is_dropped(at ^ 1)));
    let traces = (fates.apply().unwrap().unwrap().len() - 100) / 2;
    assert!((900..1_100).contains(&traces), "{traces}");
}

#[test]
fn removed_fields_leave_the_bytes_of_the_batch() {
    let rule =
        &policy("rules: [{name: a, remove: [http_url, attributes.http, context.resource.token]}]")
            .rules[0];
    let (batch, action) = (spans(2), rule.action().unwrap());
    let count = |rows, text: &str| {
        let mut fates = Fates::new(&batch);
        fates.add(&action, 0..rows);
        let body = fates.apply().unwrap().unwrap().body().clone();
        memchr::memmem::find_iter(&body, text).count()
    };
    assert_eq!(
        [count(4, "secret"), count(4, "size"), count(4, "zone")],
        [0, 4, 1]
    );
    assert_eq!(count(3, "secret"), 3, "the last event keeps its three");
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(61, 256))]

    #[test]
    fn changed_document_is_refused_or_survives_its_json(at in 0..150_usize, text in "[ -~\n]{0,4}") {
        let mut file = "retention: {log: 7d, track: forever}\nlimits: {bytes_per_day: 1GiB}\nrules:\n- {name: a, where: b, sample: 0.5}\n- {name: c, remove: [data.a, http_url]}".to_owned();
        file.insert_str(at.min(file.len()), &text);
        if let Ok(read) = Policy::read(file.as_bytes()) {
            prop_assert_eq!(Policy::read(&serde_json::to_vec(&read).unwrap()).unwrap(), read);
        }
    }
}
