//! Logs, metrics and limits.

use super::*;

#[test]
fn a_retry_gives_the_same_ids_and_other_events_other_ids() {
    let ids = |request: &[u8]| {
        transform(Signal::Logs, request, &context())
            .unwrap()
            .batch
            .unwrap()
            .id_hashes()
            .unwrap()
    };
    let request = logs(vec![LogRecord::default(), LogRecord::default()]);
    assert_eq!(ids(&request), ids(&request));
    assert_ne!(ids(&request)[0], ids(&request)[1]);
    let span_id = |sent: Span| one(Signal::Traces, &traces(vec![sent]))["id"].clone();
    assert_eq!(
        span_id(span(vec![])),
        span_id(span(vec![kv("a", text("b"))])),
        "a span's key is its ids"
    );
    assert_ne!(
        span_id(span(vec![])),
        span_id(Span {
            kind: 3,
            ..span(vec![])
        }),
        "client and server may share a span id"
    );
}

#[test]
fn a_log_fills_its_columns() {
    let list = Any::KvlistValue(KeyValueList {
        values: vec![kv("n", Any::IntValue(1))],
    });
    let log = LogRecord {
        observed_time_unix_nano: START_NS,
        severity_number: 17,
        body: Some(any(list)),
        attributes: vec![kv("event.name", text("ev")), kv("session.id", text("s1"))],
        ..Default::default()
    };
    let row = one(Signal::Logs, &logs(vec![log]));
    for (column, value) in [
        ("event_type", "log"),
        ("event_name", "ev"),
        ("log_level", "error"),
        ("log_level_num", "17"),
        ("log_message", "{\"n\":1}"),
        ("session_id", "s1"),
        ("timestamp_ns", "1789999000123456789"),
    ] {
        assert_eq!(row[column], value, "{column}");
    }
    assert!(
        row["data"].starts_with("{\"body\":{\"n\":1}"),
        "{}",
        row["data"]
    );
    let level = |number, label: &str| {
        let log = LogRecord {
            severity_number: number,
            severity_text: label.into(),
            ..Default::default()
        };
        one(Signal::Logs, &logs(vec![log]))
            .get("log_level")
            .cloned()
    };
    let levels = [
        (1, "trace"),
        (5, "debug"),
        (9, "info"),
        (13, "warn"),
        (17, "error"),
        (21, "fatal"),
        (99, "fatal"),
    ];
    assert!(
        levels
            .iter()
            .all(|(number, label)| level(*number, "").as_deref() == Some(*label))
    );
    assert_eq!(level(9, "Notice").as_deref(), Some("info"));
    assert_eq!(level(0, ""), None);
}

#[test]
#[expect(clippy::too_many_lines, reason = "a table of cases")]
fn every_kind_of_metric_fills_its_columns() {
    let number = |value| NumberDataPoint {
        time_unix_nano: START_NS,
        value: Some(value),
        attributes: vec![kv("code", Any::IntValue(5))],
        ..Default::default()
    };
    let sum = |is_monotonic| {
        Data::Sum(Sum {
            data_points: vec![number(number_data_point::Value::AsInt(7))],
            aggregation_temporality: 2,
            is_monotonic,
        })
    };
    let row = one(Signal::Metrics, &metrics(sum(true)));
    for (column, value) in [
        ("metric_name", "m"),
        ("metric_unit", "ms"),
        ("metric_type", "counter"),
        ("metric_value", "7"),
        ("labels", "{\"code\":\"5\"}"),
    ] {
        assert_eq!(row[column], value, "{column}");
    }
    assert!(
        row["data"].contains("\"aggregation_temporality\":2")
            && row["data"].contains("\"int_value\":7"),
        "{}",
        row["data"]
    );
    assert_eq!(
        one(Signal::Metrics, &metrics(sum(false)))["metric_type"],
        "gauge"
    );
    let gauge = Data::Gauge(Gauge {
        data_points: vec![number(number_data_point::Value::AsDouble(0.5))],
    });
    assert_eq!(one(Signal::Metrics, &metrics(gauge))["metric_value"], "0.5");

    let histogram = HistogramDataPoint {
        count: 3,
        sum: Some(6.0),
        min: Some(1.0),
        max: Some(3.0),
        bucket_counts: vec![1, 2],
        explicit_bounds: vec![2.0],
        ..Default::default()
    };
    let row = one(
        Signal::Metrics,
        &metrics(Data::Histogram(Histogram {
            data_points: vec![histogram],
            aggregation_temporality: 1,
        })),
    );
    assert_eq!(row["metric_buckets"], "{\"bounds\":[2.0],\"counts\":[1,2]}");
    assert_eq!(
        (
            row["metric_count"].as_str(),
            row["metric_sum"].as_str(),
            row["metric_min"].as_str()
        ),
        ("3", "6", "1")
    );

    let positive = Some(Buckets {
        offset: -3,
        bucket_counts: vec![1, 300],
    });
    let exponential = ExponentialHistogramDataPoint {
        count: 301,
        scale: -2,
        zero_count: 4,
        positive,
        ..Default::default()
    };
    let row = one(
        Signal::Metrics,
        &metrics(Data::ExponentialHistogram(ExponentialHistogram {
            data_points: vec![exponential],
            aggregation_temporality: 1,
        })),
    );
    assert_eq!(row["metric_type"], "histogram");
    assert_eq!(
        row["metric_buckets"],
        "{\"scale\":-2,\"zero_count\":4,\"zero_threshold\":0.0,\"positive\":{\"offset\":-3,\"counts\":[1,300]}}"
    );

    let quantile_values = vec![summary_data_point::ValueAtQuantile {
        quantile: 0.5,
        value: 9.0,
    }];
    let summary = SummaryDataPoint {
        count: 2,
        sum: 18.0,
        quantile_values,
        ..Default::default()
    };
    let row = one(
        Signal::Metrics,
        &metrics(Data::Summary(Summary {
            data_points: vec![summary],
        })),
    );
    assert_eq!(
        row["metric_quantiles"],
        "[{\"quantile\":0.5,\"value\":9.0}]"
    );
}

#[test]
fn ten_thousand_records_fit_and_too_many_do_not() {
    let transformed = transform(
        Signal::Logs,
        &logs(vec![LogRecord::default(); 10_000]),
        &context(),
    )
    .unwrap();
    assert_eq!(transformed.batch.unwrap().len(), 10_000);
    let refused = transform(
        Signal::Logs,
        &logs(vec![LogRecord::default(); 70_000]),
        &context(),
    )
    .unwrap_err();
    assert_eq!(
        refused.to_string(),
        "batch has 70000 events, limit 65536; send smaller batches"
    );
}

#[test]
fn no_records_is_no_batch() {
    assert!(
        transform(Signal::Traces, &[], &context())
            .unwrap()
            .batch
            .is_none()
    );
}

#[test]
fn what_is_not_protobuf_is_refused() {
    let refused = transform(Signal::Traces, b"{\"resourceSpans\":[]}", &context());
    assert!(matches!(refused, Err(InvalidRequest::Undecodable(_))));
}
