//! The service and the route that a page names.

use crate::support::rows::{hold, row};

const NAMED: &str =
    r#""service":{"name":"web","version":"1.4","environment":"prod"},"pageRoute":"/posts/:slug","#;
const ROUTE: &str = r#"{"http.route":"/posts/:slug"}"#;
const COLUMNS: [&str; 4] = [
    "service_name",
    "service_version",
    "resource_ns",
    "attributes",
];

#[test]
fn service_and_route_fill_the_rows_of_a_page_and_change_no_id() {
    let route = Some(ROUTE);
    for (path, records, route) in [
        (
            "/v1/batch",
            r#""batch":[{"type":"page","anonymousId":"v","messageId":"m","context":{}}]"#,
            route,
        ),
        (
            "/v1/vitals",
            r#""metrics":[{"name":"LCP","value":1,"id":"v1"}]"#,
            route,
        ),
        (
            "/v1/replay",
            r#""events":[{"type":4,"timestamp":1789999999000}]"#,
            route,
        ),
        (
            "/v1/snippet",
            r#""entries":[{"entryType":"error","name":"error"}]"#,
            route,
        ),
        (
            "/v1/snippet",
            r#""entries":[{"entryType":"console","name":"console.log"}]"#,
            route,
        ),
        // The path of this row is that of the request, which the page's route does not describe.
        (
            "/v1/snippet",
            r#""entries":[{"name":"https://a/api","initiatorType":"fetch"}]"#,
            None,
        ),
    ] {
        let shared = r#""sessionId":"s","timestamp":1789999999000,"sentAt":1790000000000"#;
        let [named, plain] =
            [NAMED, ""].map(|named| row(path, &format!("{{{named}{shared},{records}}}")));
        let values = COLUMNS.map(|column| named.get(column).map(String::as_str));
        assert_eq!(
            values,
            [Some("web"), Some("1.4"), Some("prod"), route],
            "{records}"
        );
        assert_eq!(COLUMNS.map(|column| plain.get(column)), [None; 4]);
        assert_eq!(named["id"], plain["id"], "{records}");
    }
}

#[test]
fn service_and_route_of_a_call_are_in_its_context() {
    let call = format!(r#"{{"event":"e","userId":"u","context":{{{NAMED}"locale":"en"}}}}"#);
    let expected = [
        ("service_version", Some("1.4")),
        ("attributes", Some(ROUTE)),
    ];
    hold("/v1/track", &[("analytics.js", call, &expected)]);
}

#[test]
fn service_of_another_form_stays_in_the_json() {
    let metric = r#"{"name":"LCP","value":1,"service":"web","pageRoute":[]}"#;
    let expected = [
        ("service_name", None),
        ("attributes", None),
        ("data", Some(r#"{"service":"web","pageRoute":[]}"#)),
    ];
    hold(
        "/v1/vitals",
        &[("a sender's own members", metric.into(), &expected)],
    );
}
