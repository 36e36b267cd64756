//! Web vitals, and the places and persons of errors.

use std::sync::Arc;

use serde_json::{Value, json};
use watershed_query::{Engine, Limits};
use watershed_reports::errors::Marks;
use watershed_reports::people::PersonsWanted;
use watershed_reports::summaries;
use watershed_schema::{BatchBuilder, Column, Placeholders, TenantId};

use super::{END_US, HOUR_US, Hot, LIMITS, SHARD, Shop, TRACES, groups, reader, selection, trace};

fn add(batch: &mut BatchBuilder, tenant: &str, n: i64, kind: &str, texts: &[(Column, &str)]) {
    batch.row(None, |row| {
        row.str(Column::Id, &format!("{kind} {n}"));
        row.str(Column::Ns, tenant);
        row.str(Column::EventType, kind);
        row.str(Column::EventName, "up");
        // Two events share each time.
        row.int(Column::Timestamp, n / 2 * 2 * HOUR_US / TRACES);
        row.float(Column::VitalValue, (n * 37 % 5_000) as f64);
        for (column, text) in texts.iter().filter(|(_, text)| !text.is_empty()) {
            row.str(*column, text);
        }
    });
}

/// Each page view reports in several hours.
fn add_vital(batch: &mut BatchBuilder, tenant: &str, n: i64) {
    let page = if n == 850 {
        "private"
    } else {
        ["cart", "home"][usize::from(n % 7 > 2)]
    };
    let view = if n % 10 == 0 {
        String::new()
    } else {
        (n / 4 % 50).to_string()
    };
    add(
        batch,
        tenant,
        n,
        "vital",
        &[
            (Column::VitalName, ["LCP", "INP"][usize::from(n % 4 > 1)]),
            (Column::SpanId, &view),
            (Column::HttpPath, &format!("/{tenant}/{page}")),
            (Column::DeviceType, ["", "mobile"][usize::from(n % 3 > 0)]),
            (Column::ActorId, &format!("u{n}")),
        ],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn prepared_vitals_equal_those_of_a_search_and_are_erased() {
    let mut shop = Shop::of(add_vital).await;
    shop.prepare(END_US).await;
    for has_user in [true, false] {
        let (reader, mut all) = (reader(&shop.restart().await), String::new());
        for (by, step_ms) in [
            (None, None),
            (None, Some(600_000)),
            (Some("http_route"), None),
            (Some("device_type"), None),
        ] {
            let figures = async |search, from_us| {
                json!(
                    reader
                        .web_vitals(&selection(search, from_us), by, step_ms)
                        .await
                        .unwrap()
                )
            };
            all += &figures("", 0).await.to_string();
            assert_eq!(shop.files_read(), 0);
            for from_us in [0, END_US - HOUR_US / 3, END_US] {
                assert_eq!(
                    figures("", from_us).await,
                    figures("event_name:up", from_us).await
                );
            }
            assert!(shop.files_read() > 0);
        }
        assert!(all.contains("/default/cart") && !all.contains("other"));
        for text in [all, shop.states().concat()] {
            assert_eq!(text.contains("/default/private"), has_user);
        }
        shop.erase("u850").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn vitals_whose_labels_do_not_fit_into_memory_are_counted() {
    let hot = Arc::<Hot>::default();
    for part in 0..40 {
        let mut batch = BatchBuilder::new(TenantId::default(), 0);
        for n in 0..500 {
            let view = format!("{part} {n}");
            let texts = [
                (Column::VitalName, "LCP"),
                (Column::SpanId, &view),
                (Column::DeviceType, &format!("{view:x<1000}")),
            ];
            add(&mut batch, "default", n, "vital", &texts);
        }
        hot.push(SHARD, Arc::new(batch.finish().unwrap()));
    }
    let [small, large] = [24 << 20, 512 << 20].map(|memory_bytes| {
        let limits = Limits {
            memory_bytes,
            ..LIMITS
        };
        reader(&Engine::new(Arc::clone(&hot) as _, None, limits))
    });
    let statements = summaries::statements(END_US, &Placeholders::default());
    let packed = statements.iter().find(|sql| sql.contains("_final_vitals"));
    let count = format!(
        "SELECT count(*) AS n FROM (SELECT unnest(finals) FROM ({}))",
        packed.unwrap()
    );
    assert!(small.select::<Value>(count.clone()).await.is_err());
    assert_eq!(large.select::<Value>(count).await.unwrap()[0]["n"], 20_000);

    let all = selection("", 0);
    let figures = json!(small.web_vitals(&all, None, None).await.unwrap());
    assert_eq!(figures["groups"][0]["figures"][0]["samples"], 20_000);
    assert_eq!(
        figures,
        json!(large.web_vitals(&all, None, None).await.unwrap())
    );
}

/// A request names its user, and the job that fails in two of three traces does not.
fn add_job(batch: &mut BatchBuilder, tenant: &str, n: i64) {
    let id = (Column::TraceId, &*trace(n.cast_unsigned()));
    add(
        batch,
        tenant,
        n,
        "trace",
        &[id, (Column::ActorId, &format!("{tenant}{n}"))],
    );
    if n % 3 > 0 || tenant == "other" {
        add(
            batch,
            tenant,
            n,
            "log",
            &[
                id,
                (Column::ActorId, ["", "Guest"][usize::from(n % 2 > 0)]),
                (Column::ErrorType, "JobError"),
                (Column::ErrorMessage, "failed"),
                (Column::ServiceVersion, &format!("{tenant}{n:03}")),
                (
                    Column::HttpPath,
                    &String::from_iter(
                        n.to_string()
                            .bytes()
                            .flat_map(|digit| ['/', char::from(digit + 56)]),
                    ),
                ),
                (Column::ResourceNs, if n == 899 { tenant } else { "" }),
            ],
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_job_counts_for_the_person_of_its_trace() {
    let (mut shop, all, none) = (Shop::of(add_job).await, selection("", 0), Marks::default());
    shop.prepare(END_US).await;
    let own = reader(&shop.restart().await);
    let name = groups(&own, &all, &none).await[0]["fingerprint"].take();
    let details = async |from_us| {
        json!(
            own.error(&selection("", from_us), &none, name.as_str().unwrap())
                .await
                .unwrap()
        )
    };
    // The first has too many traces for a lookup.
    let (whole, recent) = (details(0).await, details(2 * HOUR_US).await);
    assert_eq!([&whole["persons"], &recent["persons"]], [600, 200]);
    let places = whole["places"].as_array().unwrap();
    assert_eq!(places.len(), 7);
    assert_eq!(
        (&places[3]["field"], &places[3]["value"]),
        (&json!("resource_ns"), &json!("default"))
    );
    assert_eq!(recent["places"][3]["share"], 0.005);
    for (who, expected) in [("", json!([1, 1, 1, 0])), ("default1", json!([1]))] {
        let wanted = PersonsWanted {
            who: who.to_owned(),
            is_exact: true,
            has_total: false,
        };
        let found = json!(own.persons(&all, &wanted).await.unwrap())["persons"].take();
        let errors = found
            .as_array()
            .unwrap()
            .iter()
            .map(|one| one["errors"].clone());
        assert_eq!(Value::from_iter(errors.take(4)), expected);
        assert_eq!(found[0]["is_identified"], true);
    }
    shop.erase("default1").await;
    let left = reader(&shop.restart().await)
        .errors(&all, &none, None, true)
        .await;
    assert_eq!(json!(left.unwrap())["groups"][0]["persons"], 599);
}
