//! Restores a cluster from its lake alone. Each shard continues after its last archived event.

use std::collections::BTreeMap;

use anyhow::Context as _;
use watershed_actors::seed::{SeededLog, ShardStart, shard_file};
use watershed_lake::integrity::archived_below;
use watershed_lake::{Lake, Pinned};
use watershed_schema::proto::DeadLetter;
use watershed_schema::{Seq, ShardId};
use watershed_storage::{Settings, connect_lake};
use watershed_supervision::boxed;

use crate::control_copy::ControlCopy;
use crate::founder::{Founder, NODE};

const NO_TABLE: &str = "--from-lake: the configured lake has no table watershed.events: use the lake settings of the \
     lost cluster; if its REST catalog was lost too, register the tables in a new one first";

/// The result of [`restore_from_lake`].
#[derive(Clone, Debug, serde::Serialize)]
pub struct RestoredFromLake {
    /// The cluster that was lost.
    pub cluster_id: String,
    /// The number of shards.
    pub shards: usize,
    /// Events of all tenants, without dead letters.
    pub events: u64,
    /// The number of dead letters.
    pub dead_letters: usize,
    /// Messages about what was lost.
    pub warnings: Vec<String>,
}

/// Fills the data folder of `config` from its lake, and takes that lake over.
///
/// # Errors
/// When the lake has no intact copy of the control state, or the data folder is not empty. The data
/// folder is then left as it was.
#[boxed]
pub async fn restore_from_lake(mut config: Settings) -> anyhow::Result<RestoredFromLake> {
    config.adopt_lake = true;
    let mut founder = Founder::begin(&config)?;
    let lake = connect_lake(&config, &founder.folder)
        .await?
        .context(NO_TABLE)?;
    let shared = lake.pin_existing().await?.context(NO_TABLE)?;
    let copy = ControlCopy::read(&shared).await?.with_context(|| {
        format!(
            "--from-lake: {} is missing: restore a backup with --keep-lake, or start once with the setting adopt_lake=true \
             and the old `shards` and `high_volume_tenants`, which keeps only the events",
            shared.control_path()
        )
    })?;
    lake.prepare().await?;
    let (highest, dead_letters) = (
        lake.highest_watermark().await?,
        dead_letters(&lake, &shared).await?,
    );
    for shard in (0..u16::try_from(copy.state.shards.len())?).map(ShardId) {
        let own = dead_letters
            .iter()
            .filter(|one| one.shard == u32::from(shard.0));
        SeededLog::shard(
            &shard_file(&config.data_dir.join("shards"), shard),
            NODE,
            ShardStart {
                archived: archived_below(&shared.watermark, shard),
                expired: Seq::FIRST,
                next_seq: archived_below(&highest, shard),
                arrived_us: shared.written_us(),
            },
            own.cloned().collect(),
            None,
        )?;
    }
    let last = shared
        .last_archived()
        .map(humantime::format_rfc3339_seconds);
    let lost = format!(
        "events that were not archived{} are lost; an archived event that is sent again is stored twice",
        last.map(|time| format!(" by {time}")).unwrap_or_default()
    );
    let restored = RestoredFromLake {
        cluster_id: copy.state.cluster_id.clone(),
        shards: copy.state.shards.len(),
        events: lake.row_count().await?,
        dead_letters: dead_letters.len(),
        warnings: vec![lost, copy.describe()],
    };
    founder.finish(copy.into_successor(), Some(&lake)).await?;
    Ok(restored)
}

/// The dead letters below the watermark. Unless a log names them, they are removed as orphans.
async fn dead_letters(lake: &Lake, shared: &Pinned) -> anyhow::Result<Vec<DeadLetter>> {
    let mut found = Vec::new();
    for file in shared.dead_letter_files().await? {
        let one = lake.describe_dead_letter(&file).await?;
        let archived = archived_below(&shared.watermark, ShardId(one.shard.try_into()?));
        found.extend((one.to_seq_exclusive <= archived.0).then_some(one));
    }
    // A later attempt replaces an earlier one, and a deletion writes a file with a later name.
    found.sort_by(|a, b| (a.since_us, &a.file).cmp(&(b.since_us, &b.file)));
    let by_start = found
        .into_iter()
        .map(|one| ((one.shard, one.from_seq_inclusive), one));
    Ok(BTreeMap::from_iter(by_start).into_values().collect())
}
