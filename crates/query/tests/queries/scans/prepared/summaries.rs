//! Each declared summary gives what the events give, and reads no file.

use std::sync::Arc;

use fastrand::Rng;
use serde_json::{Value, json};
use watershed_query::{Frame, Optimization};
use watershed_reports::errors::Marks;
use watershed_reports::measures::{self, Times};
use watershed_reports::summaries::{self, Summary};
use watershed_reports::{Reader, time};
use watershed_schema::{BatchBuilder, Column, Placeholders, TenantId};

use super::{END_US, HOUR_US, SHARD, Shop, TRACES, reader, selection};

/// Every event meets it, and no summary has its column.
const ANY: &str = "id:*";

fn add(batch: &mut BatchBuilder, tenant: &str, n: i64) {
    let mut random = Rng::with_seed(n.cast_unsigned());
    for kind in ["trace", "log", "vital", "track"] {
        batch.row(None, |row| {
            let mut one_of = |column, values: &[&str]| {
                let value = values[random.usize(..values.len())];
                if value.starts_with('{') {
                    row.json(column, value);
                } else if !value.is_empty() {
                    row.str(column, &value.replace('#', tenant));
                }
            };
            one_of(Column::ResourceNs, &["live", "live", "test", ""]);
            one_of(Column::ServiceName, &["#-web", "#-api", ""]);
            one_of(Column::ServiceVersion, &["1", "2", ""]);
            one_of(Column::HostName, &["a", "b", ""]);
            one_of(Column::EventName, &["up", "down", "identify"]);
            one_of(Column::Outcome, &["success", "error", ""]);
            match kind {
                "log" => {
                    one_of(Column::LogLevel, &["info", "error", "odd", ""]);
                    one_of(Column::LogMessage, &["paid 7", "paid 8", "lost cart"]);
                }
                "vital" => {
                    one_of(Column::VitalName, &["LCP", "INP"]);
                    one_of(Column::VitalRating, &["good", "poor"]);
                    one_of(Column::HttpPath, &["/", "/caf%C3%A9"]);
                    one_of(Column::SpanId, &["v1", "v2", "v3", "", "", ""]);
                    row.float(Column::VitalValue, (n * 37 % 900) as f64);
                }
                "trace" => {
                    one_of(Column::ParentId, &["00000000000000aa", "", ""]);
                    one_of(
                        Column::Data,
                        &[r#"{"kind":3}"#, r#"{"kind":3,"trace_state":"ot=th:8"}"#, ""],
                    );
                    one_of(Column::DbSystem, &["postgresql", "", ""]);
                    one_of(Column::DbStatement, &["SELECT 1", "SELECT 2", "COMMIT", ""]);
                    one_of(Column::HttpUrl, &["http://#:80/a", "http://u:p@#:80?b", ""]);
                }
                _ => {}
            }
            if n % 7 == 0 && ["trace", "log"].contains(&kind) {
                row.str(Column::TraceId, &format!("{n:032}"));
                row.str(
                    Column::ErrorType,
                    ["LockError", "KeyError"][usize::from(n % 3 > 0)],
                );
                row.str(Column::ErrorMessage, "failed");
            }
            if kind != "log" && n % 9 > 0 {
                row.float(Column::DurationMs, (n * 53 % 700) as f64 / 4.0);
            }
            row.str(Column::Id, &format!("{kind} {n}"));
            row.str(Column::Ns, tenant);
            row.str(Column::EventType, kind);
            if kind != "log" {
                row.str(Column::ActorId, &format!("u{}", n % 40));
            }
            row.int(Column::Timestamp, n % (3 * TRACES) * HOUR_US / TRACES);
        });
    }
}

/// The reports that read summaries, each as JSON.
async fn reports(shop: &mut Shop, search: &str, from_us: i64) -> Vec<Value> {
    let engine = shop.restart().await;
    let (own, to_us, mut all) = (reader(&engine), END_US + 9 * HOUR_US, Vec::new());
    let within = |more: &str| watershed_reports::Selection {
        to_us,
        ..selection(&format!("{search} {more}"), from_us)
    };
    for (fields, filter, bucket_ms) in [
        (
            json!(["service_name", "event_name"]),
            "true",
            Some(1_800_000),
        ),
        (json!(["host_name", "log_level"]), "is_log", None),
        (json!(["event_name", "is_error"]), "is_product_event", None),
    ] {
        let filters = [
            filter.to_owned(),
            watershed_schema::Search::condition(search),
        ];
        let request = json!({
            "fields": fields, "filters": filters, "bucket_ms": bucket_ms, "from": time(from_us), "to": time(to_us),
        });
        all.push(json!(
            own.facets(&serde_json::from_value(request).expect("valid"))
                .await
                .expect("valid")
        ));
    }
    for by in ["level", "duration"] {
        let by = serde_json::from_value(by.into()).expect("valid");
        all.push(json!(
            own.histogram(&within(""), by, 600_000)
                .await
                .expect("valid")
        ));
    }
    all.push(json!(
        own.web_vitals(&within(""), Some("http_route"), None)
            .await
            .expect("valid")
    ));
    let errors = own
        .errors(&within(""), &Marks::default(), None, false)
        .await;
    all.push(json!(errors.expect("valid")));
    for (measure, by, step_ms) in [
        ("duration_p95", "db_template", 0),
        ("duration_p50", "called_host", 0),
        ("request_rate", "service", 300_000),
        ("error_rate", "env", 3_600_000),
        ("latency_p95", "service", 600_000),
        ("latency_p50", "service", 0),
        ("lcp", "route", 600_000),
    ] {
        let frame = Frame {
            from_us: from_us - 1,
            to_us,
            step_ms,
            ..Frame::default()
        };
        let times = if step_ms == 0 {
            Times::Whole
        } else {
            Times::Buckets
        };
        let measure = serde_json::from_value(measure.into()).expect("valid");
        let sql = measures::statement(measure, search, &[by.to_owned()], &frame, times, true);
        let framed = Reader::new(engine.framed(frame), TenantId::default());
        let mut rows: Vec<Value> = framed.select(sql.expect("valid")).await.expect("valid");
        rows.sort_by_key(Value::to_string);
        all.push(rows.into());
    }
    all
}

/// Every statement of the work ahead, also of a future summary, has the rows that it has without any fast path.
/// The values that keep events in the order of their arrival are compared through their reports.
async fn compare_all(shop: &mut Shop, search: &str) {
    let engine = shop.restart().await;
    let readers = [reader(&engine), reader(&engine.without(Optimization::ALL))];
    for sql in summaries::statements(END_US, &Placeholders::default()) {
        let mut both = Vec::new();
        for own in &readers {
            let mut rows: Vec<Value> = own
                .select(sql.replace("'any'", "'default-web'"))
                .await
                .expect("valid");
            for row in rows.iter_mut().filter_map(Value::as_object_mut) {
                row.retain(|name, _| !["reports", "finals", "durations"].contains(&name.as_str()));
                if let Some(Value::String(tallies)) = row.get_mut("tallies") {
                    let mut all: Value = serde_json::from_str(tallies).expect("valid");
                    all["groups"]
                        .as_array_mut()
                        .expect("valid")
                        .sort_by_key(Value::to_string);
                    *tallies = all.to_string();
                }
            }
            rows.sort_by_cached_key(Value::to_string);
            both.push(rows);
        }
        assert!(!both[0].is_empty() && both[0] == both[1], "{sql}");
    }
    let [summarised, general] =
        [search.to_owned(), format!("{ANY} {search}")].map(|search| selection(&search, 0));
    let errors = async |selection| {
        let found = readers[0]
            .errors(selection, &Marks::default(), None, true)
            .await;
        json!(found.expect("valid"))
    };
    assert_eq!(
        errors(&summarised).await,
        errors(&general).await,
        "{search}"
    );
}

/// The templates and their counts. The sum of a trend is exact too.
async fn patterns(shop: &mut Shop, search: &str, from_us: i64) -> Vec<Value> {
    let range = watershed_reports::Selection {
        to_us: from_us + 4 * HOUR_US,
        ..selection(search, from_us)
    };
    let found = reader(&shop.restart().await)
        .log_patterns(&range, true)
        .await;
    let mut all = json!(found.expect("valid"))["patterns"]
        .as_array()
        .expect("valid")
        .clone();
    for pattern in &mut all {
        let trend = pattern["trend"].take();
        let parts = trend.as_array().expect("valid").iter();
        assert_eq!(
            pattern["count"],
            parts.map(|n| n.as_u64().expect("valid")).sum::<u64>()
        );
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn summaries_agree_with_the_events_also_after_late_ones_and_an_erasure() {
    let mut shop = Shop::of(add).await;
    let mut random = Rng::with_seed(watershed_test_support::seed(1));
    shop.prepare(END_US).await;
    for change in ["none", "late", "erasure"] {
        if change == "late" {
            let mut batch = BatchBuilder::new(TenantId::default(), 0);
            (1_000..1_200).for_each(|n| add(&mut batch, "default", n));
            shop.hot
                .push(SHARD, Arc::new(batch.finish().expect("valid")));
        } else if change == "erasure" {
            let tail = [(SHARD, shop.hot.tail(SHARD))];
            shop.hot.archive(&shop.cold.lake, &tail).await;
            shop.erase("u7").await;
        }
        let searches = ["", "env:live", "-env:test", "env:(test OR none)", "env:l*"];
        let (search, from_us) = (
            random.choice(searches).expect("valid"),
            random.i64(1..END_US / 2),
        );
        let general = format!("{ANY} {search}");
        let found = reports(&mut shop, search, from_us).await;
        assert_eq!(
            found,
            reports(&mut shop, &general, from_us).await,
            "{change}: {search}"
        );
        assert!(
            found.iter().all(|one| one.to_string().len() > 40),
            "{found:?}"
        );
        assert!(!json!(found).to_string().contains("other-"));
        compare_all(&mut shop, search).await;
        let found = patterns(&mut shop, search, from_us).await;
        assert_eq!(
            found,
            patterns(&mut shop, &general, from_us).await,
            "{change}: {search}"
        );
        assert_eq!(found.len(), 2);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn summaries_of_an_environment_read_no_file() {
    let mut shop = Shop::of(add).await;
    shop.prepare(END_US).await;
    for (search, reads) in [("", false), ("env:test", false), (ANY, true)] {
        reports(&mut shop, search, 0).await;
        assert_eq!(shop.files_read() > 0, reads, "{search}");
    }
}

#[test]
fn every_summary_has_the_environment() {
    for Summary {
        name,
        dimensions,
        packed,
        ..
    } in summaries::ALL
    {
        assert!(
            format!("{dimensions} {packed}").contains("resource_ns"),
            "{name}"
        );
    }
}
