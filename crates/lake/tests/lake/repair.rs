//! A repair after the loss of any metadata file gives the same rows: none lost, none twice, no deleted one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use fastrand::Rng;
use watershed_lake::integrity::HotRows;
use watershed_lake::{
    CompactionLimits, DeleteFilter, LakeError, Logged, OrphanRule, Rows, SnapshotRetention,
};
use watershed_schema::{DeletedRows, Epoch, Seq, ShardId};
use watershed_test_support::compaction::{OURS, THEIRS, World, content, rows};

const EPOCH: Epoch = Epoch(1);
const HOUR_US: i64 = 3_600_000_000;
const ONLY_NEWEST: SnapshotRetention = SnapshotRetention {
    age: Duration::ZERO,
    count: 1,
    count_max: 1,
};

/// Logs that have the rows from this position on.
struct Hot(u64);
const TRIMMED: Hot = Hot(u64::MAX);

#[async_trait]
impl HotRows for Hot {
    async fn first_run(&self, id: ShardId, range: Range<Seq>) -> Result<Option<Rows>, LakeError> {
        let from = range.start.0.max(self.0);
        let to = range.end.0.min(from.saturating_add(25));
        Ok((from < to).then(|| rows(id, (from, to), "{}")))
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Append,
    /// Files that are written, and whose rows are then committed in others.
    Abandon,
    Compact,
    DeleteActor,
    /// Drops whole files.
    DeleteHour,
    Expire,
}

struct Table {
    world: World,
    next: BTreeMap<ShardId, u64>,
    random: Rng,
}

impl Table {
    async fn after(steps: &[Step], seed: u64) -> Self {
        let mut table = Self {
            world: World::new().await,
            next: BTreeMap::from([(OURS, 1), (THEIRS, 1)]),
            random: Rng::with_seed(seed),
        };
        for step in steps {
            Box::pin(table.take(*step)).await;
        }
        table
    }

    async fn take(&mut self, step: Step) {
        let (lake, limits) = (&self.world.lake, CompactionLimits::default());
        let shard = if self.random.bool() { OURS } else { THEIRS };
        let range = (
            self.next[&shard],
            self.next[&shard] + self.random.u64(8..40),
        );
        let filter = match step {
            Step::Append | Step::Abandon => {
                if matches!(step, Step::Abandon) {
                    self.world
                        .request(shard, (range.0, range.1 - 3), Epoch(0))
                        .await;
                }
                self.world.commit(shard, range, EPOCH).await;
                self.next.insert(shard, range.1);
                return;
            }
            Step::Compact => {
                lake.compact(&limits, EPOCH).await.expect("compacts");
                return;
            }
            Step::Expire => return drop(lake.expire(&ONLY_NEWEST, EPOCH).await.expect("expires")),
            Step::DeleteActor => DeleteFilter::Tenant {
                ns: "other".to_owned(),
                rows: DeletedRows::Actors([format!("actor-{}", self.random.u8(..8))].into()),
            },
            Step::DeleteHour => DeleteFilter::Older {
                than_us: Some(6 * HOUR_US),
                of_tenants: BTreeMap::new(),
                of_types: BTreeMap::new(),
            },
        };
        while lake
            .delete(&filter, &limits, EPOCH)
            .await
            .expect("deletes")
            .is_some()
        {}
    }

    /// The current metadata file, and all lists and manifests.
    async fn metadata_files(&self) -> Vec<String> {
        let table = self.world.table().await;
        let current = table.metadata_location().expect("a file");
        let current = current.trim_start_matches("file://").to_owned();
        self.world
            .on_disk(".avro")
            .into_iter()
            .chain([current])
            .collect()
    }

    fn damage(&mut self, file: &str) {
        let mut bytes = fs::read(file).expect("reads");
        match self.random.u8(..3) {
            0 => return fs::remove_file(file).expect("removes"),
            1 => bytes.truncate(bytes.len() / 2),
            _ => {
                let at = self.random.usize(..bytes.len() - 40);
                bytes[at] ^= 1 << self.random.u8(..8);
            }
        }
        fs::write(file, bytes).expect("writes");
    }

    /// Returns the description of the plan.
    async fn repair(&mut self, hot: &Hot) -> String {
        self.world.restart().await;
        let lake = &self.world.lake;
        lake.repair_table_files().await.expect("rebuilds");
        let pinned = lake.pin().await.expect("pins");
        let plan = pinned
            .plan_repair(Duration::from_secs(600))
            .await
            .expect("plans");
        lake.repair(hot, EPOCH).await.expect("repairs");
        plan.describe().join("\n")
    }

