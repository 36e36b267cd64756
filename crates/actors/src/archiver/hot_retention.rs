//! Retention without a lake: deletes the oldest events of the hot tier by age and by size.
//!
//! Every node chooses among its own replicas, oldest batch first, and proposes the new start of each
//! shard. Nodes that choose the same events do no harm: the log accepts only the first proposal.
//! Each replica then purges its own file.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use prost::Message as _;
use ractor::ActorProcessingErr;
use watershed_cluster::EXPIRY_REVISION;
use watershed_hot::{ScanRequest, Store};
use watershed_schema::{Column, EventBatch, Seq, Value};

use crate::Storage;
use crate::common::storage::{HotLimits, Topic};
use crate::common::tick::Tick;
use crate::control::ControlHandle;
use crate::control::shards::Shards;
use crate::shard::ShardHandle;
use crate::shard::replica::{ReadError, Replica};

/// A round deletes at least this fraction of a limit, because each costs a snapshot per shard.
const STEPS: u32 = 20;
const AGE_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// The bytes that a round reads; the next one continues.
const ROUND_BYTES_MAX: u64 = 256 << 20;

pub(crate) struct Retention {
    control: ControlHandle,
    shards: Shards,
    storage: Storage,
    next_by_age: Instant,
}

impl Retention {
    pub(crate) fn new(control: ControlHandle, shards: Shards, storage: Storage) -> Self {
        Self {
            control,
            shards,
            storage,
            next_by_age: Instant::now(),
        }
    }

    /// Returns the reason if events are due and cannot be deleted.
    async fn expire(&mut self) -> Result<(), String> {
        let HotLimits { age, bytes } = self.storage.settings().hot_limits;
        // The size limit needs no clock.
        let now_us = age.and_then(|_| self.control.clock().trusted_us().ok());
        let age = age.filter(|_| now_us.is_some());
        let used = self.control.route().local.backlog().used();
        let excess = bytes
            .filter(|max| used > *max)
            .map_or(0, |max| used - max + max / u64::from(STEPS));
        if excess == 0 && (age.is_none() || Instant::now() < self.next_by_age) {
            return Ok(());
        }
        let view = self.control.view();
        if view.minimum.revision < EXPIRY_REVISION {
            let is_upgraded = view.revision() >= EXPIRY_REVISION;
            return is_upgraded
                .then_some(())
                .ok_or_else(|| "upgrade all nodes".to_owned());
        }
        let arrived_before_us = age.zip(now_us).map_or(i64::MIN, |(age, now_us)| {
            now_us.saturating_sub(i64::try_from(age.as_micros()).unwrap_or(i64::MAX))
        });
        let replicas = self.shards.all().iter().filter_map(ShardHandle::replica);
        let replicas: Vec<_> = replicas.collect();
        let logs: Vec<_> = replicas.iter().filter_map(Log::of).collect();
        let has_lake = logs.len() < replicas.len();
        let choosing = tokio::task::spawn_blocking(move || choose(logs, arrived_before_us, excess));
        let (chosen, is_all) = match choosing.await.map_err(|error| error.to_string())? {
            // A snapshot has replaced the log.
            Err(ReadError::Trimmed { .. }) => return Ok(()),
            chosen => chosen.map_err(|error| error.to_string())?,
        };
        if let Some(age) = age.filter(|_| is_all) {
            self.next_by_age = Instant::now() + (age / STEPS).min(AGE_INTERVAL_MAX);
        }
        for (shard, (from, to)) in chosen {
            if let Err(error) = self.shards.all()[shard].expire(from, to).await {
                tracing::debug!(shard, %error, "expiry will be retried");
            }
        }
        if has_lake {
            return Err("the cluster has a lake: give this node its settings".to_owned());
        }
        Ok(())
    }
}

impl Tick for Retention {
    const NAME: &str = "retention";
    const EVERY: Duration = Duration::from_secs(1);

    async fn tick(&mut self) -> Result<(), ActorProcessingErr> {
        let warning = self.expire().await.err();
        let warning = warning.map(|reason| format!("old events are not deleted: {reason}"));
        self.storage.warn(Topic::Retention, warning);
        for replica in self.shards.all().iter().filter_map(ShardHandle::replica) {
            if let Some(last) = replica.last_expired() {
                replica.trim(last).await;
            }
        }
        Ok(())
    }
}

/// By shard: its first event, and the first one that stays.
type Chosen = BTreeMap<usize, (Seq, Seq)>;

/// Takes the oldest batch until it is young enough and `excess` bytes are taken. Also returns
/// whether that is all that is due.
fn choose(
    mut logs: Vec<Log>,
    arrived_before_us: i64,
    excess: u64,
) -> Result<(Chosen, bool), ReadError> {
    let (mut chosen, mut oldest, mut bytes) = (Chosen::new(), BTreeSet::new(), 0);
    for (index, log) in logs.iter_mut().enumerate() {
        oldest.extend(log.next()?.map(|batch| (batch, index)));
    }
    while let Some((batch, index)) = oldest.pop_first()
        && (batch.arrived_us < arrived_before_us || bytes < excess)
        && bytes < ROUND_BYTES_MAX
    {
        let log = &mut logs[index];
        bytes += batch.bytes;
        chosen.insert(log.shard, (log.first, batch.end));
        oldest.extend(log.next()?.map(|batch| (batch, index)));
    }
    Ok((chosen, bytes < ROUND_BYTES_MAX))
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Batch {
    arrived_us: i64,
    end: Seq,
    bytes: u64,
}

/// Reads the committed batches of a replica in order.
struct Log {
    shard: usize,
    store: Store,
    first: Seq,
    request: ScanRequest,
    read: VecDeque<Batch>,
}

impl Log {
    /// `None` if a node with a lake has begun to archive the shard.
    fn of(replica: &Replica) -> Option<Self> {
        let positions = replica.positions();
        (positions.staged() <= positions.expired()).then(|| Self {
            shard: usize::from(replica.id().0),
            store: replica.store.clone(),
            first: positions.expired(),
            request: ScanRequest {
                to_seq_exclusive: positions.tail(),
                bytes_max: 1,
                ..ScanRequest::from(positions.expired())
            },
            read: VecDeque::new(),
        })
    }

    fn next(&mut self) -> Result<Option<Batch>, ReadError> {
        if self.read.is_empty() {
            let page = self.store.scan(&self.request)?;
            self.request.from_seq = page.next_seq;
            for block in page.blocks {
                let batch = EventBatch::open(&block.batch)
                    .expect("invariant: the store checks every entry's checksum");
                let arrival = batch.rows().last().and_then(|row| {
                    row.get(Column::IngestedAt)
                        .ok()
                        .flatten()
                        .and_then(Value::as_int)
                });
                self.read.push_back(Batch {
                    arrived_us: arrival.unwrap_or(batch.header().max_timestamp_us),
                    end: block.first_seq.advanced_by(batch.header().rows),
                    bytes: block.batch.encoded_len() as u64,
                });
            }
        }
        Ok(self.read.pop_front())
    }
}
