//! Two different events are never taken for a retry, and a retry that can be recognised is.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;

use prost::Message as _;
use watershed_schema::{EventBatch, proto};
use watershed_sources::{Context, native};

use crate::support::rows::{context, endpoint, hold, row};

/// The number of rows that are stored after these requests.
fn stored(path: &str, requests: &[&str]) -> usize {
    stored_with(path, requests, &context())
}

fn stored_with(path: &str, requests: &[&str], context: &Context) -> usize {
    let mut identities = BTreeSet::new();
    for (number, request) in requests.iter().enumerate() {
        let context = Context {
            batch_id: number.to_string(),
            ..context.clone()
        };
        let done = endpoint(path)
            .transform(request.as_bytes(), &context)
            .unwrap();
        assert_eq!(done.rejects.summary(), "");
        let batch = done.batch.unwrap();
        // As another replica reads it.
        assert_eq!(
            EventBatch::open(&batch.seal()).unwrap().id_hashes(),
            batch.id_hashes()
        );
        identities.extend(batch.id_hashes().unwrap());
    }
    identities.len()
}

#[test]
fn objects_number_their_own_events_actions_and_changes() {
    for (path, record) in [
        (
            "/v1/events",
            r#"{"id":1,"verb":"item.added","source":"carts/%"}"#,
        ),
        (
            "/v1/events",
            r#"{"id":1,"verb":"item.added","source":"7","sourceType":"%"}"#,
        ),
        (
            "/v1/actions",
            r#"{"id":1,"verb":"add","status":"completed","target":"carts/%"}"#,
        ),
        (
            "/v1/actions",
            r#"{"id":1,"verb":"add","status":"completed","target":"%/7"}"#,
        ),
        (
            "/v1/cdc",
            r#"{"operation":"INSERT","table":"t","primaryKey":1,"lsn":1,"after":{"item":"%"}}"#,
        ),
        (
            "/v1/cdc",
            r#"{"operation":"DELETE","table":"t","primaryKey":1,"lsn":1,"object":"carts/%"}"#,
        ),
    ] {
        let (a, b) = (record.replace('%', "a"), record.replace('%', "b"));
        assert_eq!(
            stored(path, &[&a, &b, &a, &format!("[{b},{a}]")]),
            2,
            "{record}"
        );
    }
}

#[test]
fn action_keeps_its_id_and_its_identity_until_all_nodes_know_targets() {
    let action =
        |target| format!(r#"{{"id":"1","verb":"add","status":"completed","target":"{target}"}}"#);
    assert_eq!(row("/v1/actions", &action("carts/a"))["id"], "1");
    let mixed = Context {
        has_targets: false,
        ..context()
    };
    let untargeted = r#"{"id":"1","verb":"add","status":"completed"}"#;
    assert_eq!(
        stored_with("/v1/actions", &[&action("carts/a"), untargeted], &mixed),
        1
    );
}

#[test]
fn equal_bodies_are_a_retry_only_with_two_times() {
    let event = |ms: u64| {
        format!(
            r#"{{"verb":"ping","timestamp":{}}}"#,
            1_790_000_000_000 + ms
        )
    };
    let (same, different) = (event(0) + &event(0), event(0) + &event(1));
    assert_eq!(stored("/v1/events", &[&same, &same]), 4);
    assert_eq!(stored("/v1/events", &[&different, &different]), 2);

    let published = |us: i64, batch_id: &str| {
        let event = proto::Event {
            event_type: Some("log".into()),
            timestamp: Some(us),
            ..Default::default()
        };
        let batch = proto::EventBatch {
            shared: Vec::new(),
            events: vec![event],
        };
        let context = Context {
            batch_id: batch_id.into(),
            ..context()
        };
        native::transform(&batch.encode_to_vec(), &context)
            .unwrap()
            .batch
            .unwrap()
            .id_hashes()
            .unwrap()
    };
    for (us, is_retry) in [
        (1_790_000_000_001_000, false),
        (1_790_000_000_001_001, true),
    ] {
        assert_eq!(published(us, "a") == published(us, "b"), is_retry);
    }
}

#[test]
fn invocation_is_a_retry_only_with_its_own_ray_or_a_key() {
    let item = |more: &str, headers: &str| {
        format!(
            r#"{{"outcome":"ok","eventTimestamp":1790000000000,"logs":[{{"message":["a"],"timestamp":1790000000007}}],"event":{{"request":{{"headers":{{{headers}}}}}}}{more}}}"#
        )
    };
    let ray = r#""cf-ray":"8f00000000000001-AMS""#;
    // Each has three rows.
    let invocations =
        |item: &str, context: &Context| stored_with("/v1/tail", &[item, item], context) / 3;
    let keyed = Context {
        idempotency_key: Some(b"k".to_vec()),
        ..context()
    };
    for (item, unkeyed) in [
        (item("", ""), 2),
        (item("", ray), 1),
        (item(r#","durableObjectId":"fc32""#, ray), 2),
        (item(r#","entrypoint":"Prices""#, ray), 2),
    ] {
        assert_eq!(
            (invocations(&item, &context()), invocations(&item, &keyed)),
            (unkeyed, 1),
            "{item}"
        );
    }
    let one = item("", ray);
    assert_eq!(invocations(&format!("[{one},{one}]"), &context()), 2);
    assert_eq!(
        stored("/v1/tail", &[&one, &one.replace(r#"["a"]"#, r#"["b"]"#)]),
        6
    );
}

#[test]
fn action_and_its_events_share_a_trace() {
    let trace = "0af7651916cd43dd8448eb211c80319c";
    let given = format!(r#","traceparent":"00-{trace}-b7ad6b7169203331-01""#);
    for (more, trace, parent) in [("", "A", None), (&given, trace, Some("b7ad6b7169203331"))] {
        let action = format!(r#"{{"id":"A","verb":"checkout","status":"completed"{more}}}"#);
        let ids = [
            ("trace_id", Some(trace)),
            ("span_id", Some("A")),
            ("parent_id", parent),
        ];
        hold("/v1/actions", &[("the action", action, &ids)]);
        let event = format!(r#"{{"verb":"order.placed","actionId":"A"{more}}}"#);
        hold(
            "/v1/events",
            &[(
                "its event",
                event,
                &[("trace_id", Some(trace)), ("parent_id", Some("A"))],
            )],
        );
    }
}

#[test]
fn exception_of_an_action_fills_the_error_columns() {
    let failed = r#"{"id":"A","verb":"v","status":"failed","error":{"name":"RangeError","message":"empty","stack":"at f","code":7}}"#;
    let columns = [
        ("error_type", Some("RangeError")),
        ("error_message", Some("empty")),
        ("error_stack", Some("at f")),
        ("data", Some(r#"{"error":{"code":7}}"#)),
    ];
    hold(
        "/v1/actions",
        &[("an exception", failed.to_owned(), &columns)],
    );
}
