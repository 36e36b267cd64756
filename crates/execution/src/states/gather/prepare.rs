//! Computes the states of settled files for a built-in view, each file once.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::AsArray as _;
use bytes::Bytes;
use datafusion::common::{DataFusionError, Result};
use parking_lot::Mutex;
use watershed_lake::FileToRead;

use super::{Computed, Gather, Run, State};
use crate::runtime::{Scope, check_cancelled};
use crate::scan::lake::portable::FilePart;
use crate::states::ahead::{Ahead, Preparation, RECENT_US};
use crate::states::recipe::Recipe;
use crate::states::stored;
use crate::states::times::Times;
use crate::states::units::{Rows, Unit};

/// With more partitions or larger states in a file, each visit computes those of its own.
const PARTITIONS_MAX: usize = 512;
const PARTITIONS_BYTES_MAX: usize = 32 << 20;
/// The packs of a period are not merged if they are larger than this, or than this fraction of the free memory.
const PERIOD_BYTES_MAX: usize = 32 << 20;
const PERIOD_SHARE: usize = 8;

fn last_us(part: &FilePart) -> i64 {
    part.file.statistics.times_us().map_or(0, |(_, last)| last)
}

impl Gather {
    /// The work ahead for the files that fall to this node and are settled or as old, the newest first.
    #[must_use]
    pub fn preparing(mut self, round: &Preparation, is_own: &dyn Fn(&FileToRead) -> bool) -> Self {
        let is_lasting = |part: &FilePart| part.file.is_settled() || last_us(part) <= round.end_us;
        self.parts
            .retain(|part| is_lasting(part) && is_own(&part.file));
        self.parts
            .sort_by_key(|part| std::cmp::Reverse(last_us(part)));
        self.ahead = Some(round.start_round(self.recipe.shared_key ^ self.pinned.table_id()));
        self.recent_us = Some(round.recent_us());
        self
    }

    /// Whether the nodes do that work. An empty state records it, so that it is known after a restart.
    #[must_use]
    pub fn is_prepared(&self) -> bool {
        self.pinned
            .states()
            .has(&self.recipe.tenant, self.recipe.shared_key)
    }
}

impl Run {
    pub(super) async fn prepare(
        self: &Arc<Self>,
        ahead: &Mutex<Ahead>,
        recent_us: i64,
    ) -> Result<()> {
        let Gather {
            recipe,
            pinned,
            parts,
            ..
        } = &*self.gather;
        pinned
            .states()
            .insert(&recipe.tenant, recipe.shared_key, Bytes::new(), &[], false)
            .await;
        // A file is met once more when it is no longer recent.
        let name =
            |part: &FilePart| Unit::uncut(part).hash ^ u128::from(last_us(part) >= recent_us);
        let (mut open, mut result) = (Vec::from_iter(parts), Ok(()));
        open.retain(|part| ahead.lock().needs(name(part)));
        for part in open {
            check_cancelled()?;
            // Neither a state that is too large nor a damaged file holds up the other files.
            ahead.lock().is_futile = false;
            match self.prepare_file(part, recent_us).await {
                Ok(()) => ahead.lock().finished.extend([name(part)]),
                Err(error) => result = Err(error),
            }
        }
        if recipe.packer().is_some() && result.is_ok() {
            let units = self.gather.units(Times::default());
            self.prepare_periods(ahead, &units).await?;
        }
        result
    }

    /// Merges the packs of each period, after those of the shorter ones in it.
    async fn prepare_periods(&self, ahead: &Mutex<Ahead>, units: &[Arc<Unit>]) -> Result<()> {
        let (states, tenant) = (self.gather.pinned.states(), &self.gather.recipe.tenant);
        for period in units {
            let Rows::Period(units) = &period.rows else {
                continue;
            };
            if self.has(period) {
                continue;
            }
            Box::pin(self.prepare_periods(ahead, units)).await?;
            if !ahead.lock().needs(period.hash) {
                continue;
            }
            check_cancelled()?;
            if let Some(state) = unless_exhausted(self.of_cached(units).await)? {
                self.keep(period, &state, false).await?;
            }
            for unit in units.iter().chain([period]) {
                states.release(tenant, self.key(unit), true).await;
            }
            ahead.lock().finished.insert(period.hash);
        }
        Ok(())
    }

    /// The states of these units as one; `None` if one is missing, or they are too large.
    async fn of_cached(&self, units: &[Arc<Unit>]) -> Result<Option<State>> {
        let bytes_max = PERIOD_BYTES_MAX.min(Scope::current().spare_bytes() / PERIOD_SHARE);
        let mut all = State::empty();
        for unit in units {
            let Some(State { batches, .. }) = self.cached(unit).await? else {
                return Ok(None);
            };
            if !batches.into_iter().all(|batch| all.add(batch, bytes_max)) {
                return Ok(None);
            }
        }
        let plan = self.gather.recipe.over_states(all.batches)?;
        Ok(self.compute(plan, bytes_max).await?.whole())
    }

