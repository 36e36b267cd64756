//! A start with `adopt_lake` takes the routing from the lake's copy of the control state, and
//! everything else too if the node has no control log.

use watershed_actors::Routing;
use watershed_actors::recovery::StoredControl;
use watershed_actors::seed::control_file;
use watershed_lake::Lake;
use watershed_schema::TenantId;
use watershed_storage::identity::Identity;
use watershed_storage::{Settings, recorded};
use watershed_supervision::boxed;

use crate::control_copy::ControlCopy;
use crate::founder::seed_control;

/// The facts that a start takes from its lake; none without `adopt_lake`.
pub struct Adoption {
    /// The number of shards to start with.
    pub shards: u16,
    /// Tenants whose archived events are spread over all shards.
    pub spread: Vec<TenantId>,
    copy: Option<ControlCopy>,
}

impl Adoption {
    /// Reads the routing before any log is created. `is_shards_set` is false for the default number.
    ///
    /// # Errors
    /// When the lake is unavailable, or contradicts the settings or the data folder.
    #[boxed]
    pub async fn read(
        config: &Settings,
        is_shards_set: bool,
        lake: Option<&Lake>,
    ) -> anyhow::Result<Self> {
        let ours = config.shards;
        let unchanged = Self {
            shards: ours,
            spread: Vec::new(),
            copy: None,
        };
        let Some(lake) = lake.filter(|_| config.adopt_lake) else {
            return Ok(unchanged);
        };
        let Some(shared) = lake.pin_existing().await? else {
            return Ok(unchanged);
        };
        let has_logs = recorded::shard_count(&config.data_dir).is_some();
        let Some(copy) = ControlCopy::read(&shared).await? else {
            if let Some(last) = shared.watermark.keys().max().filter(|_| !has_logs) {
                anyhow::ensure!(
                    last.0 < ours,
                    "shards: the lake has events of shard {last}, but the settings say {ours} shards; set `shards` to the old cluster's number"
                );
                tracing::warn!(
                    "the lake has no copy of the control state: keys, dashboards and alert rules are lost, and streams \
                     miss archived events unless `shards` and `high_volume_tenants` are those of the old cluster"
                );
            }
            return Ok(unchanged);
        };
        let routing = Routing::of(&copy.state);
        let (shards, is_known) = (
            routing.shards(),
            routing.shard_counts().any(|count| count == ours),
        );
        anyhow::ensure!(
            is_known || !(is_shards_set || has_logs),
            "shards: the lake was written with {shards}, this node has {ours}; start with an empty data folder, \
             and remove the setting `shards` or change it to {shards}"
        );
        let stored = StoredControl::read(&config.data_dir.join("shards"))?;
        anyhow::ensure!(
            stored.end.last.is_none() || stored.view.routing.generation() >= routing.generation(),
            "adopt_lake: shards were added or tenants spread since this data folder was last used; start with an empty data folder"
        );
        let spread = copy
            .state
            .spread_tenants
            .iter()
            .map(|name| TenantId::new(name));
        Ok(Self {
            shards: routing.shard_counts().next().unwrap_or(ours),
            spread: spread.collect::<Result<_, _>>()?,
            copy: Some(copy),
        })
    }

    /// Creates the control log of a cluster's founder from the copy, unless it has one.
    ///
    /// # Errors
    /// When the copy needs a later release, or the data folder cannot be written.
    pub fn seed(self, config: &Settings) -> anyhow::Result<()> {
        if let Some(copy) = self.copy
            && watershed_hot::inspect(&control_file(&config.data_dir.join("shards"))) == Ok(None)
            && let Some(identity) = Identity::read(&config.data_dir)?
        {
            tracing::warn!(
                "taking the control state from the lake: {}",
                copy.describe()
            );
            seed_control(config, &identity, copy.into_successor())?;
        }
        Ok(())
    }
}
