//! Visits from the prepared packs have the results of the events, and decode none.

use std::sync::atomic::Ordering::Relaxed;

use fastrand::Rng;
use serde_json::{Value, json};
use watershed_query::{Engine, Optimization};
use watershed_reports::{Analytics as _, VisitsRequest};
use watershed_schema::{BatchBuilder, Column, TenantId};

use super::{END_US, HOUR_US, Shop, TRACES};
use crate::scans::answers::count_decoded;

/// Only the user `secret` views the page of that name.
fn add(batch: &mut BatchBuilder, tenant: &str, n: i64) {
    let mut random = Rng::with_seed(n.cast_unsigned());
    let mut pick = |all: &[&'static str]| *random.choice(all).expect("not empty");
    let name = pick(&["view", "view", "view", "Paid", "Order Updated", "identify"]);
    let is_secret = n == TRACES;
    batch.row(None, |row| {
        row.str(Column::Id, &n.to_string());
        row.str(Column::Ns, tenant);
        row.int(Column::Timestamp, n * HOUR_US / TRACES);
        row.str(Column::AnonymousId, &format!("d{}", n * n % 251));
        row.str(Column::ResourceNs, pick(&["live", "test"]));
        row.str(Column::EventName, name);
        let is_view = name == "view" || is_secret;
        row.str(Column::EventType, if is_view { "page" } else { "track" });
        if is_secret {
            row.str(Column::ActorId, "secret");
        } else if name == "identify" {
            row.str(Column::ActorId, pick(&["ann", "bob"]));
        }
        let page = pick(&["home", "items/17"]);
        let page = if is_secret { "secret" } else { page };
        row.str(Column::HttpPath, &format!("/{tenant}-{page}"));
        row.str(Column::HttpHost, "shop.example");
        let site = pick(&["shop", "www.search", "news"]);
        row.str(Column::HttpReferrer, &format!("https://{site}.example/"));
        row.str(Column::CampaignName, pick(&["", "spring"]));
        let revenue = pick(&["2.5", "10", "0", r#""much""#, "null"]);
        let properties = format!(r#"{{"revenue":{revenue},"currency":"eur"}}"#);
        row.json(Column::Properties, &properties);
    });
}

async fn visits(engine: &Engine, by: &str, filter: &str) -> Value {
    let request = VisitsRequest {
        by: serde_json::from_value(json!(by)).expect("an origin"),
        conversion: None,
        filters: vec![filter.to_owned()],
        range_us: (HOUR_US / 2, END_US - 7),
        limit: 10,
    };
    let found = engine.visits(&TenantId::default(), &request, END_US).await;
    let found = found.expect("valid");
    assert!(found.has_conversions && found.skipped > 0 && found.groups.len() > 1);
    json!([found.groups, found.skipped])
}

#[tokio::test(flavor = "multi_thread")]
async fn visits_decode_no_row_stay_with_their_tenant_and_are_erased() {
    let (mut shop, decoded) = (Shop::of(add).await, count_decoded());
    let has = |shop: &Shop, text: &str| shop.states().iter().any(|state| state.contains(text));
    shop.prepare(END_US).await;
    for is_erased in [false, true] {
        if is_erased {
            shop.erase("secret").await;
        }
        assert_eq!(has(&shop, "/default-secret"), !is_erased);
        assert!(has(&shop, "/other-secret"));
        for by in ["source", "campaign", "entry_page"] {
            for filter in ["true", "search('env:live') AND NOT is_crawler"] {
                let engine = shop.restart().await;
                decoded.store(0, Relaxed);
                let found = visits(&engine, by, filter).await;
                assert_eq!(decoded.load(Relaxed), 0, "{by} {filter}");
                let general = engine.without(Optimization::ALL);
                assert_eq!(found, visits(&general, by, filter).await);
                assert!(decoded.load(Relaxed) > 0 && !found.to_string().contains("other-"));
            }
        }
    }
}