    /// A repair after the loss of all lists and manifests gives the same rows.
    async fn survives_without_manifests(&mut self, case: &str) {
        let before = content(&self.world.table().await).await;
        for file in self.world.on_disk(".avro") {
            fs::remove_file(file).expect("removes");
        }
        let plan = Box::pin(self.repair(&TRIMMED)).await;
        let after = content(&self.world.table().await).await;
        assert!(after == before, "{case}: {plan}");
    }

    /// Commits and maintenance work, and a second repair finds nothing.
    async fn assert_healthy(&mut self) {
        let pinned = self.world.lake.pin().await.expect("pins");
        let plan = pinned.plan_repair(Duration::from_secs(600)).await;
        assert_eq!(plan.expect("plans").describe(), [""; 0]);
        let rule = OrphanRule {
            age: Duration::from_secs(3_600),
            with_metadata: true,
            dry_run: true,
        };
        for step in [Step::Append, Step::Expire] {
            Box::pin(self.take(step)).await;
        }
        let (lake, logged) = (&self.world.lake, Logged::default());
        lake.remove_orphans(&rule, &logged, EPOCH)
            .await
            .expect("looks");
    }

    /// Damages each metadata file of this history in turn, or only one.
    async fn check(steps: &[Step], seed: u64, is_one: bool) {
        let mut table = Box::pin(Self::after(steps, seed)).await;
        // Staged, and not committed.
        let next = table.next[&OURS];
        table.world.request(OURS, (next, next + 5), Epoch(0)).await;
        let (before, next) = (
            content(&table.world.table().await).await,
            table.next.clone(),
        );
        let (saved, mut files) = (table.world.save(), table.metadata_files().await);
        if is_one {
            files = Vec::from_iter(table.random.choice(files));
        }
        for file in files {
            table.world.restore(&saved).await;
            table.next = next.clone();
            table.damage(&file);
            let plan = Box::pin(table.repair(&TRIMMED)).await;
            let after = content(&table.world.table().await).await;
            let counts = (after.len(), before.len());
            assert!(
                after == before,
                "{steps:?} {seed} {file}: {counts:?}\n{plan}"
            );
            assert!(
                plan.is_empty() || plan.ends_with("gives up no event"),
                "{plan}"
            );
            Box::pin(table.assert_healthy()).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn loss_of_any_metadata_after_appends_and_a_compaction_costs_no_row() {
    let steps = [Step::Append, Step::Abandon, Step::Compact];
    Box::pin(Table::check(&steps, 1, false)).await;
    Box::pin(Table::check(&[Step::Append, Step::Abandon], 2, false)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn loss_of_any_metadata_of_a_deletion_brings_no_row_back() {
    for last in [Step::DeleteActor, Step::DeleteHour] {
        Box::pin(Table::check(&[Step::Append, Step::Append, last], 3, false)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_outlasts_the_loss_of_its_metadata_file_with_its_list_or_its_catalog_entry() {
    for (last, loses_list) in [Step::DeleteActor, Step::DeleteHour]
        .into_iter()
        .flat_map(|last| [(last, true), (last, false)])
    {
        let mut table = Box::pin(Table::after(&[Step::Append, Step::Append], 3)).await;
        let all = content(&table.world.table().await).await;
        Box::pin(table.take(last)).await;
        let now = table.world.table().await;
        let (before, metadata) = (content(&now).await, now.metadata());
        assert!(before.len() < all.len());
        let remove = |file: &str| fs::remove_file(file.trim_start_matches("file://")).unwrap();
        remove(now.metadata_location().unwrap());
        if loses_list {
            remove(metadata.current_snapshot().unwrap().manifest_list());
        } else {
            let (earlier, ident) = (metadata.metadata_log().last().unwrap(), now.identifier());
            let (catalog, namespace) = (&table.world.catalog, ident.namespace().to_string());
            let set = catalog.set_location(&namespace, ident.name(), &earlier.metadata_file);
            set.await.unwrap();
        }
        let plan = Box::pin(table.repair(&TRIMMED)).await;
        let now = table.world.table().await;
        assert!(
            content(&now).await == before,
            "{last:?} {loses_list} {plan}"
        );
        let mut properties = now.metadata().properties().keys();
        assert!(properties.any(|key| key.starts_with("watershed.erased.")));
        Box::pin(table.assert_healthy()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn abandoned_file_never_takes_the_place_of_a_committed_one() {
    // Shorter and longer, in an earlier, the same and a later epoch.
    for (end, epoch) in [9, 20]
        .into_iter()
        .flat_map(|end| [0, 1, 2].map(|it| (end, it)))
    {
        let mut table = Table::after(&[], 8).await;
        table.world.request(OURS, (1, end), Epoch(epoch)).await;
        table.world.commit(OURS, (1, 13), EPOCH).await;
        table.world.commit(OURS, (13, 120), EPOCH).await;
        Box::pin(table.survives_without_manifests(&format!("{end} {epoch}"))).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn abandoned_file_of_two_shards_takes_the_place_of_neither() {
    let mut table = Table::after(&[], 8).await;
    table.world.commit(THEIRS, (1, 100), EPOCH).await;
    let runs = [rows(THEIRS, (100, 101), "{}"), rows(OURS, (1, 9), "{}")];
    let pinned = table.world.lake.pin().await.unwrap();
    let written = table.world.lake.write_together(&pinned, &runs, EPOCH);
    written.await.unwrap();
    table.world.commit(THEIRS, (100, 102), EPOCH).await;
    table.world.commit(OURS, (1, 13), EPOCH).await;
    Box::pin(table.survives_without_manifests("")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn longer_abandoned_file_brings_no_deleted_row_back() {
    let mut table = Table::after(&[], 8).await;
    // One of its files has the rows of a committed one and row 15, which is deleted.
    table.world.request(OURS, (1, 16), Epoch(0)).await;
    table.world.commit(OURS, (1, 13), EPOCH).await;
    table.world.commit(OURS, (13, 120), EPOCH).await;
    let filter = DeleteFilter::Tenant {
        ns: "other".to_owned(),
        rows: DeletedRows::Actors(["actor-1".to_owned()].into()),
    };
    let (lake, limits) = (&table.world.lake, CompactionLimits::default());
    while lake
        .delete(&filter, &limits, EPOCH)
        .await
        .unwrap()
        .is_some()
    {}
    Box::pin(table.survives_without_manifests("")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn loss_of_the_only_snapshot_is_repaired_from_the_data_files() {
    let steps = [Step::Append, Step::Abandon, Step::Compact, Step::Expire];
    Box::pin(Table::check(&steps, 4, false)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_data_file_is_taken_from_the_hot_tier_as_far_as_that_has_it() {
    for trimmed_below in [1, 21, u64::MAX] {
        let mut table = Table::after(&[], 5).await;
        table.world.commit(OURS, (1, 61), EPOCH).await;
        table.next.insert(OURS, 61);
        let (before, file) = (
            content(&table.world.table().await).await,
            table.world.files().await,
        );
        let path = file[0].path.trim_start_matches("file://");
        let mut bytes = fs::read(path).unwrap();
        bytes[20] ^= 1;
        fs::write(path, bytes).unwrap();
        let plan = Box::pin(table.repair(&Hot(trimmed_below))).await;
        assert!(
            plan.contains(path) && plan.contains("gives up 15 events"),
            "{plan}"
        );
        let after = content(&table.world.table().await).await;
        let distinct = BTreeSet::from_iter(&after);
        assert!(distinct.len() == after.len() && distinct.is_subset(&before.iter().collect()));
        // Each of the four files has every fourth row.
        assert_eq!(after.len() as u64, 60 - (trimmed_below.min(61) - 1) / 4);
        Box::pin(table.assert_healthy()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn loss_of_all_lists_and_manifests_brings_no_deleted_row_back() {
    let steps = [
        Step::Append,
        Step::Append,
        Step::DeleteHour,
        Step::DeleteActor,
        Step::Append,
    ];
    let mut table = Box::pin(Table::after(&steps, 6)).await;
    Box::pin(table.survives_without_manifests("")).await;
    Box::pin(table.assert_healthy()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_that_may_have_deleted_rows_are_given_up_if_the_numbers_do_not_fit() {
    let steps = [Step::Append, Step::Append, Step::DeleteHour, Step::Append];
    let mut table = Box::pin(Table::after(&steps, 7)).await;
    let (before, files) = (
        content(&table.world.table().await).await,
        table.world.files().await,
    );
    let lost = table.world.on_disk(".avro").into_iter();
    for file in lost.chain([files[0].path.replace("file://", "")]) {
        fs::remove_file(file).unwrap();
    }
    let plan = Box::pin(table.repair(&TRIMMED)).await;
    let after = content(&table.world.table().await).await;
    assert!(!after.is_empty() && after.iter().all(|row| before.contains(row)));
    let given_up = format!("gives up {} events", before.len() - after.len());
    assert!(plan.contains(&given_up), "{given_up}: {plan}");
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn loss_of_a_random_metadata_file_of_a_random_history_costs_no_row() {
        use Step::{Abandon, Append, Compact, DeleteActor, DeleteHour, Expire};
        let mut random = Rng::with_seed(watershed_test_support::seed(1));
        for _ in 0..100 {
            let all = [
                Append,
                Append,
                Abandon,
                Compact,
                DeleteActor,
                DeleteHour,
                Expire,
            ];
            let more = (0..random.usize(1..8)).filter_map(|_| random.choice(all));
            let steps = Vec::from_iter([Append].into_iter().chain(more));
            Box::pin(Table::check(&steps, random.u64(..), true)).await;
        }
    }
}
