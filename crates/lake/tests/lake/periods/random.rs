//! Random commits, compactions with faults, deletions and retention, then a backup and its restore.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use iceberg::ErrorKind;
use watershed_lake::{CompactionLimits, DeleteFilter, Lake, LakeError, Partitioning};
use watershed_schema::Seq;
use watershed_test_support::commit_port::Fault;
use watershed_test_support::compaction::{THEIRS, World};

use super::model::{DAY_US, EPOCH, Event, HOUR_US, Model, stored};

/// The events begin in December 1969.
const FIRST_US: i64 = -20 * DAY_US;
const LENGTH_US: i64 = 45 * DAY_US;

fn events(rng: &mut Rng) -> Vec<Event> {
    let spread_us = [HOUR_US, DAY_US, LENGTH_US][rng.usize(..3)];
    let from_us = FIRST_US + rng.i64(0..=(LENGTH_US - spread_us) / DAY_US) * DAY_US;
    let event = |_| Event {
        ns: ["a", "b"][rng.usize(..2)],
        kind: ["log", "log", "page"][rng.usize(..3)],
        at_us: from_us + rng.i64(0..spread_us),
    };
    (0..40).map(event).collect()
}

async fn compact_with_a_fault(model: &Model, rng: &mut Rng) {
    let limits = CompactionLimits {
        // With the shorter target, a few small files make a period dense.
        target_bytes: [1 << 20, 128 << 20][rng.usize(..2)],
        files_max: rng.usize(2..12),
        ..CompactionLimits::default()
    };
    let World { lake, port, .. } = &model.world;
    let mut rival = model.run(&[]);
    (rival.shard, rival.from_seq, rival.to_seq) = (THEIRS, Seq::FIRST, Seq::FIRST);
    port.plan([match rng.u8(..3) {
        0 => Fault::Refused(ErrorKind::Unexpected),
        1 => Fault::Applied(ErrorKind::CatalogCommitConflicts),
        _ => Fault::Overtaken(watershed_test_support::lake::request(lake, &rival, EPOCH).await),
    }]);
    let done = Box::pin(lake.compact(&limits, EPOCH)).await;
    assert!(
        matches!(done, Ok(_) | Err(LakeError::Overtaken)),
        "{done:?}"
    );
    port.clear();
}

async fn retain(model: &mut Model, rng: &mut Rng) {
    let [of_a, of_b] = [(); 2].map(|()| FIRST_US + rng.i64(0..LENGTH_US / 2));
    let filter = DeleteFilter::Older {
        of_types: [].into(),
        than_us: Some(of_a),
        of_tenants: BTreeMap::from([("b".to_owned(), Some(of_b))]),
    };
    model.delete(&filter).await;
    let left = BTreeSet::from_iter(stored(&model.world.lake).await);
    model.events.retain(|(seq, event)| {
        let end = if event.ns == "a" { of_a } else { of_b };
        let is_same_hour = event.at_us.div_euclid(HOUR_US) == end.div_euclid(HOUR_US);
        event.at_us >= end || is_same_hour && left.contains(&(*seq, event.at_us))
    });
}

async fn restored(lake: &Lake) -> World {
    let (world, export) = (World::new().await, lake.export().await.expect("exports"));
    let local = |path: &str| std::path::PathBuf::from(path.trim_start_matches("file://"));
    let import = world.lake.import(None, None, &export[0].pinned.watermark);
    let mut import = Box::pin(import).await.expect("begins");
    for manifest in &export[0].manifests {
        let bytes = std::fs::read(local(&manifest.manifest_path)).expect("reads");
        let places = Box::pin(import.add(&bytes)).await.expect("adds");
        let files = export[0].files(manifest).await.expect("lists");
        for (file, place) in files.iter().zip(places.iter().map(|place| local(place))) {
            std::fs::create_dir_all(place.parent().expect("a folder")).expect("a folder");
            std::fs::copy(local(&file.path), place).expect("copies");
        }
    }
    Box::pin(import.finish()).await.expect("ends");
    world
}

async fn history(seed: u64) {
    let (mut rng, mut model) = (Rng::with_seed(seed), Model::new(Partitioning::Month).await);
    for step in 0..6 {
        model.append(&events(&mut rng)).await;
        match step % 3 {
            0 => model.append(&events(&mut rng)).await,
            1 => retain(&mut model, &mut rng).await,
            _ => {
                let (ns, actor) = ("a".to_owned(), rng.u64(..4));
                (model.events).retain(|(seq, event)| event.ns != ns || seq % 4 != actor);
                let actor = Some(actor.to_string());
                model
                    .delete(&DeleteFilter::Tenant {
                        ns,
                        rows: actor.into(),
                    })
                    .await;
            }
        }
        compact_with_a_fault(&model, &mut rng).await;
        model.check(&model.world.lake).await;
    }
    let (before, copy) = (model.periods().await, restored(&model.world.lake).await);
    model.world = copy;
    model.allow(Partitioning::Month);
    assert_eq!(model.periods().await, before);
    let table = model.world.table().await;
    assert_eq!(table.metadata().default_partition_spec_id(), 0);
    model.compact(&CompactionLimits::default()).await;
    model.check(&model.world.lake).await;
    assert!(model.files().await.len() <= 4, "two months and two types");
}

#[tokio::test(flavor = "multi_thread")]
async fn random_history_keeps_exactly_its_rows() {
    for seed in 0..2 {
        Box::pin(history(seed)).await;
    }
}
