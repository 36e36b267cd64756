//! Jobs keep their progress, and read only what concerns them. Files that must not be read are hidden.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use iceberg::TableUpdate;
use iceberg::spec::{SnapshotReference, SnapshotRetention as Branch};
use watershed_lake::integrity::Extent;
use watershed_lake::storage::Files;
use watershed_lake::{
    CompactionLimits, DeleteFilter, Partitioning, Progress, Round, Rows, SnapshotRetention,
    Updates as _, Workers,
};
use watershed_schema::{BatchBuilder, Column, Epoch, Seq, TenantId};
use watershed_test_support::compaction::{OURS, World, content};
use watershed_test_support::lake::rows_in;
use watershed_test_support::until;

const EPOCH: Epoch = Epoch(3);
const HOUR_US: i64 = 3_600_000_000;
const AROUND: [&str; 2] = ["acme", "paid"];
const WITH_FREE: [&str; 3] = ["acme", "free", "paid"];

async fn world() -> World {
    let mut world = World::new().await;
    let files = Files::default().with_coarsest_partition(Partitioning::Hour);
    world.lake = world.lake.clone().with_files(files);
    world
}

/// Commits a file with a row of each tenant.
async fn add(world: &World, hour: i64, tenants: &[&str]) {
    let from_seq = *world
        .lake
        .watermark()
        .await
        .expect("succeeds")
        .get(&OURS)
        .unwrap_or(&Seq::FIRST);
    let mut batch = BatchBuilder::new(TenantId::default(), 0);
    for tenant in tenants {
        batch.row(None, |row| {
            row.str(Column::Id, &format!("{tenant}-{from_seq}"));
            row.str(Column::Ns, tenant);
            row.str(Column::EventType, "log");
            row.str(Column::EventName, "x");
            row.int(Column::Timestamp, hour * HOUR_US + 5);
        });
    }
    let (to_seq, blocks) = (
        Seq(from_seq.0 + tenants.len() as u64),
        vec![(from_seq, Arc::new(batch.finish().expect("succeeds")))],
    );
    world
        .commit_rows(
            &Rows {
                shard: OURS,
                from_seq,
                to_seq,
                blocks,
            },
            EPOCH,
        )
        .await;
}

async fn paths(world: &World) -> BTreeSet<String> {
    world
        .files()
        .await
        .into_iter()
        .map(|file| file.path)
        .collect()
}

async fn without<T>(paths: &BTreeSet<String>, work: impl Future<Output = T>) -> T {
    let rename = |from: &str, to: &str| {
        for path in paths.iter().map(|path| path.trim_start_matches("file://")) {
            std::fs::rename(format!("{path}{from}"), format!("{path}{to}")).expect("succeeds");
        }
    };
    rename("", ".hidden");
    let result = work.await;
    rename(".hidden", "");
    result
}

/// Applies a retention of `tenant` as a node does that restarts after each round.
async fn retain(world: &World, tenant: &str, hour: i64) -> u64 {
    let of_tenants = BTreeMap::from([(tenant.to_owned(), Some(hour * HOUR_US))]);
    let (filter, mut rows) = (
        DeleteFilter::Older {
            of_types: [].into(),
            than_us: None,
            of_tenants,
        },
        0,
    );
    while let Some(done) = world
        .lake
        .delete(&filter, &CompactionLimits::default(), EPOCH)
        .await
        .expect("succeeds")
    {
        rows += done.rows;
    }
    rows
}

fn free() -> DeleteFilter {
    DeleteFilter::Tenant {
        ns: "free".to_owned(),
        rows: None.into(),
    }
}

#[tokio::test]
async fn retention_reads_only_new_and_newly_expired_files() {
    let world = world().await;
    for hour in 0..6 {
        add(
            &world,
            hour,
            if hour % 3 == 0 { &WITH_FREE } else { &AROUND },
        )
        .await;
    }
    assert_eq!(retain(&world, "free", 10).await, 2);
    let clean = paths(&world).await;
    add(&world, 12, &WITH_FREE).await;
    assert_eq!(
        without(&paths(&world).await, retain(&world, "free", 11)).await,
        0
    );
    add(&world, 1, &WITH_FREE).await;
    assert_eq!(
        without(&clean, retain(&world, "free", 11)).await,
        1,
        "a late event"
    );
    assert_eq!(
        without(&clean, retain(&world, "free", 13)).await,
        1,
        "time has passed"
    );
    assert_eq!(retain(&world, "paid", 13).await, 8, "another rule");
    assert_eq!(rows_in(&world.lake).await, 8);
}

#[tokio::test]
async fn deletion_passes_an_unreadable_file_and_resumes_from_its_mark() {
    let (world, workers, limits) = (
        world().await,
        Workers::default(),
        CompactionLimits::default(),
    );
    add(&world, 0, &AROUND).await;
    let clean = paths(&world).await;
    add(&world, 1, &WITH_FREE).await;
    let unreadable = &paths(&world).await - &clean;
    add(&world, 2, &WITH_FREE).await;
    let (round, filter) = (Round::exclusive(&workers, &limits, EPOCH), free());
    let run = async |id| {
        let mut progress = Progress::of_deletion(id);
        while world
            .lake
            .delete_in(&round, &filter, &mut progress)
            .await?
            .is_some()
        {}
        Ok::<_, watershed_lake::LakeError>(())
    };
    let error = without(&unreadable, run("one"))
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains(unreadable.first().unwrap()), "{error}");
    assert_eq!(rows_in(&world.lake).await, 7);
    without(&clean, run("one")).await.unwrap();
    assert_eq!(rows_in(&world.lake).await, 6);
    without(&clean, run("another")).await.unwrap_err();
}

