//! Compaction and the rest of maintenance by way of a real REST catalog over a real S3 server, while answers are lost; PyIceberg reads what comes of it.

use std::time::Duration;

use serde_json::json;
use watershed_lake::storage::Files;
use watershed_lake::{
    CompactionLimits, DeleteFilter, GivenUp, Lake, LakeError, Logged, OrphanRule, Orphans,
    Partitioning, SnapshotRetention, rest,
};
use watershed_schema::{Epoch, ShardId};
use watershed_test_support::lake as support;
use watershed_test_support::proxy;
use watershed_test_support::servers;

use proxy::{Fault, ProxiedRequest, Proxy};
use servers::{BUCKET, RestCatalog, Seaweed, pyiceberg};
use support::{request, rows, rows_in};

const EPOCH: Epoch = Epoch(1);
const RUNS: u64 = 5;

async fn lake(seaweed: &Seaweed, rest: &Proxy) -> Lake {
    let settings = rest::Settings {
        uri: format!("http://{}/", rest.address),
        warehouse: Some(format!("s3://{BUCKET}/rest")),
        prefix: None,
        location: None,
        login: rest::Login::None,
        limits: rest::Limits::default(),
        vended: false,
        request_timeout: Duration::from_secs(10),
        connect_timeout: Duration::from_secs(10),
    };
    let files = Files::new(seaweed.s3());
    let catalog = rest::catalog(&settings, &files).await.expect("a catalog");
    Lake::open(catalog)
        .await
        .expect("opens")
        .with_files(files)
        .with_updates(rest::updates(&settings).expect("a way in"))
}

/// A table of so many small files, behind a proxy that does nothing yet.
async fn archived(runs: u64) -> (Seaweed, RestCatalog, Proxy, Lake) {
    let seaweed = Seaweed::start();
    let catalog = RestCatalog::start(&seaweed);
    let rest = Proxy::start(catalog.address, |_| None).await;
    let lake = lake(&seaweed, &rest).await;
    for run in 0..runs {
        let ours = request(
            &lake,
            &rows(ShardId(0), (1 + run * 4, 5 + run * 4), "log"),
            EPOCH,
        )
        .await;
        lake.commit(&ours).await.expect("commits");
    }
    (seaweed, catalog, rest, lake)
}

fn is_commit(requested: &ProxiedRequest) -> bool {
    requested.method == "POST" && requested.path.ends_with("/tables/events")
}

