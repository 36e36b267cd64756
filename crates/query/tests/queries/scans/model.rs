//! Random events with values that are hard for statistics.

use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch};
use fastrand::Rng;
use futures::TryStreamExt as _;
use watershed_lake::{Lake, Rows, StagedRange};
use watershed_query::Engine;
use watershed_schema::{BatchBuilder, Column, Epoch, EventBatch, Seq, ShardId, TenantId};

use super::hot::Hot;

#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) id: String,
    pub(crate) tenant: String,
    pub(crate) at_us: i64,
    pub(crate) trace: Option<String>,
    pub(crate) actor: Option<String>,
    pub(crate) value: Option<f64>,
    pub(crate) number: Option<i64>,
}

/// The long names differ only after the 64 bytes that Parquet keeps.
pub(crate) fn tenants() -> [String; 4] {
    [
        "a".repeat(70),
        "acme".to_owned(),
        "z".repeat(71) + "1",
        "z".repeat(71) + "2",
    ]
}

pub(crate) fn texts() -> [String; 8] {
    [
        "!".repeat(80),
        "m".to_owned(),
        "n".to_owned(),
        "z".repeat(64),
        "z".repeat(65),
        "z".repeat(63) + "äö",
        "\u{7f}".repeat(70),
        "\u{1F30A}".repeat(20),
    ]
}

pub(crate) fn pick<T: Clone>(rng: &mut Rng, values: &[T]) -> T {
    values[rng.usize(..values.len())].clone()
}

fn nullable<T: Clone>(rng: &mut Rng, values: &[T]) -> Option<T> {
    (rng.u8(..4) > 0).then(|| pick(rng, values))
}

impl Event {
    pub(crate) fn random(rng: &mut Rng, tenant: &str, at_us: i64) -> Self {
        Self {
            id: format!("{:016x}", rng.u64(..)),
            tenant: tenant.to_owned(),
            at_us,
            trace: nullable(rng, &texts()),
            actor: nullable(rng, &texts()),
            value: nullable(
                rng,
                &[f64::NAN, -0.0, 0.0, 1.5, 1.5, 9.0, f64::NEG_INFINITY],
            ),
            number: nullable(rng, &[i64::MIN, -1, 0, 7, i64::MAX]),
        }
    }
}

/// The events as batches of one tenant each, numbered from `first`.
pub(crate) fn blocks(events: &[Event], mut first: Seq) -> Vec<(Seq, Arc<EventBatch>)> {
    let mut blocks = Vec::new();
    for run in events.chunk_by(|a, b| a.tenant == b.tenant) {
        let mut batch = BatchBuilder::new(TenantId::new(&run[0].tenant).expect("valid"), 0);
        for event in run {
            batch.row(None, |row| {
                row.str(Column::Id, &event.id);
                row.str(Column::Ns, &event.tenant);
                row.str(Column::EventType, "log");
                row.str(Column::EventName, "x");
                row.int(Column::Timestamp, event.at_us);
                event
                    .trace
                    .iter()
                    .for_each(|id| row.str(Column::TraceId, id));
                event
                    .actor
                    .iter()
                    .for_each(|id| row.str(Column::ActorId, id));
                event
                    .value
                    .iter()
                    .for_each(|value| row.float(Column::MetricValue, *value));
                if let Some(number) = event.number {
                    row.int(Column::DbVersion, number);
                    row.bool(Column::BotVerified, number > 0);
                }
            });
        }
        blocks.push((first, Arc::new(batch.finish().expect("rows"))));
        first = Seq(first.0 + run.len() as u64);
    }
    blocks
}

impl Hot {
    pub(crate) fn push_events(&self, shard: ShardId, events: &[Event]) {
        for (_, batch) in blocks(events, Seq::FIRST) {
            self.push(shard, batch);
        }
    }
}

/// Writes the events as the next range of a shard.
pub(crate) async fn stage(lake: &Lake, shard: ShardId, events: &[Event]) -> StagedRange {
    let watermark = lake.watermark().await.expect("reads");
    let from_seq = watermark.get(&shard).copied().unwrap_or(Seq::FIRST);
    let (to_seq, blocks) = (
        Seq(from_seq.0 + events.len() as u64),
        blocks(events, from_seq),
    );
    let rows = Rows {
        shard,
        from_seq,
        to_seq,
        blocks,
    };
    let files = lake.write(&rows, Epoch(1)).await.expect("writes");
    StagedRange {
        shard,
        from_seq,
        to_seq,
        files,
    }
}

pub(crate) fn first_column(batch: &RecordBatch) -> Vec<String> {
    let values = batch.column(0).as_string::<i32>().iter();
    values
        .map(|value| value.unwrap_or_default().to_owned())
        .collect()
}

/// The first column of a query's result; null is the empty string.
pub(crate) async fn query(engine: &Engine, tenant: &str, sql: &str) -> Vec<String> {
    let tenant = TenantId::new(tenant).expect("valid");
    let rows = engine.sql(&tenant, sql, None).await.expect(sql);
    let batches: Vec<_> = rows.batches.try_collect().await.expect(sql);
    batches.iter().flat_map(first_column).collect()
}

pub(crate) fn timestamp(at_us: i64) -> String {
    format!("arrow_cast({at_us}, 'Timestamp(Microsecond, Some(\"+00:00\"))')")
}
