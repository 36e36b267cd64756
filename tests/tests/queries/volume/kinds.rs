//! The cost of a view follows its answer. A route without a case here runs with its example.

use std::ops::Range;
use std::time::Duration;

use serde_json::{Value, json};
use watershed_tests::routes::{self, Route};

use super::shop::{FLUSHING, Shop, Visit};

const SLICE_ROWS: usize = 256;
const PREPARING: &[&str] = &[
    FLUSHING,
    "lake.prepared_events=100",
    "lake.state_interval=1h",
];
/// The visit that lookups find.
const KNOWN: i64 = 450;

/// A request, and a part of its response.
type Case = (&'static str, &'static str);

#[rustfmt::skip]
const LOOKUPS: &[Case] = &[
    ("/v1/traces/$trace", "LockError"),
    ("/v1/traces/$trace/tree", "web"),
    ("/v1/sessions/s450", "user450x"),
    ("/v1/search?$day&limit=20", "user0x"),
    ("/v1/search?$day&q=actor_id:user450x", "$trace"),
    ("/v1/search?$day&q=person_id:user450x", "$trace"),
    ("/v1/search?$day&q=7c9e6679-7425-40de-944b-e07fc1f90ae7", "$trace"),
    ("/v1/search/traces?$day&limit=20", "web"),
    ("/v1/search/traces?$day&whole=true&q=actor_id:user450x+is_error:true", "$trace"),
    (r#"/v1/search/sessions {"from": "$from", "to": "$to"}"#, "user0x"),
    ("/v1/errors?$day&q=actor_id:user450x", "LockError"),
    ("/v1/errors?$day&q=actor_id:user450x&persons=true", r#""persons":1"#),
    ("/v1/search?$day&q=word:user450x", "$trace"),
    ("/v1/persons?$day&total=false", "user0x"),
    (r#"/v1/sql {"sql": "SELECT b.log_message FROM events a JOIN events b USING (trace_id) WHERE a.actor_id = 'user450x'"}"#, "receipt"),
    ("/jaeger/api/traces?service=web&limit=20&start=$from_us&end=$to_us", "web"),
    ("/jaeger/api/traces/$trace", "web"),
    ("/jaeger/api/v3/traces?query.serviceName=web&query.searchDepth=20&query.startTimeMin=$from&query.startTimeMax=$to", "web"),
    ("/jaeger/api/v3/trace-summaries?query.serviceName=web&query.searchDepth=20&query.startTimeMin=$from&query.startTimeMax=$to", "web"),
    ("/jaeger/api/v3/traces/$trace", "web"),
];

#[rustfmt::skip]
const SUMMARIES: &[Case] = &[
    ("/v1/services?$day", "web"),
    ("/v1/services?$day&service=web", "GET /"),
    ("/v1/errors?$day", "LockError"),
    ("/v1/errors/$fingerprint?$day", "$trace"),
    (r#"/v1/facets {"from": "$from", "to": "$to", "bucket_ms": 1800000, "filters": ["true"],
        "fields": ["event_type", "service_name", "outcome", "log_level", "event_name"]}"#, "web"),
    ("/v1/histogram?$day&q=is_log:true&by=level&bucket_ms=1800000", "info"),
    ("/v1/logs/patterns?$day&sample=true", "loaded cart"),
    ("/jaeger/api/services", "web"),
    ("/jaeger/api/services/web/operations", "GET /"),
    ("/jaeger/api/operations?service=web", "GET /"),
    ("/jaeger/api/v3/services", "web"),
    ("/jaeger/api/v3/operations?service=web", "GET /"),
];

#[rustfmt::skip]
const SAMPLES: &[Case] = &[
    ("/v1/services/map?$day", "postgresql"),
    ("/jaeger/api/dependencies?endTs=$to_ms&lookback=86400000", "web"),
    ("/v1/outliers?$day&q=duration_ms:*&selection=duration_ms:%3E1s&sample=true", "LockError"),
    ("/v1/fields?$day", "attributes.replica"),
    ("/v1/usage/largest", "attributes.replica"),
];

/// The cases of each route whose cost is declared to follow its answer. A summary is also read in an environment.
fn cases(openapi: &Value) -> Vec<(String, &'static str)> {
    let mut all = Vec::new();
    for route in
        routes::reading().filter(|route| ["lookup", "summary", "sample"].contains(&route.cost))
    {
        let Route {
            path,
            cost,
            environment,
            ..
        } = route;
        let is_own = |(request, _): &&Case| {
            let parts =
                Vec::from_iter(request.split(['?', ' ']).next().expect("a path").split('/'));
            let is_same = |(own, part): (&str, &&str)| own == *part || own.starts_with('{');
            path.split('/').count() == parts.len() && path.split('/').zip(&parts).all(is_same)
        };
        let listed = LOOKUPS
            .iter()
            .chain(SUMMARIES)
            .chain(SAMPLES)
            .filter(is_own);
        let mut own =
            Vec::from_iter(listed.map(|(request, expected)| ((*request).to_owned(), *expected)));
        if own.is_empty() {
            own.push((
                route
                    .example(openapi, "$day")
                    .unwrap_or_else(|| panic!("{path} needs a case")),
                "{",
            ));
        }
        if let Some(name) = environment.filter(|_| cost == "summary") {
            let (request, expected) = own
                .iter()
                .rfind(|(request, _)| !request.contains("actor_id"))
                .expect("a case");
            let request = match name {
                "q" if request.contains("&q=") => request.replace("&q=", "&q=env:live+"),
                "q" => format!("{request}&q=env:live"),
                _ => format!("{request}&{name}=live"),
            };
            own.push((request, expected));
        }
        all.append(&mut own);
    }
    all
}

fn events(visit: &Visit) -> Vec<Value> {
    let mut all = visit.events();
    all.push(all[3].clone());
    if visit.number % 50 == 0 {
        all[0]["error_type"] = json!("Timeout");
    }
    if visit.number == KNOWN {
        all[3]["log_message"] = json!("receipt 7c9e6679-7425-40de-944b-e07fc1f90ae7");
        for span in &mut all[..3] {
            (span["duration_ms"], span["error_type"]) = (json!(5_000), json!("LockError"));
        }
    }
    for span in all.iter_mut().filter(|span| span["error_type"].is_string()) {
        (span["outcome"], span["error_message"]) = (json!("error"), json!("failed"));
    }
    for event in &mut all {
        event["resource_ns"] = json!("live");
    }
    all
}

/// Adds hours, restarts, and returns the rows that each case decodes.
async fn decoded(mut shop: Shop, hours: Range<i64>) -> (Shop, Vec<f64>) {
    shop.store_settled(shop.visits(hours).iter().flat_map(events).collect())
        .await;
    let settled_s = chrono::Utc::now().timestamp_micros() as f64 / 1e6;
    let prepared_s = || {
        shop.server
            .metric("watershed_views_prepared_timestamp_seconds")
    };
    shop.run(&["lake", "maintain"]);
    let mut pace = tokio::time::interval(Duration::from_millis(500));
    while prepared_s() <= settled_s {
        pace.tick().await;
    }
    shop = shop.restart(&[]);
    let metric = |name| shop.server.metric(name);
    let known = shop
        .visits(0..2)
        .into_iter()
        .find(|visit| visit.number == KNOWN)
        .expect("a visit");
    let (mut rows, mut fingerprint) = (Vec::new(), String::new());
    for (request, expected) in cases(&shop.json("/openapi.json")) {
        let [request, expected] = [&request, expected].map(|text| {
            text.replace("$trace", &known.trace)
                .replace("$fingerprint", &fingerprint)
        });
        let before = metric("watershed_query_rows_decoded_total");
        let response = shop.ask(&request);
        rows.push(metric("watershed_query_rows_decoded_total") - before);
        assert!(response.contains(&expected), "{request}: {response:.2000}");
        if let Some((_, rest)) = response
            .split_once(r#""fingerprint":""#)
            .filter(|_| fingerprint.is_empty())
        {
            fingerprint = rest[..16].to_owned();
        }
    }
    (shop, rows)
}

#[tokio::test]
async fn ten_times_the_events_decode_at_most_twice_the_rows() {
    let (shop, few) = decoded(Shop::new(SLICE_ROWS, PREPARING), 0..2).await;
    let (shop, many) = decoded(shop.restart(PREPARING), 2..20).await;
    let mut grown = Vec::new();
    for (((request, _), few), many) in cases(&shop.json("/openapi.json"))
        .into_iter()
        .zip(few)
        .zip(many)
    {
        println!("{few:6} {many:6} {request:.100}");
        // A Bloom filter may let a slice pass by chance.
        grown.extend((many > 2.0 * few.max(SLICE_ROWS as f64)).then_some(request));
    }
    assert!(grown.is_empty(), "{grown:#?}");
    let rows = || shop.server.metric("watershed_query_rows_decoded_total");
    let before = rows();
    let scan =
        shop.json(r#"/v1/sql {"sql": "SELECT count(*) AS n, max(reverse(id)) FROM events"}"#);
    assert_eq!(
        scan[0]["n"].as_f64(),
        Some(rows() - before),
        "the metric counts a scan"
    );
}