/// So many commits are applied but report a failure.
fn lost_answers(count: usize) -> impl FnMut(&ProxiedRequest) -> Option<Fault> + Send {
    let mut left = vec![Fault::Applied(500); count];
    move |requested| {
        if is_commit(requested) {
            left.pop()
        } else {
            None
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rest_catalog_takes_a_compaction_once() {
    let (seaweed, catalog, rest, lake) = archived(RUNS).await;
    let watermark = lake.watermark().await.expect("reads");
    let lake =
        lake.with_files(Files::new(seaweed.s3()).with_coarsest_partition(Partitioning::Month));
    rest.plan(lost_answers(2));
    let done = lake
        .compact(&CompactionLimits::default(), EPOCH)
        .await
        .expect("compacts")
        .expect("something");
    assert_eq!(
        (done.files_before, done.files_after, done.rows),
        (5, 1, RUNS * 4)
    );
    assert_eq!(
        rest.injected().values().sum::<usize>(),
        2,
        "the responses to the month's spec and to the snapshot were lost"
    );
    assert_eq!(
        (rows_in(&lake).await, lake.watermark().await.expect("reads")),
        (RUNS * 4, watermark)
    );
    let seen = pyiceberg(
        json!({"type": "rest", "uri": format!("http://{}", catalog.address)}),
        Some(&seaweed),
    );
    let count = json!(RUNS * 4);
    assert_eq!(
        (&seen["rows"], &seen["ids"], &seen["places"]),
        (&count, &count, &count),
        "{seen}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rest_catalog_refuses_a_compaction_that_is_overtaken() {
    let (_seaweed, _catalog, rest, lake) = archived(2).await;
    // The compaction's commit waits at the proxy until another one is through.
    let gate = std::sync::Arc::new(tokio::sync::Semaphore::new(0));
    let (requested, mut seen) = tokio::sync::mpsc::channel(1);
    let mut held = Some(Fault::Held(std::sync::Arc::clone(&gate)));
    rest.plan(move |request: &ProxiedRequest| {
        let fault = if is_commit(request) {
            held.take()
        } else {
            None
        };
        if fault.is_some() {
            requested.try_send(()).expect("the first");
        }
        fault
    });
    let limits = CompactionLimits::default();
    let (lost, ()) = tokio::join!(lake.compact(&limits, EPOCH), async {
        seen.recv().await.expect("it comes");
        let rival = request(&lake, &rows(ShardId(1), (1, 4), "log"), EPOCH).await;
        lake.commit(&rival).await.expect("commits");
        gate.add_permits(1);
    });
    assert!(matches!(lost, Err(LakeError::Overtaken)), "{lost:?}");
    assert_eq!(rows_in(&lake).await, 11);
    lake.compact(&limits, EPOCH)
        .await
        .expect("compacts")
        .expect("something");
    assert_eq!(rows_in(&lake).await, 11);
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_bucket_keeps_what_is_named_and_nothing_else() {
        let (seaweed, catalog, rest, lake) = archived(RUNS).await;
        let written = request(&lake, &rows(ShardId(1), (1, 4), "log"), EPOCH).await;
        lake.compact(&CompactionLimits::default(), EPOCH)
            .await
            .expect("compacts")
            .expect("something");
        let all = OrphanRule {
            age: Duration::ZERO,
            with_metadata: false,
            dry_run: false,
        };
        let why = GivenUp {
            reason: "no",
            attempts: 1,
            since_us: 0,
        };
        let dead_letter = lake
            .put_dead_letter(&rows(ShardId(1), (4, 9), "log"), why)
            .await
            .expect("writes");
        let logged = Logged {
            files: written.ranges[0].files.shared.clone(),
            dead_letters: vec![dead_letter.clone()],
        };
        assert_eq!(
            lake.remove_orphans(&all, &logged, EPOCH)
                .await
                .expect("looks"),
            Orphans::default(),
            "all is named"
        );

        rest.plan(lost_answers(1));
        let newest = SnapshotRetention {
            age: Duration::ZERO,
            count: 1,
            count_max: usize::MAX,
        };
        let expired = lake
            .expire(&newest, EPOCH)
            .await
            .expect("expires")
            .expect("something");
        assert_eq!(
            (expired.snapshots as u64, expired.undeleted.len()),
            (RUNS, 0)
        );
        // A data file, a manifest and a list of each commit.
        assert!(expired.files as u64 >= 3 * RUNS, "{expired:?}");
        assert_eq!(
            rest.injected().values().sum::<usize>(),
            1,
            "an answer was lost"
        );
        assert_eq!(lake.expire(&newest, EPOCH).await.expect("looks"), None);

        assert_eq!(
            lake.dead_letter(&dead_letter)
                .await
                .expect("is in the bucket")
                .len(),
            5
        );
        let gone = lake
            .remove_orphans(&all, &Logged::default(), EPOCH)
            .await
            .expect("removes");
        assert!((gone.files, gone.files_left) == (2, 0), "{gone:?}");
        let never_staged = ["_dead_letters/", "data/"]
            .iter()
            .zip(&gone.names)
            .all(|(folder, name)| name.starts_with(folder));
        assert!(never_staged, "{gone:?}");
        let seen = || {
            pyiceberg(
                json!({"type": "rest", "uri": format!("http://{}", catalog.address)}),
                Some(&seaweed),
            )
        };
        assert_eq!(
            (&seen()["rows"], &seen()["ids"]),
            (&json!(RUNS * 4), &json!(RUNS * 4))
        );

        rest.plan(lost_answers(1));
        let delete_filter = DeleteFilter::Tenant {
            ns: "default".to_owned(),
            rows: None.into(),
        };
        let deleted = lake
            .delete(&delete_filter, &CompactionLimits::default(), EPOCH)
            .await
            .expect("deletes")
            .expect("something");
        assert_eq!(
            (deleted.rows, deleted.files_after, rows_in(&lake).await),
            (RUNS * 4, 0, 0)
        );
        assert_eq!(seen()["rows"], json!(0));
    }
}
