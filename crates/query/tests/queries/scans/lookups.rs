//! Lookups of actors in a file of several pages.

use std::sync::Arc;

use fastrand::Rng;
use watershed_query::Engine;

use super::cold::{Cold, LIMITS, SHARD};
use super::hot::Hot;
use super::model::{Event, query, stage};

#[tokio::test(flavor = "multi_thread")]
async fn actors_are_found_in_every_page() {
    let mut rng = Rng::with_seed(1);
    // Pages have about 20 000 rows. The second has bounds of its own, and the third has NULLs.
    let events = Vec::from_iter((0..45_000).map(|row| Event {
        trace: None,
        actor: match row {
            0 | 20_479 | 44_999 => Some("edge".to_owned()),
            43_000..44_000 => None,
            ..20_000 if row % 50 == 0 => Some("frequent".to_owned()),
            20_000..41_000 => Some(format!("visitor-{}", rng.u32(..2_000))),
            _ => Some(format!("user-{}", rng.u32(..2_000))),
        },
        ..Event::random(&mut rng, "default", row)
    }));
    let (cold, hot) = (Cold::new().await, Arc::new(Hot::default()));
    hot.push_events(SHARD, &events);
    cold.commit(vec![stage(&cold.lake, SHARD, &events).await])
        .await;
    let engine = Engine::new(hot, Some(Arc::new(cold.lake.clone())), LIMITS);
    for actors in [
        &["edge"][..],
        &["frequent"],
        &["user-1"],
        &["visitor-19"],
        &["user-7", "visitor-7", "user-"],
    ] {
        let is_wanted = |event: &&Event| actors.contains(&event.actor.as_deref().unwrap_or(""));
        let expected = Vec::from_iter(events.iter().filter(is_wanted).map(|event| &event.id));
        assert!(!expected.is_empty(), "{actors:?}");
        let list = actors.join("', '");
        for limit in ["", "LIMIT 1000"] {
            let sql = format!(
                "SELECT id FROM events WHERE actor_id IN ('{list}') AND _tier = 'lake' ORDER BY timestamp {limit}"
            );
            let found = query(&engine, "default", &sql).await;
            assert_eq!(Vec::from_iter(&found), expected, "{sql}");
        }
    }
}
