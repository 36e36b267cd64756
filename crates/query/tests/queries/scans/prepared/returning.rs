//! The links and traits of users who return every day cost hardly more than those of one day.

use serde_json::{Value, json};
use watershed_query::Optimization;
use watershed_schema::{BatchBuilder, Column, DAY_US};

use super::{HOUR_US, Shop, TRACES, reader};

/// Each user signs in on the last day, and on `DAYS` earlier ones. A device passes to another user each day.
fn add<const DAYS: i64>(batch: &mut BatchBuilder, tenant: &str, user: i64) {
    for day in 0..=DAYS {
        batch.row(None, |row| {
            row.str(Column::Id, &format!("{day} {user}"));
            row.str(Column::Ns, tenant);
            row.str(Column::EventType, "track");
            row.str(Column::EventName, "identify");
            row.int(
                Column::Timestamp,
                user * HOUR_US / TRACES / 3 - day * DAY_US,
            );
            row.str(Column::ActorId, &format!("{tenant}-{user}."));
            row.str(Column::AnonymousId, &format!("d{}", user + day % 2));
            let traits = match day {
                0 => json!({}),
                _ => json!({ "plan": format!("{tenant}-{}", (user + day) % 2) }),
            };
            row.json(Column::Traits, &traits.to_string());
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn month_of_links_and_traits_is_read_as_one_state() {
    let sql = "SELECT person_id, person.plan FROM events WHERE timestamp >= '1970-01-01T00:00:00Z' ORDER BY 1";
    let mut held = Vec::new();
    for events in [add::<2>, add::<20>] {
        let mut shop = Shop::of(events).await;
        shop.prepare_packs().await;
        let general = shop.restart().await.without(Optimization::ALL);
        let expected = reader(&general).select::<Value>(sql).await.unwrap();
        assert_eq!(expected[0].to_string().matches("default-").count(), 2);
        let engine = shop.restart().await;
        let found = reader(&engine).select::<Value>(sql).await.unwrap();
        assert_eq!(found, expected);
        held.push(shop.cold.lake.pin().await.unwrap().states().bytes());
    }
    assert!(held[0] > 0 && held[1] < held[0] * 5 / 4, "{held:?}");
}
