//! Columns that queries filter by.

use opentelemetry_proto::tonic::trace::v1::Span;
use watershed_sources::otlp::Signal;

use super::support::{Texts, row};
use super::{logs, otlp, show, spans};

fn span(kind: i32, resource: &[(&str, &str)], attributes: &[(&str, &str)]) -> Texts {
    let span = Span {
        kind,
        attributes: otlp::texts_of(attributes),
        ..Default::default()
    };
    otlp::row(
        Signal::Traces,
        &otlp::spans_of(otlp::texts_of(resource), vec![span]),
    )
}

#[test]
fn ended_span_without_error_is_a_success() {
    for (span, outcome) in [
        (r#"{"endTimeUnixNano":5}"#, "success"),
        (r#"{"endTimeUnixNano":5,"status":{}}"#, "success"),
        (r#"{"endTimeUnixNano":5,"status":{"code":2}}"#, "error"),
        ("{}", "-"),
    ] {
        assert_eq!(show(&row("/v1/traces", &spans(span)), "outcome"), outcome);
    }
}

#[test]
fn log_level_has_one_name_per_level() {
    for (number, text, level) in [
        (0, "WARNING", "warn"),
        (0, "Information", "info"),
        (0, "err", "error"),
        (0, "critical", "fatal"),
        (0, "DEBUG3", "debug"),
        (17, "warn", "error"),
        (0, "audit", "-"),
    ] {
        let row = row(
            "/v1/logs",
            &logs(&format!(
                r#"{{"severityNumber":{number},"severityText":"{text}"}}"#
            )),
        );
        assert_eq!(
            show(&row, "log_level log_logger data"),
            format!(r#"{level} shop.cart {{"severity_text":"{text}"}}"#)
        );
    }
}

#[test]
fn http_host_is_the_server() {
    let names = [("net.peer.name", "peer"), ("net.host.name", "own")];
    assert_eq!(span(2, &[], &names)["http_host"], "own");
    assert_eq!(span(3, &[], &names)["http_host"], "peer");
    assert_eq!(show(&span(2, &[], &names[..1]), "http_host"), "-");
    for host in ["[::1]:80", "::1"] {
        assert_eq!(span(2, &[], &[("http.host", host)])["http_host"], "::1");
    }
}

#[test]
fn url_parts_have_one_form() {
    const URL: &str = "https://ann@Shop.example:8443/cart?q=1#top";
    let json = |path, request: &str| row(path, &request.replace('%', URL));
    for row in [
        span(3, &[], &[("url.full", URL)]),
        span(
            2,
            &[],
            &[
                ("server.address", "shop.example"),
                ("url.path", "/cart"),
                ("url.query", "q=1"),
            ],
        ),
        span(
            2,
            &[],
            &[
                ("http.host", "shop.example:8443"),
                ("http.target", "/cart?q=1"),
            ],
        ),
        json(
            "/v1/track",
            r#"{"event":"e","userId":"u","context":{"page":{"url":"%"}}}"#,
        ),
        json("/v1/vitals", r#"{"name":"LCP","value":1,"pageUrl":"%"}"#),
        json("/v1/replay", r#"{"type":2,"sessionId":"s","pageUrl":"%"}"#),
        json("/v1/snippet", r#"{"name":"%","initiatorType":"img"}"#),
        json(
            "/v1/tail",
            r#"{"outcome":"ok","event":{"request":{"url":"%"}}}"#,
        ),
    ] {
        assert_eq!(
            show(&row, "http_host http_path http_query"),
            "shop.example /cart ?q=1",
            "{row:?}"
        );
    }
}

#[test]
fn last_of_a_repeated_attribute_wins() {
    let row = span(
        2,
        &[("service.name", "a"), ("service.name", "b")],
        &[
            ("user.id", "a"),
            ("user.id", "b"),
            ("session.id", "a"),
            ("session.id", ""),
        ],
    );
    assert_eq!(show(&row, "service_name actor_id session_id"), "b b -");
}

#[test]
fn resource_and_record_attributes_complement_each_other() {
    let resource = [
        ("user_agent.original", "ua"),
        ("deployment.environment", "prod"),
        ("service.name", "shop"),
    ];
    let row = span(
        3,
        &resource,
        &[
            ("service.name", "other"),
            ("host.name", "h"),
            ("rpc.system.name", "grpc"),
            ("db.mongodb.collection", "c"),
        ],
    );
    assert_eq!(
        show(
            &row,
            "http_user_agent resource_ns service_namespace service_name host_name rpc_system db_table"
        ),
        "ua prod prod shop h grpc c"
    );
    let both = [
        ("deployment.environment.name", "prod"),
        ("service.namespace", "store"),
    ];
    assert_eq!(
        show(&span(0, &both, &[]), "resource_ns service_namespace"),
        "prod store"
    );
}

#[test]
fn qualified_rpc_method_fills_both_columns() {
    let row = span(3, &[], &[("rpc.method", "shop.Cart/Add")]);
    assert_eq!(show(&row, "rpc_service rpc_method"), "shop.Cart Add");
}
