//! All shards of the cluster, and the routing of events to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::watch;
use watershed_cluster::{ControlView, Ring};
use watershed_schema::{
    Column, EventBatch, GeneratedId, GroupId, PointTime, Row, ShardId, TenantId, Value,
};

use crate::Permit;
use crate::control::ControlHandle;
use crate::opening::Opening;
use crate::replica::{AppendError, Appended};
use crate::route::Route;
use crate::shard::ShardHandle;

const READY_AGAIN: Duration = Duration::from_millis(100);

/// The shards of the cluster and the way to them.
pub(crate) struct Shards {
    view: watch::Receiver<Arc<ControlView>>,
    ring: Mutex<Arc<Ring>>,
    pub(crate) handles: Vec<ShardHandle>,
}

impl Shards {
    pub(crate) fn new(opening: &Opening, control: &ControlHandle) -> Self {
        let view = control.view();
        let handle = |shard: u16| {
            let (local, peers) = (opening.local.clone(), Arc::clone(&opening.peers));
            ShardHandle::new(
                ShardId(shard),
                Route::new(
                    GroupId::of_shard(ShardId(shard)),
                    local,
                    peers,
                    control.watch(),
                ),
            )
        };
        let shards = u16::try_from(view.shards.len()).unwrap_or(u16::MAX);
        Self {
            view: control.watch(),
            ring: Mutex::new(Arc::new(Ring::new(shards))),
            handles: (0..shards).map(handle).collect(),
        }
    }

    /// With every tenant that is spread by now; none ever comes back together.
    pub(crate) fn ring(&self) -> Arc<Ring> {
        let view = self.view.borrow().clone();
        let mut ring = self.ring.lock();
        for tenant in &view.spread {
            if !ring.is_high_volume(tenant) {
                Arc::make_mut(&mut ring).graduate(tenant.clone());
            }
        }
        Arc::clone(&ring)
    }

    /// Waits until every shard has a leader and what is committed is applied here: a resume token must not be ahead.
    pub(crate) async fn ready(&self) {
        for shard in &self.handles {
            while let Err(error) = shard.read_index().await {
                tracing::debug!(shard = %shard.id(), %error, "waiting for the shard");
                tokio::time::sleep(READY_AGAIN).await;
            }
        }
    }

    pub(crate) async fn append(
        &self,
        batch: EventBatch,
        permit: Arc<Permit>,
    ) -> Result<Appended, AppendError> {
        let append = |(shard, part): (ShardId, EventBatch)| {
            self.handles[usize::from(shard.0)].append(part, Arc::clone(&permit))
        };
        let done = combine(join_all(split(&self.ring(), batch).into_iter().map(append)).await)?;
        let sum = |field: fn(&Appended) -> u64| done.iter().map(field).sum();
        Ok(Appended {
            events: sum(|one| one.events),
            duplicates: sum(|one| one.duplicates),
        })
    }
}

/// A refusal promises that nothing was written, so it holds only if every shard refused its part.
fn combine(parts: Vec<Result<Appended, AppendError>>) -> Result<Vec<Appended>, AppendError> {
    let may_be_written = parts.iter().any(|part| {
        matches!(
            part,
            Ok(_)
                | Err(AppendError::Unknown { .. }
                    | AppendError::NotLeader { .. }
                    | AppendError::Stopped { .. })
        )
    });
    let combined: Result<_, _> = parts.into_iter().collect();
    combined.map_err(|error| match error {
        AppendError::DiskFull { shard, .. }
        | AppendError::Busy { shard, .. }
        | AppendError::ArchiveBehind { shard, .. }
            if may_be_written =>
        {
            let reason = format!(
                "{error}; other shards may have stored their part, so send the same request again"
            );
            AppendError::Unknown { shard, reason }
        }
        other => other,
    })
}

