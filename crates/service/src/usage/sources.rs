//! Reads usage from the ledgers, the lake's new files, the logs and the meters.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use watershed_actors::{Node, ReadError, ShardHandle, now_us};
use watershed_hot::ScanRequest;
use watershed_lake::{FilesByDay, Lake, LakeError, Pinned, Watermark};
use watershed_query::{HotTierError, QueryError};
use watershed_schema::{Column, Projection, Seq, TenantId, Value};
use watershed_usage::{Counts, Day, Key, Ledger, Tally};

use super::ledgers::{self, Ledgers};

const CONCURRENT_DAYS: usize = 16;
/// For more days than this, the folder of the ledgers is listed first, because most may have none.
const UNLISTED_DAYS_MAX: usize = 62;
const LEDGERS: &str = "_usage";
const PIN_ATTEMPTS: usize = 20;
const PIN_PAUSE: Duration = Duration::from_millis(100);

/// The parts of a node that know about usage. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Sources {
    pub(crate) node: Node,
    lake: Option<Arc<Lake>>,
    ledgers: Arc<Ledgers>,
}

impl fmt::Debug for Sources {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("usage")
    }
}

pub(crate) struct Reading {
    pub(crate) tally: Tally,
    /// The number of nodes that did not answer.
    pub(crate) silent: usize,
}

impl Sources {
    /// The ledgers are written at this interval.
    pub(crate) fn new(node: Node, lake: Option<Arc<Lake>>, interval: Duration) -> Self {
        let ledgers = Arc::new(Ledgers::new(interval));
        Self {
            node,
            lake,
            ledgers,
        }
    }

    /// Gives this node's meter a copy of what [`Self::read`] sums for today, as far as it can be read.
    pub(crate) async fn copy_received(&self, tenants: &[String]) {
        let today = Day::of(now_us());
        let (days, meter) = (today..=today, self.node.meter());
        let of_nodes = async { meter.copy(&self.node.read_meters(&days, tenants, true).await.0) };
        let read = async {
            let (tables, _) = self.pin(Some(&TenantId::default())).await?;
            match ledgers::table_of(&tables) {
                Some(shared) => shared.read_ledger(today).await,
                None => Ok(Ledger::default()),
            }
        };
        let of_lake = async {
            let ledger = tokio::select! {
                ledger = self.ledgers.get(today, read.boxed()) => ledger,
                error = ledgers::stalled() => Err(error),
            };
            match ledger {
                Ok(ledger) => meter.copy(&ledger.received.part(&days, tenants)),
                // A lake that fails has warnings of its own.
                Err(error) => tracing::debug!(%error, "cannot read today's usage for quotas"),
            }
        };
        tokio::join!(of_nodes, of_lake);
    }

    /// The usage of a tenant, or of all. For [`Day::ALL`], only its stored events are complete.
    pub(crate) async fn read(
        &self,
        days: &RangeInclusive<Day>,
        tenant: Option<&TenantId>,
    ) -> Result<Reading, QueryError> {
        tokio::select! {
            reading = self.sum(days, tenant).boxed() => reading,
            error = ledgers::stalled() => Err(error.into()),
        }
    }

    async fn sum(
        &self,
        days: &RangeInclusive<Day>,
        tenant: Option<&TenantId>,
    ) -> Result<Reading, QueryError> {
        let names = Vec::from_iter(tenant.map(|tenant| tenant.as_str().to_owned()));
        let (meters, silent) = self.node.read_meters(days, &names, true).await;
        let (tables, watermark) = self.pin(tenant).await?;
        let mut tally = Tally::default();
        for shard in self.shards_of(tenant) {
            let from_seq = watermark.get(&shard.id()).copied().unwrap_or(Seq::FIRST);
            let counted = count_log(shard, from_seq, tenant, &mut tally).await;
            counted.map_err(|error| HotTierError::Unavailable(error.to_string()))?;
        }
        let files = FilesByDay::list(&tables, days).await?;
        tally.add_all(&files.unrecorded().await?);
        let mut tally = tally.part(days, &names);
        let mut wanted = BTreeSet::from_iter(files.days());
        if *days != Day::ALL {
            // Retention may have deleted all files of a day.
            wanted.extend(Day::each(
                &(*days.start()..=Day::of(now_us()).min(*days.end())),
            ));
        }
        let shared = ledgers::table_of(&tables);
        let listed = match shared.filter(|_| wanted.len() > UNLISTED_DAYS_MAX) {
            Some(shared) => Some(shared.side_files(LEDGERS).await?),
            None => None,
        };
        let of_day = |day: Day| {
            let (files, meters, names) = (&files, &meters, &names);
            let is_listed = |all: &BTreeSet<String>| all.contains(&format!("{day}.json"));
            let shared = shared.filter(|_| listed.as_ref().is_none_or(is_listed));
            let read = async move {
                let mut ledger = match shared {
                    Some(shared) => {
                        (self.ledgers.get(day, shared.read_ledger(day)).await?).of(names)
                    }
                    None => Ledger::default(),
                };
                files
                    .update(day, &mut ledger, tenant.map(TenantId::as_str))
                    .await?;
                ledger.received.raise_to(&meters.part(&(day..=day), &[]));
                Ok::<_, LakeError>(ledger.sum().part(&(day..=day), names))
            };
            read.boxed()
        };
        let mut each =
            stream::iter(Vec::from_iter(wanted.into_iter().map(of_day))).buffered(CONCURRENT_DAYS);
        while let Some(of_day) = each.try_next().await? {
            tally.add_all(&of_day);
        }
        Ok(Reading { tally, silent })
    }

