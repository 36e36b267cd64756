//! Pins tables without a request to the catalog, if this process has them in a state that is new enough.

use std::time::{Duration, Instant};

use watershed_schema::TenantId;
use watershed_supervision::boxed;

use crate::storage::health;
use crate::table::{TENANT, archived_below};
use crate::{EventTable, Lake, LakeError, Pinned, Watermark};

/// The conditions under which a reader accepts a table that was loaded earlier.
#[derive(Clone, Debug, Default)]
pub struct Freshness {
    /// It has every commit that ended before this.
    pub since: Option<Instant>,
    /// Its watermark is at least this.
    pub watermark: Watermark,
}

impl Freshness {
    pub(super) fn since(since: Option<Instant>) -> Self {
        Self {
            since,
            ..Self::default()
        }
    }
}

impl EventTable {
    /// Also returns a time at which the catalog already had that snapshot.
    pub(crate) async fn pin_recent(
        &self,
        wanted: &Freshness,
        age_max: Duration,
    ) -> Result<(Pinned, Instant), LakeError> {
        let start = Instant::now();
        let load = || async {
            let pin = Box::pin(self.pin());
            // A catalog file is slow only on a busy node.
            match self.files.guard() {
                Some(_) => pin.await,
                None => health::CATALOG.watch(pin).await,
            }
        };
        let Some(slot) = self.files.loaded.slot(&self.ident) else {
            return Ok((load().await?, Instant::now()));
        };
        let shared = || {
            let loaded = slot.get()?;
            let pinned = Pinned::current(loaded.table, &self.files).ok()?;
            let tenant = pinned.table.metadata().properties().get(TENANT);
            let is_ours = tenant.map(String::as_str) == self.tenant().map(TenantId::as_str);
            let is_fresh = loaded.requested.elapsed() < age_max
                && Some(loaded.requested) > wanted.since
                && (wanted.watermark.iter())
                    .all(|(shard, seq)| archived_below(&pinned.watermark, *shard) >= *seq);
            (is_ours && (is_fresh || loaded.requested > start)).then_some((pinned, loaded.received))
        };
        if let Some(found) = shared() {
            return Ok(found);
        }
        let mut failure = slot.loading.lock().await;
        if let Some(found) = shared() {
            return Ok(found);
        }
        if let Some((_, reason)) = failure.as_ref().filter(|(at, _)| *at > start) {
            return Err(LakeError::Unavailable(reason.clone()));
        }
        let pinned = load().await.inspect_err(|error| {
            if error.is_outage() {
                health::CATALOG.refused();
                *failure = Some((Instant::now(), error.to_string()));
            }
        })?;
        Ok(shared().unwrap_or_else(|| (pinned, Instant::now())))
    }
}

impl Lake {
    /// Like [`Lake::pin_all`], but each table may lack other processes' commits of the last `age_max`.
    /// A tenant's table has all its rows below the shared table's watermark.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn pin_all_recent(&self, age_max: Duration) -> Result<Vec<Pinned>, LakeError> {
        let (shared, at) = self
            .shared
            .pin_recent(&Freshness::default(), age_max)
            .await?;
        let mut tables = vec![shared];
        for own in self.shared.own_tables(&tables[0].table)? {
            match own.pin_recent(&Freshness::since(Some(at)), age_max).await {
                Err(dropped) if dropped.is_no_table() => {}
                pinned => tables.push(pinned?.0),
            }
        }
        Ok(tables)
    }

    /// Makes the next readers load their tables, whose files or credentials may have expired.
    /// Returns `false` if they always do.
    #[expect(clippy::must_use_candidate, reason = "it is called for its effect")]
    pub fn forget_tables(&self) -> bool {
        self.shared.files.loaded.forget()
    }
}
