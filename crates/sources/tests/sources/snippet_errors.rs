//! Exceptions, lines of the console and failed requests of a page.

use crate::support::rows::{hold, reject};

const PATH: &str = "/v1/snippet";

fn sent(entry: &str) -> String {
    let shared = r#""sessionId":"s","anonymousId":"v","pageUrl":"https://a.example/cart""#;
    format!(r#"{{{shared},"entries":[{{{entry}}}]}}"#)
}

#[test]
fn an_exception_has_its_page_and_visitor() {
    let error = |more: &str| sent(&format!(r#""entryType":"error","name":"error",{more}"#));
    hold(
        PATH,
        &[
            (
                "all fields",
                error(
                    r#""errorType":"TypeError","message":"m","stack":"at f","timestamp":1789999999000"#,
                ),
                &[
                    ("event_name", Some("error")),
                    ("timestamp", Some("1789999999000000")),
                    ("outcome", Some("error")),
                    ("error_type", Some("TypeError")),
                    ("error_message", Some("m")),
                    ("error_stack", Some("at f")),
                    ("http_path", Some("/cart")),
                    ("session_id", Some("s")),
                    ("anonymous_id", Some("v")),
                    ("data", None),
                ],
            ),
            (
                "a rejection without a reason",
                error(r#""message":"","stack":"""#),
                &[
                    ("error_type", Some("Error")),
                    ("error_message", Some("no message")),
                    ("error_stack", None),
                ],
            ),
        ],
    );
    reject(
        PATH,
        &[(
            "a list",
            &error(r#""stack":[]"#),
            "stack",
            "must be a string",
        )],
    );
}

#[test]
fn a_request_fails_by_its_status_or_by_the_note_of_the_script() {
    let request = |more: &str| {
        sent(&format!(
            r#""name":"https://a/","initiatorType":"fetch",{more}"#
        ))
    };
    hold(
        PATH,
        &[
            (
                "a timing alone",
                request(r#""responseStatus":500"#),
                &[("outcome", Some("error")), ("error_type", None)],
            ),
            (
                "refused",
                request(r#""responseStatus":499"#),
                &[("outcome", None)],
            ),
            (
                "hidden or aborted",
                request(r#""responseStatus":0"#),
                &[("outcome", None)],
            ),
            (
                "no response",
                request(r#""responseStatus":0,"method":"PUT","failure":"timeout""#),
                &[
                    ("outcome", Some("error")),
                    ("outcome_reason", Some("timeout")),
                    ("http_method", Some("PUT")),
                    ("http_status", None),
                ],
            ),
        ],
    );
}

#[test]
fn a_caught_error_keeps_its_details() {
    let more = r#""handled":true,"details":{"componentStack":"at Cart"}"#;
    let entry = sent(&format!(r#""entryType":"error","name":"error",{more}"#));
    let data = format!("{{{more}}}");
    hold(PATH, &[("captureError", entry, &[("data", Some(&data))])]);
}

#[test]
fn a_line_of_the_console_is_a_log_row() {
    let line = r#""entryType":"console","name":"console.warn","level":"warn","message":["%s left","3","today"]"#;
    let expected = [
        ("event_type", Some("log")),
        ("event_name", Some("console.warn")),
        ("log_level", Some("warn")),
        ("log_level_num", Some("13")),
        ("log_message", Some("3 left today")),
        ("session_id", Some("s")),
        ("http_path", Some("/cart")),
        ("outcome", None),
        ("data", None),
    ];
    hold(PATH, &[("a format", sent(line), &expected)]);
}
