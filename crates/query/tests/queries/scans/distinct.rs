//! `count(DISTINCT …)` over several partitions and both tiers.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::util::pretty::pretty_format_batches;
use fastrand::Rng;
use futures::TryStreamExt as _;
use watershed_query::Engine;
use watershed_schema::{ShardId, TenantId};

use super::cold::{Cold, LIMITS};
use super::hot::Hot;
use super::model::{Event, query, stage};

#[tokio::test(flavor = "multi_thread")]
async fn distinct_values_are_counted_once() {
    let (cold, hot) = (Cold::new().await, Arc::new(Hot::default()));
    let (mut rng, mut pairs) = (Rng::with_seed(1), BTreeSet::new());
    for shard in (0..4).map(ShardId) {
        let events = Vec::from_iter((0..2_000).map(|at_us| Event {
            actor: (at_us % 9 > 0).then(|| rng.u32(..3_000).to_string()),
            ..Event::random(&mut rng, "default", at_us)
        }));
        hot.push_events(shard, &events);
        if shard.0 < 2 {
            cold.commit(vec![stage(&cold.lake, shard, &events).await])
                .await;
        }
        let pair = |event: Event| Some((event.number, event.actor?));
        pairs.extend(events.into_iter().filter_map(pair));
    }
    let engine = Engine::new(hot, Some(Arc::new(cold.lake.clone())), LIMITS).showing_storage(true);
    let actors = BTreeSet::from_iter(pairs.iter().map(|(_, actor)| actor)).len();
    let pairs = Vec::from_iter(&pairs);
    let groups = pairs.chunk_by(|a, b| a.0 == b.0);
    let counts = Vec::from_iter(groups.map(|group| group.len().to_string()));
    let count = "SELECT count(DISTINCT actor_id) FROM events";
    let explain = format!("EXPLAIN {count}");
    let plans = engine.sql(&TenantId::default(), &explain, None).await;
    let plans: Vec<_> = plans.unwrap().batches.try_collect().await.unwrap();
    let plans = pretty_format_batches(&plans).unwrap().to_string();
    assert!(plans.contains("SharedDistinct"), "{plans}");
    for (sql, expected) in [
        (
            "SELECT '' || count(DISTINCT actor_id) FROM events GROUP BY db_version ORDER BY db_version NULLS FIRST".to_owned(),
            counts,
        ),
        (
            format!("SELECT '' || n FROM ({count} UNION ALL {count}) t(n)"),
            vec![actors.to_string(); 2],
        ),
        // The plan of each round runs again.
        (
            format!(
                "WITH RECURSIVE r AS (SELECT 0 AS n UNION ALL SELECT n + c FROM r, ({count}) t(c) WHERE n <= c) \
                 SELECT '' || max(n) FROM r"
            ),
            vec![(2 * actors).to_string()],
        ),
    ] {
        assert_eq!(query(&engine, "default", &sql).await, expected, "{sql}");
    }
}
