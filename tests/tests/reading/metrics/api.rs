//! The endpoints of the API, their errors, and the table function.

use serde_json::json;
use watershed_test_support::assert_contains;
use watershed_tests::texts;

use super::{Node, START, gauge, nanos, point, value};

#[tokio::test(flavor = "multi_thread")]
async fn series_labels_descriptions_and_exemplars_are_listed() {
    let node = Node::start(&[]);
    let trace = "0123456789abcdef0123456789abcdef";
    let exemplar = json!({ "timeUnixNano": nanos(5), "asDouble": 0.7, "traceId": trace });
    let fields = json!({ "count": 1, "sum": 0.7, "explicitBounds": [0.5, 1.0], "bucketCounts": [0, 1, 0], "exemplars": [exemplar] });
    let histogram = json!({ "aggregationTemporality": 2, "dataPoints": [point(10, &[("route", "/")], fields)] });
    node.send(&[
        json!({ "name": "http.wait", "unit": "s", "description": "Time", "histogram": histogram }),
        gauge(
            "level",
            ["a", "b", "é\"<"].map(|tank| value(10, &[("tank", tank)], 1.0)),
        ),
        gauge("earlier", [value(-900, &[("old", "1")], 1.0)]),
    ])
    .await;
    for is_archived in [false, true] {
        if is_archived {
            node.archive().await;
        }
        let names = json!([
            "http_wait_seconds_bucket",
            "http_wait_seconds_count",
            "http_wait_seconds_sum",
            "level"
        ]);
        assert_eq!(node.data("label/__name__/values", &[]).await, names);
        assert_eq!(
            node.data("labels", &[]).await,
            json!(["__name__", "le", "route", "tank"])
        );
        assert_eq!(
            node.data("labels", &[("match[]", "level")]).await,
            json!(["__name__", "tank"])
        );
        assert_eq!(
            node.data("label/le/values", &[]).await,
            json!(["+Inf", "0.5", "1"])
        );
        assert_eq!(
            node.data(
                "label/U__t_61_nk/values",
                &[("match[]", "{tank=~'[^a].*'}")]
            )
            .await,
            json!(["b", "é\"<"])
        );
        let (_, cut) = node.call("label/tank/values", &[("limit", "1")]).await;
        assert_eq!(
            cut,
            json!({ "status": "success", "data": ["a"], "warnings": ["results truncated due to limit"] })
        );
        let bucket = json!({ "__name__": "http_wait_seconds_bucket", "le": "1", "route": "/" });
        let selectors = [("match[]", "{le='1'}"), ("match[]", "level{tank='a'}")];
        assert_eq!(
            node.data("series", &selectors).await,
            json!([bucket, { "__name__": "level", "tank": "a" }])
        );
        let described = json!({ "type": "histogram", "help": "Time", "unit": "s", "name": "http.wait", "native": false });
        assert_eq!(
            node.data("metadata", &[("metric", "http_wait_seconds")])
                .await,
            json!({ "http_wait_seconds": [described] })
        );
        let exemplars =
            json!([{ "labels": { "trace_id": trace }, "value": "0.7", "timestamp": START + 5 }]);
        let query = [(
            "query",
            "histogram_quantile(0.9, rate(http_wait_seconds_bucket[5m]))",
        )];
        assert_eq!(
            node.data("query_exemplars", &query).await,
            json!([{ "seriesLabels": bucket, "exemplars": exemplars }])
        );
        let counts = node.data("status/tsdb", &[("limit", "1")]).await;
        assert_eq!(counts["headStats"]["numSeries"], 8);
        assert_eq!(
            counts["seriesCountByMetricName"],
            json!([{ "name": "http_wait_seconds_bucket", "value": 3 }])
        );
    }
    let health = node.data("query", &[("query", "1+1"), ("time", "4")]).await;
    assert_eq!(
        health,
        json!({ "resultType": "scalar", "result": [4, "2"] })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_and_limits_are_named() {
    let node = Node::start(&[("WATERSHED_PROMQL_SERIES_MAX", "2")]);
    node.send(&[gauge(
        "level",
        ["a", "b", "c"].map(|tank| value(0, &[("tank", tank)], 1.0)),
    )])
    .await;
    let twins = "level{tank!='c'} + on () level{tank!='c'}";
    let endless = "quantile_over_time(0.5, vector(time())[10d:1s])";
    let too_many = "too many series: level has more than 2";
    for (path, parameters, status, expected) in [
        ("query", &[][..], 400, "query: this parameter is required"),
        ("query", &[("query", "sum(")], 400, "query: "),
        (
            "query",
            &[("query", "1"), ("time", "noon")],
            400,
            "time: \"noon\" is not a time",
        ),
        (
            "query_range",
            &[("query", "1"), ("step", "0")],
            400,
            "step: \"0\" is not a duration",
        ),
        (
            "query_range",
            &[("query", "1"), ("step", "0.1")],
            400,
            "11000",
        ),
        (
            "query_range",
            &[("query", "1"), ("step", "1"), ("end", "0")],
            400,
            "end: \"0\" is not at or after start",
        ),
        (
            "query_range",
            &[("query", endless), ("step", "1"), ("timeout", "0.2")],
            503,
            "took longer than 200 ms",
        ),
        ("series", &[], 400, "match[]: at least one"),
        ("labels", &[("match[]", "a + b")], 400, "match[]: "),
        (
            "query_range",
            &[("query", twins), ("step", "60")],
            422,
            "match",
        ),
        (
            "query_range",
            &[("query", "sum(level)"), ("step", "60")],
            422,
            too_many,
        ),
        ("series", &[("match[]", "level")], 422, too_many),
    ] {
        let (found, body) = node.call(path, parameters).await;
        assert_eq!(
            (found, &body["status"]),
            (status, &json!("error")),
            "{parameters:?}: {body}"
        );
        assert_contains(body["error"].as_str().unwrap(), expected);
    }
    assert_eq!(
        node.data("status/tsdb", &[]).await["headStats"]["numSeries"],
        3
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn table_function_has_a_row_for_each_sample() {
    let node = Node::start(&[]);
    node.send(&[gauge(
        "level",
        [0, 60].map(|second| value(second, &[("tank", "a")], 1.0 + second as f64)),
    )])
    .await;
    let client = node.server.client().await;
    let rows = async |arguments: &str| {
        let row = "concat_ws(' ', name, labels, to_char(timestamp, '%M:%S'), value)";
        texts(
            &client,
            &format!("SELECT {row} FROM promql({arguments}) ORDER BY timestamp"),
        )
        .await
    };
    let range = "'level', '2026-01-01', TIMESTAMP '2026-01-01' + INTERVAL '1 minute', '1m'";
    assert_eq!(
        rows(range).await,
        [
            r#"level {"tank":"a"} 00:00 1.0"#,
            r#"level {"tank":"a"} 01:00 61.0"#
        ]
    );
    assert_eq!(
        rows("'2 * 3', '2026-01-01T00:00:07Z'").await,
        ["{} 00:07 6.0"]
    );
    assert_eq!(
        rows("'vector(1)', now() - INTERVAL '1 hour', now(), INTERVAL '30 minutes'")
            .await
            .len(),
        3
    );
    let joined = "SELECT DISTINCT e.event_name FROM promql('level > 9', '2026-01-01T00:01:00Z') p JOIN events e ON e.metric_value = p.value";
    assert_eq!(texts(&client, joined).await, ["level"]);
    for (arguments, expected) in [
        ("'sum('", "promql: "),
        ("'1', 'noon'", "'noon' is not a time"),
        ("'1', now(), now(), 0", "the step 0"),
        ("1", "takes a query"),
    ] {
        let (_, output) = node
            .server
            .cli(&["query", &format!("SELECT * FROM promql({arguments})")]);
        assert_contains(&String::from_utf8_lossy(&output.stderr), expected);
    }
}
