//! Non-interference: a tenant's responses do not depend on the rows of other tenants.
//!
//! Two deployments get the same events of one tenant, and one of them also those of others, in the
//! same shards and files. Seeded random requests must have the same responses in both, errors
//! included. Every protocol that reads events has a variant in [`requests::Request`].
//!
//! Only this may differ, as in `docs/reference/access.md`:
//! * timings: `ingested_at`, `batch_id`, `complete_to`, versions of stored objects, and `Duration` in
//!   `EXPLAIN ANALYZE`
//! * positions: `_shard`, `_seq`, resume tokens, `coverage.shards`, where messages end, and which
//!   events are in a sample
//! * progress reports, and whether an error comes before the status or breaks the body
//! * the order of rows without `ORDER BY`, and which error is reported if several rows fail

mod events;
mod mcp;
mod prepared;
mod requests;
mod responses;
mod samples;
mod storage;
mod world;

use watershed_test_support::servers::{BUCKET, Seaweed};
use watershed_tests::cluster::{DISTRIBUTED, SPILLING};
use watershed_tests::{curl, routes};

use events::{SECRET, Stage};
use requests::{Grammar, Request};
use world::World;

/// `TENANTS_REQUESTS` selects longer runs.
#[expect(clippy::disallowed_methods, reason = "a setting of the test")]
fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().expect("a number"))
}

async fn compare(worlds: &[World; 2], grammar: &mut Grammar, tier: &str, count: u64) {
    let (mut differences, mut failed) = (Vec::new(), 0);
    let random = Vec::from_iter((0..count).map(|_| grammar.request()));
    let openapi =
        serde_json::from_str(&curl::get(&format!("{}/openapi.json", worlds[0].nodes[0].http)).body)
            .expect("JSON");
    let examples = routes::reading().filter_map(|route| {
        route.example(
            &openapi,
            "from=2025-03-01T01:00:00Z&to=2025-03-04T00:00:00Z",
        )
    });
    let known = Vec::from_iter(examples.map(Request::Get).chain(requests::known()));
    for (number, request) in known.iter().chain(&random).enumerate() {
        let (alone, shared) = tokio::join!(
            responses::of(&worlds[0], number, request),
            responses::of(&worlds[1], number, request)
        );
        let dir = worlds[1].dir.path().to_str().expect("UTF-8");
        // Only a value of the tenant's own may fail a request.
        let is_error = alone.starts_with(responses::ERROR);
        failed += u64::from(is_error);
        let is_broken = |response: &str| response.contains(responses::BROKEN);
        let is_own_error = |response: &str| {
            response.starts_with(responses::ERROR)
                && (is_broken(response) || response.contains("'mistake'"))
        };
        let are_alike = if is_broken(&alone) || is_broken(&shared) {
            is_own_error(&alone) && is_own_error(&shared)
        } else {
            alone == shared
        };
        if !are_alike
            || shared.contains(SECRET)
            || shared.contains(&dir[1..])
            || (is_error && !is_own_error(&alone))
        {
            differences.push(format!(
                "{request:?}\n  alone:  {alone:.700}\n  shared: {shared:.700}"
            ));
        }
    }
    assert!(
        differences.is_empty(),
        "{tier}: {} responses differ\n{}",
        differences.len(),
        differences.join("\n")
    );
    let all = known.len() as u64 + count;
    assert!((1..all / 2).contains(&failed), "{tier}: {failed} errors");
}

async fn responses_are_the_same(mut worlds: [World; 2], seed: u64, count: u64) {
    let mut grammar = Grammar::new(watershed_tests::seed(seed));
    let count = setting("TENANTS_REQUESTS", count);
    worlds[1].send_others(Stage::First).await;
    for world in &mut worlds {
        world.send_own(Stage::First).await;
    }
    compare(&worlds, &mut grammar, "hot", count).await;

    tokio::join!(worlds[0].archive(), worlds[1].archive());
    worlds[1].expect_shared_files().await;
    grammar.has_snapshot = true;
    compare(&worlds, &mut grammar, "lake", 2 * count).await;

    worlds[1].send_others(Stage::Second).await;
    for world in &mut worlds {
        world.send_own(Stage::Second).await;
    }
    compare(&worlds, &mut grammar, "both tiers", count).await;
    for nodes in worlds.iter().map(|world| &world.nodes) {
        let distributed = nodes
            .iter()
            .map(|node| node.metric("watershed_peer_partials_total"));
        assert_eq!(distributed.sum::<f64>() > 0.0, nodes.len() > 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn other_tenants_change_no_response_on_one_node() {
    responses_are_the_same(
        [World::one_node(&[]).await, World::one_node(&[]).await],
        1,
        20,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn other_tenants_change_no_response_on_three_nodes() {
    let start = || World::three_nodes(&[DISTRIBUTED]);
    responses_are_the_same([start().await, start().await], 2, 20).await;
}

async fn responses_are_the_same_in_a_bucket(seed: u64, memory: &str, disk: &str) {
    let seaweed = Seaweed::start();
    let endpoint = seaweed.url();
    let start = async |name: &str| {
        let warehouse = format!("s3://{BUCKET}/{name}");
        let settings = [
            ("WATERSHED_LAKE_WAREHOUSE", warehouse.as_str()),
            ("WATERSHED_LAKE_S3_ENDPOINT", &endpoint),
            ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", "test"),
            ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", "test"),
            ("WATERSHED_LAKE_CACHE", memory),
            ("WATERSHED_LAKE_DATA_CACHE", disk),
        ];
        World::one_node(&settings).await
    };
    responses_are_the_same([start("alone").await, start("shared").await], seed, 10).await;
}

/// The caches have the rows of all tenants.
#[tokio::test(flavor = "multi_thread")]
async fn other_tenants_change_no_response_in_a_bucket() {
    responses_are_the_same_in_a_bucket(4, "64MiB", "1GiB").await;
}

mod long {
    use super::*;

    /// Every scan reads ahead.
    #[tokio::test(flavor = "multi_thread")]
    async fn other_tenants_change_no_response_in_a_bucket_without_caches() {
        responses_are_the_same_in_a_bucket(3, "0", "0").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn other_tenants_change_no_response_to_further_requests() {
        let start = || World::one_node(&[]);
        responses_are_the_same([start().await, start().await], 6, 60).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn other_tenants_change_no_response_that_spills() {
        let start = || World::three_nodes(&[DISTRIBUTED, SPILLING]);
        responses_are_the_same([start().await, start().await], 5, 30).await;
    }
}
