//! Native events in JSON.

use super::*;

#[test]
fn native_events_may_stand_among_domain_events() {
    let both = rows(
        EVENTS,
        r#"[{"verb":"v"},{"event_type":"page","event_name":"n"},{"verb":"w"}]"#,
    );
    let sources: Vec<_> = both
        .iter()
        .map(|row| (row["event_source"].as_str(), row["event_type"].as_str()))
        .collect();
    assert_eq!(
        sources,
        [
            ("do_event", "track"),
            ("native", "page"),
            ("do_event", "track")
        ]
    );
}

#[test]
fn native_events_of_wrong_types_are_named() {
    reject(
        NATIVE,
        &[
            (
                "no type",
                r#"{"event_name":"n"}"#,
                "event_type",
                "is missing",
            ),
            (
                "unknown type",
                r#"{"event_type":"x","event_name":"n"}"#,
                "event_type",
                "`x` is not an event type",
            ),
            (
                "no name",
                r#"{"event_type":"log"}"#,
                "event_name",
                "is missing",
            ),
            (
                "text column",
                r#"{"event_type":"log","event_name":"n","log_message":5}"#,
                "log_message",
                "must be a string",
            ),
            (
                "integer column",
                r#"{"event_type":"log","event_name":"n","http_status":2.5}"#,
                "http_status",
                "64-bit integer",
            ),
            (
                "float column",
                r#"{"event_type":"log","event_name":"n","duration_ms":"5"}"#,
                "duration_ms",
                "must be a 64-bit number",
            ),
            (
                "float too big",
                r#"{"event_type":"log","event_name":"n","duration_ms":1e400}"#,
                "duration_ms",
                "must be a 64-bit number",
            ),
            (
                "boolean column",
                r#"{"event_type":"log","event_name":"n","bot_verified":1}"#,
                "bot_verified",
                "true or false",
            ),
            (
                "time column",
                r#"{"event_type":"log","event_name":"n","ended_at":"x"}"#,
                "ended_at",
                "must be a time",
            ),
            (
                "attributes",
                r#"{"event_type":"log","event_name":"n","attributes":[]}"#,
                "attributes",
                "must be an object",
            ),
            (
                "too far ahead",
                r#"{"event_type":"log","event_name":"n","timestamp":"2036-01-01"}"#,
                "timestamp",
                "24 h ahead",
            ),
        ],
    );
}
