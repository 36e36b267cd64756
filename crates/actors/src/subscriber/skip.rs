//! Lets a stream that is behind skip to its next event. Streams with the same key share one reading of the log.

use std::sync::Arc;

use parking_lot::Mutex;
use watershed_hot::ScanRequest;
use watershed_schema::{Seq, TenantId};

use super::filter::Key;
use super::pages::Pages;
use crate::shard::ShardHandle;
use crate::shard::replica::ReadError;

/// The positions of a segment. Each starts at a multiple of this.
const POSITIONS: u64 = 4_096;

/// The values of one key in the events of one tenant.
#[derive(Debug)]
struct Segment {
    known: Mutex<Known>,
    /// Held while it is read further.
    reading: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct Known {
    /// The positions that it covers.
    from: Seq,
    to: Seq,
    /// In order.
    events: Vec<(u64, Seq)>,
}

impl Known {
    fn next(&self, key: &dyn Key, from: Seq) -> Option<Seq> {
        let first = |value: &u64| {
            let at = self.events.partition_point(|one| *one < (*value, from));
            let (found, seq) = self.events.get(at)?;
            (found == value).then_some(*seq)
        };
        let next = key.allowed().iter().filter_map(first).min();
        (from < self.to).then(|| {
            if from < self.from {
                from
            } else {
                next.unwrap_or(self.to)
            }
        })
    }
}

impl Pages {
    /// A position from `from` on, before which the key allows no event of the tenant.
    pub(super) async fn skip(
        &self,
        shard: &ShardHandle,
        tenant: &TenantId,
        key: &Arc<dyn Key>,
        from: Seq,
    ) -> Seq {
        let (start, results) = (Seq(from.0 - from.0 % POSITIONS), self.results());
        let name = results.name::<Segment>(shard.id(), start, (tenant, key.id()));
        let segment = results.get(name).unwrap_or_else(|| {
            let from = start.max(Seq::FIRST);
            let (to, events) = (from, Vec::new());
            let new = Arc::new(Segment {
                known: Mutex::new(Known { from, to, events }),
                reading: tokio::sync::Mutex::default(),
            });
            let bytes = usize::try_from(POSITIONS).unwrap_or(0) * size_of::<(u64, Seq)>();
            results.keep(name, Arc::clone(&new), bytes);
            new
        });
        if let Some(next) = segment.known.lock().next(&**key, from) {
            return next;
        }
        let end = Seq(start.0 + POSITIONS).min(shard.positions().tail());
        let own = (
            Arc::clone(&segment),
            shard.clone(),
            tenant.clone(),
            Arc::clone(key),
        );
        let read = async move { own.0.read(&own.1, own.2, &*own.3, end).await };
        // After an error, the stream reads by itself and reports it.
        drop(self.limited(shard.is_here(), read).await);
        let next = segment.known.lock().next(&**key, from);
        next.unwrap_or(from)
    }
}

impl Segment {
    async fn read(&self, shard: &ShardHandle, tenant: TenantId, key: &dyn Key, end: Seq) {
        let _reading = self.reading.lock().await;
        loop {
            let from = self.known.lock().to;
            if from >= end {
                return;
            }
            let request = ScanRequest {
                tenant: Some(tenant.clone()),
                to_seq_exclusive: end,
                ..ScanRequest::from(from)
            };
            let (mut events, mut is_whole) = (Vec::new(), true);
            let to = match shard.read(request).await {
                Ok(page) => {
                    for (first, batch) in &page.blocks {
                        let row =
                            |seq: Seq| usize::try_from(seq.0.saturating_sub(first.0)).unwrap_or(0);
                        let rows = row(from).min(batch.len())..row(end).min(batch.len());
                        let seqs = (first.0 + rows.start as u64..).map(Seq);
                        let values = key.values(shard.id(), *first, batch, rows);
                        is_whole &= values.is_some();
                        let all = values.iter().flat_map(|all| all.iter().copied()).zip(seqs);
                        events.extend(all.filter(|(value, _)| *value != 0));
                    }
                    page.next
                }
                Err(ReadError::Trimmed { first }) => {
                    is_whole = false;
                    first
                }
                Err(_) => return,
            };
            if to <= from {
                return;
            }
            let known = &mut *self.known.lock();
            known.to = to.min(end);
            if is_whole {
                known.events.append(&mut events);
                known.events.sort();
            } else {
                (known.from, known.events) = (known.to, Vec::new());
            }
        }
    }
}