    async fn prepare_file(self: &Arc<Self>, part: &FilePart, recent_us: i64) -> Result<()> {
        if self.gather.recipe.partition.is_some() {
            return self.prepare_partitions(part).await;
        }
        let (states, tenant) = (self.gather.pinned.states(), &self.gather.recipe.tenant);
        let has = |unit: &Unit| self.has(unit);
        let file = Arc::new(Unit::uncut(part));
        if has(&file) && last_us(part) < recent_us - RECENT_US {
            return Ok(());
        }
        let needs_slices = || last_us(part) >= recent_us || !has(&file);
        let slices = self.slices(part, file.times).await?.unwrap_or_default();
        for slice in &slices {
            if needs_slices() && !has(slice) {
                Arc::clone(self)
                    .state(Arc::clone(slice), true, false)
                    .await?;
            }
        }
        if !has(&file) {
            Arc::clone(self)
                .state(Arc::clone(&file), false, false)
                .await?;
        }
        for slice in &slices {
            states
                .release(tenant, self.key(slice), needs_slices())
                .await;
        }
        states.release(tenant, self.key(&file), true).await;
        Ok(())
    }

    /// Keeps a state for each value of the first group in a file. Those of slices would be nearly as large as their rows.
    async fn prepare_partitions(&self, part: &FilePart) -> Result<()> {
        let Gather { recipe, pinned, .. } = &*self.gather;
        let (states, file) = (pinned.states(), Unit::uncut(part));
        if states.has(&recipe.tenant, self.key_in(recipe.shared_key, &file)) {
            return Ok(());
        }
        let all = unless_exhausted(self.of_all_partitions(part).await)?;
        let mut partitions = BTreeMap::<_, Vec<_>>::new();
        for batch in all.iter().flat_map(|all| &all.batches) {
            let names = batch.column(0).as_string::<i32>().iter().enumerate();
            for (row, name) in names.filter_map(|(row, name)| Some((row, name?))) {
                partitions
                    .entry(recipe.key_for(name))
                    .or_default()
                    .push(batch.slice(row, 1));
            }
        }
        let paths = std::slice::from_ref(&part.file.path);
        let keep = async |recipe_key, bytes| {
            let key = self.key_in(recipe_key, &file);
            states
                .insert(&recipe.tenant, key, bytes, paths, false)
                .await;
            states.release(&recipe.tenant, key, true).await;
        };
        for (key, rows) in partitions.iter().take(PARTITIONS_MAX) {
            keep(*key, stored::encode(rows, recipe)?).await;
        }
        // The last state records that the file is done. It lists the keys, after the shared one, if all are known.
        let is_listed = all.is_some() && partitions.len() <= PARTITIONS_MAX;
        let keys = [recipe.shared_key]
            .into_iter()
            .chain(partitions.into_keys());
        let listed = keys.filter(|_| is_listed).flat_map(u128::to_le_bytes);
        keep(recipe.shared_key, listed.collect()).await;
        Ok(())
    }

    /// Whether a prepared file is known to have no row with the recipe's value.
    pub(super) async fn lacks_partition(&self, file: &Unit) -> bool {
        let Gather { recipe, pinned, .. } = &*self.gather;
        if recipe.partition.is_none() {
            return false;
        }
        let key = self.key_in(recipe.shared_key, file);
        let listed = pinned
            .states()
            .get(&recipe.tenant, key)
            .await
            .unwrap_or_default();
        !listed.is_empty() && !listed.as_chunks().0.contains(&recipe.key.0.to_le_bytes())
    }

    /// `None` if it is too large.
    async fn of_all_partitions(&self, part: &FilePart) -> Result<Option<State>> {
        let mut recipe = Recipe::clone(&self.gather.recipe);
        recipe.partition = None;
        let parts = std::slice::from_ref(part);
        let plan = recipe.over_rows(&self.gather.pinned, parts, Times::default(), &self.context)?;
        Ok(self.compute(plan, PARTITIONS_BYTES_MAX).await?.whole())
    }
}

impl Computed {
    fn whole(self) -> Option<State> {
        match self {
            Self::Whole(state) => Some(state),
            Self::TooLarge(..) => None,
        }
    }
}

fn unless_exhausted(state: Result<Option<State>>) -> Result<Option<State>> {
    match state {
        Err(error) if matches!(error.find_root(), DataFusionError::ResourcesExhausted(_)) => {
            Ok(None)
        }
        state => state,
    }
}
