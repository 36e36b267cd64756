//! Divides a batch among the shards of a layout.

use std::collections::BTreeMap;
use std::sync::Arc;

use watershed_cluster::Layout;
use watershed_schema::{
    Column, EventBatch, EventType, GeneratedId, PointTime, Projection, ShardId, Walk,
};

/// The columns that decide an event's shard.
const KEYS: [Column; 11] = [
    Column::Id,
    Column::EventType,
    Column::DbTable,
    Column::DoId,
    Column::ActionVerb,
    Column::ResourceId,
    Column::TraceId,
    Column::SessionId,
    Column::ActorId,
    Column::AnonymousId,
    Column::MetricSeries,
];

/// The shard of each event. Its key is its trace, else session, actor, series or id. In a listed
/// layout the table of a database change comes first, and so does the object of an event, so that
/// they keep their order. Keys never change: a retry must find the shard of its first attempt.
fn owners(layout: &Layout, batch: &EventBatch) -> Vec<ShardId> {
    if let Some(shard) = layout.single() {
        return vec![shard; batch.len()];
    }
    let (columns, mut walk) = (Projection::new(&KEYS), Walk::default());
    let mut owners = Vec::with_capacity(batch.len());
    for row in batch.rows() {
        let mut values = [None; KEYS.len()];
        row.visit_next(&columns, &mut walk, |slot, value| {
            values[slot] = value.as_str();
        })
        .expect("invariant: a batch was checked when it was built");
        let [
            id,
            kind,
            table,
            object,
            verb,
            resource,
            trace,
            session,
            actor,
            anonymous,
            series,
        ] = values;
        let id = id.unwrap_or("");
        let ordered = table
            .filter(|_| kind == Some(EventType::Cdc.as_str()))
            .or(object)
            .or(verb.and(resource))
            .filter(|_| matches!(layout, Layout::Listed(_)));
        let key = ordered.or(trace).or(session).or(actor).or(anonymous);
        let key = key.or_else(|| series.filter(|_| PointTime::of_id(id).is_some()));
        let uuid = key.is_none().then(|| GeneratedId::equivalent(id)).flatten();
        let key = key.or(uuid.as_ref().map(GeneratedId::as_str)).unwrap_or(id);
        owners.push(layout.shard(batch.tenant(), key.as_bytes()));
    }
    owners
}

/// The sorted indexes of each shard's events.
pub(super) fn rows_by_shard(layout: &Layout, batch: &EventBatch) -> BTreeMap<ShardId, Vec<usize>> {
    let mut parts = BTreeMap::<ShardId, Vec<usize>>::new();
    for (index, shard) in owners(layout, batch).into_iter().enumerate() {
        parts.entry(shard).or_default().push(index);
    }
    parts
}

/// The part of each shard.
pub(super) fn split(layout: &Layout, batch: Arc<EventBatch>) -> Vec<(ShardId, Arc<EventBatch>)> {
    if let Some(shard) = layout.single() {
        return vec![(shard, batch)];
    }
    let parts = rows_by_shard(layout, &batch);
    let part = |(shard, rows): (ShardId, Vec<usize>)| match rows.len() == batch.len() {
        true => Some((shard, Arc::clone(&batch))),
        false => Some((shard, Arc::new(batch.select(&rows)?))),
    };
    parts.into_iter().filter_map(part).collect()
}

#[cfg(test)]
mod tests {
    use watershed_cluster::Ring;
    use watershed_schema::{BatchBuilder, TenantId};

    use super::*;

    #[test]
    fn numbered_id_goes_to_the_shard_of_its_uuid() {
        let all = Layout::All(Ring::new(16).into());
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
            owners(&all, &batch.finish().unwrap())
        };
        let numbered = shards(GeneratedId::numbered);
        assert_eq!(numbered, shards(GeneratedId::hashed));
        assert!(numbered.iter().any(|shard| *shard != numbered[0]));
    }

    #[test]
    fn points_of_a_series_go_to_one_shard() {
        let all = Layout::All(Ring::new(16).into());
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
        let parts = split(&all, batch.finish().unwrap().into());
        assert!(parts.len() > 1 && parts.iter().all(|(_, part)| part.len() % 8 == 0));
    }

    #[test]
    fn table_and_object_stay_on_one_shard_whatever_their_traces() {
        let layout = Layout::Listed((0..8).map(ShardId).collect());
        let shards = |kind: &str, columns: &[Column]| {
            let mut batch = BatchBuilder::new(TenantId::default(), 0);
            for number in 0..50 {
                batch.row(None, |row| {
                    row.str(Column::Id, &format!("e{number}"));
                    row.str(Column::EventType, kind);
                    row.str(Column::EventName, "n");
                    row.int(Column::Timestamp, 0);
                    row.str(Column::TraceId, &format!("t{number}"));
                    columns.iter().for_each(|column| row.str(*column, "same"));
                });
            }
            split(&layout, batch.finish().unwrap().into()).len()
        };
        assert_eq!(shards("cdc", &[Column::DbTable]), 1);
        assert_eq!(shards("track", &[Column::DoId]), 1);
        assert_eq!(
            shards("track", &[Column::ActionVerb, Column::ResourceId]),
            1
        );
        assert_eq!(
            shards("trace", &[Column::DbTable, Column::ResourceId]),
            8,
            "spans that query a table"
        );
    }
}
