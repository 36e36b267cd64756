//! Maintenance of the lake beside archiving, over real Raft, real SQLite and a real Iceberg table.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use tokio::time::timeout;
use watershed_actors::{
    DeletionStep, HookError, Maintenance, Membership, Node, ObjectLog, RetentionRule, Settings,
};
use watershed_catalog::SqliteCatalog;
use watershed_cluster::ControlView;
use watershed_lake::{DeleteFilter, FileFilter, Lake, SnapshotRetention, storage, updates_by};
use watershed_schema::proto::PeerDeleteFilter;
use watershed_schema::{BatchBuilder, Column, EventBatch, TenantId};
use watershed_test_support::until;

const ROWS: u64 = 10;
const DEADLINE: Duration = Duration::from_secs(60);

async fn catalog(dir: &Path) -> Arc<SqliteCatalog> {
    let warehouse = format!("file://{}/warehouse", dir.display());
    Arc::new(
        SqliteCatalog::open(
            &dir.join("catalog.db"),
            "watershed",
            &warehouse,
            storage::local(),
        )
        .await
        .expect("opens"),
    )
}

async fn start(dir: &Path, lake: Lake, maintenance: Maintenance) -> Node {
    let settings = Settings {
        data_dir: dir.join("shards"),
        storage: watershed_actors::Storage::default(),
        shards: 1,
        high_volume: Vec::new(),
        threshold: Default::default(),
        ingest_actors: 1,
        commit_wait: Duration::from_millis(15),
        hot_retention: Duration::from_secs(300),
        flush_interval: Duration::from_millis(10),
        archive_rows: 1_000,
        archive_bytes: 1 << 20,
        archive_attempts: 5,
        maintenance,
    };
    Node::start(
        settings,
        Membership::alone("test", 1, 1 << 20),
        Some(Arc::new(lake)),
    )
    .await
    .expect("starts")
}

fn batch(run: u64) -> EventBatch {
    let mut builder = BatchBuilder::new(TenantId::default(), 1024);
    for id in run * ROWS..(run + 1) * ROWS {
        builder.row(None, |row| {
            row.str(Column::Id, &format!("id-{id}"));
            row.str(Column::Ns, "default");
            row.str(Column::EventType, "log");
            row.str(Column::EventName, "n");
            row.int(Column::Timestamp, 1_700_000_000_000_000);
        });
    }
    builder.finish().expect("rows")
}

/// Appends a run and waits until a snapshot holds it; how long that took.
async fn archived(node: &Node, run: u64) -> Duration {
    let since = Instant::now();
    let batch = batch(run);
    let permit = node.budget().admit(batch.body().len()).expect("fits");
    node.append(batch, permit).await.expect("commits");
    let mut positions = node.shards()[0].watch();
    let all = positions.wait_for(|now| now.archived() == now.tail());
    drop(
        timeout(DEADLINE, all)
            .await
            .expect("it is archived")
            .expect("the shard goes on"),
    );
    since.elapsed()
}

async fn files_and_rows(lake: &Lake) -> (usize, u64) {
    let files = lake
        .pin()
        .await
        .expect("pins")
        .files(&FileFilter::default())
        .await
        .expect("lists");
    (files.len(), files.iter().map(|file| file.rows).sum())
}

/// A lake that can be kept up.
async fn lake(dir: &Path) -> Lake {
    let catalog = catalog(dir).await;
    let way_in = Arc::clone(&catalog);
    let updates = updates_by(move |table, requirements, updates| {
        let catalog = Arc::clone(&way_in);
        async move {
            catalog
                .commit_updates(&table, requirements, updates)
                .await
                .map(drop)
        }
    });
    Lake::open(catalog)
        .await
        .expect("opens")
        .with_updates(updates)
}

