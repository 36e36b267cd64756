//! A quiet tenant returns to one shard, and its queries then do without the others.

use std::collections::BTreeMap;

use watershed_tests::cluster::{Cluster, client};
use watershed_tests::{answered, number, until};

use super::routing::{COUNT, SHARDS, placed, send};

#[tokio::test(flavor = "multi_thread")]
async fn burst_adds_no_shard_and_a_quiet_tenant_returns_to_one() {
    let dir = tempfile::tempdir().unwrap();
    let settings = [
        ("WATERSHED_HIGH_VOLUME_THRESHOLD", "1000"),
        ("WATERSHED_HIGH_VOLUME_SHRINK_AFTER", "5s"),
    ];
    let cluster = Cluster::start_with(dir.path(), 3, &settings);
    cluster.settled(0).await;
    send(&client(&cluster, 0, "burst").await, 0..2_500).await;
    let shop = client(&cluster, 1, "shop").await;
    shop.cluster().spread("shop", 3).await.unwrap();
    send(&shop, 0..100).await;
    until("it has one shard", async || {
        placed(&shop, "shop").await.shards.len() == 1
    })
    .await;
    assert_eq!(send(&shop, 0..200).await, 100);
    assert_eq!(number(&shop, COUNT).await, 200);
    assert_eq!(placed(&shop, "burst").await.shards.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_see_deletions_in_a_shard_that_was_left_and_need_no_quorum_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with(dir.path(), 5, &[("WATERSHED_SHARDS", "10")]);
    cluster.settled(0).await;
    let (shop, acme) = (
        client(&cluster, 0, "shop").await,
        client(&cluster, 0, "acme").await,
    );
    shop.cluster().spread("shop", 10).await.unwrap();
    send(&shop, 0..400).await;
    shop.cluster().spread("shop", 1).await.unwrap();
    assert_eq!(number(&shop, SHARDS).await, 10);
    send(&acme, 0..10).await;

    // Two nodes with the majority of some shard, but not of the tenant's or of the control group.
    let (described, home) = (
        cluster.settled(0).await,
        placed(&shop, "shop").await.shards[0],
    );
    let voters = BTreeMap::from_iter(
        described
            .replicas
            .iter()
            .map(|one| (one.shard, &one.voters)),
    );
    let mut pairs = voters
        .range(Some(0)..)
        .flat_map(|(_, all)| [[all[0], all[1]], [all[0], all[2]], [all[1], all[2]]]);
    let spares = |pair: &[_; 2], group| {
        let left = voters[&group].iter().filter(|node| !pair.contains(*node));
        2 * left.count() > voters[&group].len()
    };
    let pair = pairs
        .find(|pair| spares(pair, Some(home)) && spares(pair, None))
        .unwrap();
    let pair = pair.map(|id| {
        let node = described.nodes.iter().find(|node| node.node == id).unwrap();
        cluster
            .addresses()
            .iter()
            .position(|it| *it == node.address)
            .unwrap()
    });
    let reader = client(
        &cluster,
        (0..5).find(|it| !pair.contains(it)).unwrap(),
        "shop",
    )
    .await;
    for (actor, left) in [("absent", 400), ("user-1", 200)] {
        answered(async || shop.delete_rows(Some(actor)).await).await;
        assert_eq!(number(&reader, COUNT).await, left);
        until("the logs are empty", async || {
            let shards = reader.status().await.unwrap().shards;
            shards
                .iter()
                .all(|shard| shard.trimmed_seq == shard.tail_seq)
        })
        .await;
        assert_eq!(number(&reader, COUNT).await, left);
        let neighbour = reader.clone().with_tenant("acme").unwrap();
        assert_eq!(number(&neighbour, COUNT).await, 10);
    }
    for place in pair {
        cluster.kill(place);
    }
    assert_eq!(
        answered(async || reader.query_as::<i64>(COUNT, ()).await).await,
        [200]
    );
}
