//! Events of several shards, partly in the lake.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use futures::TryStreamExt as _;
use serde_json::Value;
use watershed_catalog::SqliteCatalog;
use watershed_lake::{Lake, storage};
use watershed_query::{Engine, HotTier, Limits, QueryError};
use watershed_schema::{BatchBuilder, Column, EventBatch, Seq, ShardId};
pub(crate) use watershed_test_support::tenant;

pub(crate) use super::sets::event::{DAY_US, DAY0_US, Event, HOUR_US, MINUTE_US, SHARDS};
use crate::support::{forced, hot::Hot};

pub(crate) const LIMITS: Limits = Limits {
    deadline: Duration::from_secs(60),
    memory_bytes: 64 << 20,
    rows_max: 1_000_000,
};

pub(crate) fn event(at_us: i64, name: &str, actor: &str) -> Event {
    Event {
        at_us,
        name: name.to_owned(),
        actor: Some(actor.to_owned()),
        ..Event::default()
    }
}

/// A request as the HTTP API takes it.
pub(crate) fn request<T: serde::de::DeserializeOwned>(json: Value) -> T {
    serde_json::from_value(json).expect("a request")
}

fn batch(owner: &str, events: &[Event]) -> Arc<EventBatch> {
    let mut builder = BatchBuilder::new(tenant(owner), 1024);
    for (n, event) in events.iter().enumerate() {
        builder.row(None, |row| {
            row.str(Column::Id, &format!("{owner}-{n}"));
            row.str(Column::Ns, owner);
            event.write(row);
        });
    }
    Arc::new(builder.finish().expect("rows"))
}

pub(crate) struct World {
    pub(crate) hot: Arc<Hot>,
    lake: Lake,
    pub(crate) engine: Engine,
    _dir: tempfile::TempDir,
}

pub(crate) async fn world(limits: Limits) -> World {
    let dir = tempfile::tempdir().expect("a folder");
    let warehouse = format!("file://{}/warehouse", dir.path().display());
    let path = dir.path().join("catalog.db");
    let catalog = SqliteCatalog::open(&path, "watershed", &warehouse, storage::local())
        .await
        .expect("opens");
    let lake = Lake::open(Arc::new(catalog)).await.expect("opens");
    let hot = Arc::new(Hot::with_shards(SHARDS));
    let engine = Engine::new(
        Arc::clone(&hot) as Arc<dyn HotTier>,
        Some(Arc::new(lake.clone())),
        limits,
    );
    let engine = forced(engine);
    World {
        hot,
        lake,
        engine,
        _dir: dir,
    }
}

impl World {
    /// Another engine over the same events.
    pub(crate) fn engine_with(&self, limits: Limits) -> Engine {
        let lake = Some(Arc::new(self.lake.clone()));
        Engine::new(Arc::clone(&self.hot) as _, lake, limits)
    }

    /// In the order given, per shard.
    pub(crate) fn push(&self, owner: &str, events: &[Event]) {
        for shard in 0..SHARDS {
            let mine: Vec<Event> = events
                .iter()
                .filter(|event| event.shard == shard)
                .cloned()
                .collect();
            for some in mine.chunks(50) {
                self.hot.push(ShardId(shard), batch(owner, some));
            }
        }
    }

    /// Events as objects of their columns, with `timestamp` in seconds from [`DAY0_US`]. The type is `track` by default.
    pub(crate) fn push_columns(&self, owner: &str, events: &[Value]) {
        for (n, event) in events.iter().enumerate() {
            let mut builder = BatchBuilder::new(tenant(owner), 1024);
            builder.row(None, |row| {
                row.str(Column::Id, &format!("{owner}-{n}"));
                row.str(Column::Ns, owner);
                row.str(
                    Column::EventType,
                    event["event_type"].as_str().unwrap_or("track"),
                );
                for (name, value) in event.as_object().expect("an object") {
                    let column = Column::from_name(name).expect("a column");
                    match (column, value, value.as_i64()) {
                        (Column::EventType, ..) => {}
                        (Column::Timestamp, _, Some(seconds)) => {
                            row.int(column, DAY0_US + seconds * 1_000_000);
                        }
                        (.., Some(integer)) => row.int(column, integer),
                        (_, Value::String(text), _) => row.str(column, text),
                        (_, Value::Number(number), _) => {
                            row.float(column, number.as_f64().expect("a double"));
                        }
                        _ => row.json(column, &value.to_string()),
                    }
                }
            });
            let shard = ShardId(u16::try_from(n).expect("few events") % SHARDS);
            self.hot
                .push(shard, Arc::new(builder.finish().expect("a row")));
        }
    }

    /// Commits this part of every shard to the lake.
    pub(crate) async fn archive(&self, part: f64) {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a few thousand events"
        )]
        let end = |shard| Seq(1 + ((self.hot.tail(shard).0 - 1) as f64 * part) as u64);
        let ends = Vec::from_iter((0..SHARDS).map(ShardId).map(|shard| (shard, end(shard))));
        self.hot.archive(&self.lake, &ends).await;
    }

    pub(crate) async fn sql(&self, owner: &str, sql: &str) -> Result<Vec<RecordBatch>, QueryError> {
        self.engine
            .sql(&tenant(owner), sql, None)
            .await?
            .batches
            .try_collect()
            .await
    }
}