/// Routes an event by its trace, else session, else actor, else its series, else its id.
fn shard_of(ring: &Ring, tenant: &TenantId, row: &Row<'_>) -> ShardId {
    let text = |column| row.get(column).ok().flatten().and_then(Value::as_str);
    let groups = [
        Column::TraceId,
        Column::SessionId,
        Column::ActorId,
        Column::AnonymousId,
    ];
    if let Some(key) = groups.into_iter().find_map(text) {
        return ring.shard(tenant, key.as_bytes());
    }
    let id = text(Column::Id).unwrap_or("");
    if let Some(series) = text(Column::MetricSeries).filter(|_| PointTime::of_id(id).is_some()) {
        return ring.shard(tenant, series.as_bytes());
    }
    let uuid = GeneratedId::equivalent(id);
    ring.shard(
        tenant,
        uuid.as_ref().map_or(id, GeneratedId::as_str).as_bytes(),
    )
}

fn split(ring: &Ring, batch: EventBatch) -> Vec<(ShardId, EventBatch)> {
    let tenant: TenantId = batch.tenant().clone();
    if !ring.is_high_volume(&tenant) {
        return vec![(ring.shard(&tenant, b""), batch)];
    }
    let mut parts = BTreeMap::<ShardId, Vec<usize>>::new();
    for (index, row) in batch.rows().enumerate() {
        parts
            .entry(shard_of(ring, &tenant, &row))
            .or_default()
            .push(index);
    }
    parts
        .into_iter()
        .filter_map(|(shard, rows)| Some((shard, batch.select(&rows)?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use watershed_schema::BatchBuilder;

    use super::*;

    #[test]
    fn numbered_id_goes_to_the_shard_of_its_uuid() {
        let mut ring = Ring::new(16);
        ring.graduate(TenantId::default());
        let shards = |id: fn(&[u8; 16], u64) -> GeneratedId| {
            let mut batch = BatchBuilder::new(TenantId::default(), 0);
            for ordinal in 0..50 {
                batch.row(None, |row| {
                    row.str(Column::Id, id(&[7; 16], ordinal).as_str());
                    row.str(Column::EventType, "log");
                    row.str(Column::EventName, "n");
                    row.int(Column::Timestamp, 0);
                });
            }
            let batch = batch.finish().unwrap();
            Vec::from_iter(
                batch
                    .rows()
                    .map(|row| shard_of(&ring, batch.tenant(), &row)),
            )
        };
        let numbered = shards(GeneratedId::numbered);
        assert_eq!(numbered, shards(GeneratedId::hashed));
        assert!(numbered.iter().any(|shard| *shard != numbered[0]));
    }

    #[test]
    fn points_of_a_series_go_to_one_shard() {
        let mut ring = Ring::new(16);
        ring.graduate(TenantId::default());
        let mut batch = BatchBuilder::new(TenantId::default(), 0);
        for (series, seconds) in (0..8).flat_map(|series| (0..8).map(move |at| (series, at))) {
            let id = GeneratedId::point(series, PointTime { seconds, nanos: 0 }, 0);
            batch.row(None, |row| {
                row.str(Column::Id, id.as_str());
                row.str(Column::EventType, "metric");
                row.str(Column::EventName, "up");
                row.int(Column::Timestamp, seconds);
                row.str(Column::MetricSeries, &format!("up {series}"));
            });
        }
        let parts = split(&ring, batch.finish().unwrap());
        assert!(parts.len() > 1 && parts.iter().all(|(_, part)| part.len() % 8 == 0));
    }

    #[test]
    fn append_that_one_shard_stored_is_not_reported_as_refused() {
        let full = AppendError::DiskFull {
            shard: ShardId(1),
            retry_after: Default::default(),
        };
        assert_eq!(
            combine(vec![Err(full.clone()), Err(full.clone())]).unwrap_err(),
            full
        );
        let partial = combine(vec![Err(full), Ok(Appended::default())]);
        assert!(matches!(partial, Err(AppendError::Unknown { .. })));
    }
}