    /// The tables, the shared one first, and the positions below which they have all events.
    pub(super) async fn pin(
        &self,
        tenant: Option<&TenantId>,
    ) -> Result<(Vec<Pinned>, Watermark), LakeError> {
        let Some(lake) = &self.lake else {
            return Ok(Default::default());
        };
        if let Some(tenant) = tenant {
            let view = lake.view(tenant).await?;
            return Ok((view.tables, view.watermark));
        }
        // A commit goes to the tables of single tenants first.
        for _ in 0..PIN_ATTEMPTS {
            let tables = lake.pin_all().await?;
            let shared = tables[0].watermark.clone();
            let mut all = tables.iter().flat_map(|table| &table.watermark);
            if all.all(|(shard, seq)| *seq <= shared.get(shard).copied().unwrap_or(Seq::FIRST)) {
                return Ok((tables, shared));
            }
            tokio::time::sleep(PIN_PAUSE).await;
        }
        Err(LakeError::Unavailable(
            "a commit to several tables is unfinished; retry".to_owned(),
        ))
    }

    fn shards_of(&self, tenant: Option<&TenantId>) -> Vec<&ShardHandle> {
        let own = tenant.map(|tenant| self.node.routing().query_shards(tenant, None));
        let is_wanted =
            |shard: &&ShardHandle| own.as_ref().is_none_or(|own| own.contains(&shard.id()));
        self.node.shards().iter().filter(is_wanted).collect()
    }
}

/// Counts a shard's committed events from a position on. They have no files yet.
async fn count_log(
    shard: &ShardHandle,
    mut from_seq: Seq,
    tenant: Option<&TenantId>,
    tally: &mut Tally,
) -> Result<(), ReadError> {
    let end = shard.read_index().await?.tail();
    let columns = Projection::new(&[Column::EventType, Column::ServiceName, Column::Timestamp]);
    while from_seq < end {
        let request = ScanRequest {
            to_seq_exclusive: end,
            tenant: tenant.cloned(),
            ..ScanRequest::from(from_seq)
        };
        let page = match shard.read(request).await {
            // Without a lake, the oldest events expire.
            Err(ReadError::Trimmed { first }) if first > from_seq => {
                from_seq = first;
                continue;
            }
            page => page?,
        };
        let mut groups = BTreeMap::<_, u64>::new();
        for (first, batch) in &page.blocks {
            for (row, _) in batch
                .rows()
                .zip(first.0..)
                .filter(|(_, seq)| (from_seq.0..end.0).contains(seq))
            {
                let mut values = [None; 3];
                // The batch was checked when it was made.
                row.visit(&columns, |place, value| values[place] = Some(value))
                    .ok();
                let [event_type, service] =
                    [0, 1].map(|at| values[at].and_then(Value::as_str).unwrap_or_default());
                let day = Day::of(values[2].and_then(Value::as_int).unwrap_or(0));
                *groups
                    .entry(Key {
                        day,
                        tenant: batch.tenant().as_str(),
                        event_type,
                        service,
                    })
                    .or_default() += 1;
            }
        }
        for (key, events) in groups {
            tally.add(key, Counts::stored(events, 0));
        }
        from_seq = page.next;
    }
    Ok(())
}