#[tokio::test]
async fn rounds_past_their_deadline_advance_and_rewrite_each_file_once() {
    let (world, workers, limits) = (
        world().await,
        Workers::default(),
        CompactionLimits::default(),
    );
    for hour in 0..5 {
        add(&world, hour, &WITH_FREE).await;
    }
    let round = Round {
        deadline: Duration::ZERO,
        ..Round::exclusive(&workers, &limits, EPOCH)
    };
    let mut progress = Progress::of_deletion("one");
    for left in (0..5).rev() {
        let done = world
            .lake
            .delete_in(&round, &free(), &mut progress)
            .await
            .unwrap();
        assert_eq!(
            (done.unwrap().files_after, progress.files_left()),
            (1, left)
        );
    }
    assert_eq!(world.on_disk(".parquet").len(), 10);
}

#[tokio::test]
async fn compaction_commits_after_an_append_and_leaves_it_to_the_next_job() {
    let (world, workers, limits) = (
        world().await,
        Workers::default(),
        CompactionLimits::default(),
    );
    add(&world, 0, &AROUND).await;
    add(&world, 0, &AROUND).await;
    let (commits, mut progress) = (tokio::sync::Mutex::new(()), Progress::default());
    let round = Round {
        commits: Some(&commits),
        ..Round::exclusive(&workers, &limits, EPOCH)
    };
    let turn = commits.lock().await;
    let append = Box::pin(async {
        until("the files are merged", async || {
            world.on_disk(".parquet").len() == 3
        })
        .await;
        add(&world, 0, &WITH_FREE).await;
        let marks = world.marks().await;
        drop(turn);
        marks
    });
    let (done, marks) = tokio::join!(world.lake.compact_in(&round, &mut progress), append);
    assert_eq!(
        (done.unwrap().unwrap().files_before, world.marks().await),
        (2, marks)
    );
    assert_eq!(content(&world.table().await).await.len(), 7);
    assert_eq!(
        world.lake.compact_in(&round, &mut progress).await.unwrap(),
        None
    );
    world.lake.compact(&limits, EPOCH).await.unwrap();
    assert_eq!(
        (paths(&world).await.len(), rows_in(&world.lake).await),
        (1, 7)
    );
}

#[tokio::test]
async fn small_manifests_are_merged() {
    let world = world().await;
    for hour in 0..20 {
        add(&world, hour, &AROUND).await;
    }
    let before = world.sequence_numbers().await;
    world
        .lake
        .compact(&CompactionLimits::default(), EPOCH)
        .await
        .unwrap();
    let table = world.table().await;
    let list = table.manifest_list_reader(table.metadata().current_snapshot().unwrap());
    assert_eq!(list.load().await.unwrap().entries().len(), 1);
    assert_eq!(world.sequence_numbers().await, before);
}

#[tokio::test]
async fn read_back_checks_only_the_range_to_trim() {
    let world = world().await;
    for hour in 0..3 {
        add(&world, hour, &AROUND).await;
    }
    let (all, [from, to]) = (
        paths(&world).await,
        [3, 5].map(|seq| [(OURS, Seq(seq))].into()),
    );
    let extent = Extent::Rows {
        from: &from,
        to: &to,
        ahead: Duration::ZERO,
    };
    let found = without(&all, world.lake.read_back(extent)).await.unwrap();
    assert_eq!(found.missing, all.into_iter().skip(1).take(1).collect());
    assert_eq!(found.watermark, to);
}

#[tokio::test]
async fn settings_of_the_branch_survive_commits_and_properties_are_their_defaults() {
    let world = world().await;
    let update = async |change| {
        world
            .port
            .update(world.table().await.identifier(), Vec::new(), vec![change])
            .await
            .unwrap();
    };
    let expired = async || {
        let nothing = SnapshotRetention {
            age: Duration::ZERO,
            count: 1,
            count_max: 1,
        };
        world
            .lake
            .expire(&nothing, EPOCH)
            .await
            .unwrap()
            .unwrap_or_default()
            .snapshots
    };
    let property = "history.expire.max-snapshot-age-ms".to_owned();
    add(&world, 0, &AROUND).await;
    let reference = SnapshotReference::new(
        world.snapshot().await.unwrap(),
        Branch::branch(Some(3), None, None),
    );
    update(TableUpdate::SetSnapshotRef {
        ref_name: "main".to_owned(),
        reference,
    })
    .await;
    update(TableUpdate::SetProperties {
        updates: [(property.clone(), "3600000".to_owned())].into(),
    })
    .await;
    add(&world, 0, &AROUND).await;
    world
        .lake
        .compact(&CompactionLimits::default(), EPOCH)
        .await
        .unwrap()
        .unwrap();
    add(&world, 0, &AROUND).await;
    assert_eq!(expired().await, 0);
    update(TableUpdate::RemoveProperties {
        removals: vec![property],
    })
    .await;
    assert_eq!(expired().await, 1);
}