fn compaction() -> Maintenance {
    Maintenance {
        compaction_interval: Some(Duration::from_secs(1)),
        ..Maintenance::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_and_archiving_take_turns() {
    let dir = tempfile::tempdir().expect("a folder");
    let lake = lake(dir.path()).await;
    let node = start(dir.path(), lake.clone(), compaction()).await;
    for run in 0..6 {
        archived(&node, run).await;
    }
    until("few files", async || files_and_rows(&lake).await.0 < 4).await;
    assert_eq!(files_and_rows(&lake).await.1, 6 * ROWS);
    let steps = node.maintain(false).await.expect("is the committer");
    assert!(steps.iter().all(|step| step.failed.is_empty()), "{steps:?}");
    assert_eq!(files_and_rows(&lake).await, (1, 6 * ROWS));
    let gone = node
        .delete(PeerDeleteFilter {
            tenant: TenantId::default().as_str().to_owned(),
            ..Default::default()
        })
        .await
        .expect("is the committer");
    assert_eq!(
        gone.iter().map(|step| step.rows_removed).sum::<u64>(),
        6 * ROWS
    );
    assert_eq!(files_and_rows(&lake).await, (0, 0));
    node.stop().await;
}

/// A step that fails if it is broken, and otherwise records that it has erased.
#[derive(Debug, Default)]
struct Step {
    is_broken: bool,
    has_erased: AtomicBool,
}

#[async_trait]
impl DeletionStep for Step {
    async fn hold(&self, _: &ObjectLog, _: &PeerDeleteFilter) -> Result<(), HookError> {
        Ok(())
    }

    async fn release(&self, _: &ObjectLog, _: &PeerDeleteFilter) -> Result<(), HookError> {
        Err("nothing was cancelled".into())
    }

    async fn erase(&self, _: &ObjectLog, _: &PeerDeleteFilter) -> Result<(), HookError> {
        if self.is_broken {
            return Err("the step is broken".into());
        }
        self.has_erased.store(true, Ordering::SeqCst);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_that_resumes_at_a_start_ends_only_after_its_step() {
    let (dir, tenant) = (tempfile::tempdir().expect("a folder"), TenantId::default());
    let start_with = async |step: Arc<Step>| {
        let maintenance = Maintenance {
            deletion_step: Some(step),
            ..Maintenance::default()
        };
        start(dir.path(), lake(dir.path()).await, maintenance).await
    };
    let broken = Step {
        is_broken: true,
        ..Step::default()
    };
    let node = start_with(Arc::new(broken)).await;
    archived(&node, 0).await;
    let rows = PeerDeleteFilter {
        tenant: tenant.as_str().to_owned(),
        ..Default::default()
    };
    let steps = node.delete(rows).await.expect("is the committer");
    assert!(
        steps
            .iter()
            .any(|step| step.failed.contains("the step is broken")),
        "{steps:?}"
    );
    assert_eq!(node.deletions(&tenant).len(), 1);
    node.stop().await;
    drop(node);

    let step = Arc::new(Step::default());
    let node = start_with(Arc::clone(&step)).await;
    until("the deletion ends", async || {
        node.deletions(&tenant).is_empty()
    })
    .await;
    assert!(step.has_erased.load(Ordering::SeqCst));
    node.stop().await;
}

#[derive(Debug)]
struct OneHour;

impl RetentionRule for OneHour {
    fn too_old(
        &self,
        _: &ControlView,
        now_us: i64,
        _: bool,
    ) -> Result<Option<DeleteFilter>, HookError> {
        Ok(Some(DeleteFilter::Older {
            than_us: Some(now_us - 3_600_000_000),
            of_tenants: Default::default(),
            of_types: Default::default(),
        }))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_too_old_goes_by_itself_and_snapshots_after_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let lake = lake(dir.path()).await;
    let second = Some(Duration::from_secs(1));
    let maintenance = Maintenance {
        retention: Some(Arc::new(OneHour)),
        retention_interval: second,
        snapshots: SnapshotRetention {
            age: Duration::ZERO,
            count: 1,
            count_max: usize::MAX,
        },
        expiry_interval: second,
        ..Maintenance::default()
    };
    let node = start(dir.path(), lake.clone(), maintenance).await;
    for run in 0..2 {
        archived(&node, run).await;
    }
    until("rows of 2023 go", async || {
        files_and_rows(&lake).await == (0, 0)
    })
    .await;
    let snapshots = async || {
        lake.pin()
            .await
            .expect("pins")
            .table
            .metadata()
            .snapshots()
            .len()
    };
    until("old snapshots go", async || snapshots().await == 1).await;
    node.stop().await;
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_catalog_that_never_answers_maintenance_does_not_stop_archiving() {
        let dir = tempfile::tempdir().expect("a folder");
        let lake = Lake::open(catalog(dir.path()).await)
            .await
            .expect("opens")
            .with_updates(updates_by(|_, _, _| std::future::pending()));
        let maintenance = Maintenance {
            deadline: Duration::from_secs(3),
            ..compaction()
        };
        let node = start(dir.path(), lake.clone(), maintenance).await;
        let mut longest = Duration::ZERO;
        for run in 0..8 {
            longest = longest.max(archived(&node, run).await);
        }
        assert!(
            longest > Duration::from_secs(2),
            "a commit has waited for a round: {longest:?}"
        );
        assert_eq!(files_and_rows(&lake).await, (8, 8 * ROWS));
        node.stop().await;
    }
}
