//! Runs each file of `tests/sql` over the hot tier and over the lake, with and without optimizations.
//! Without them, every sort, join, window and grouping spills. Both are repeated on three nodes.
//! One more run has the later half of the last `INSERT` in the hot tier, and the rest in the lake.
//!
//! The format is that of `sqllogictest`; rows are compared in sorted order. `INSERT INTO events`
//! stores rows in the tier under test. Every error must be the client's, and short.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Float64Type, Int64Type, Schema};
use async_trait::async_trait;
use datafusion::datasource::MemTable;
use datafusion::prelude::SessionContext;
use sqllogictest::{AsyncDB, DBOutput, DefaultColumnType, Runner};
use watershed_query::{Engine, ErrorKind, Optimization, QueryError};
use watershed_schema::arrow::data_type;
use watershed_schema::{BatchBuilder, Column, EventBatch, EventWriter, Kind, Seq, TenantId};

use crate::support::cluster::cluster;
use crate::support::cold::{Cold, LIMITS, SHARD};
use crate::support::hot::Hot;
use crate::support::{spill_settings, texts};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sql");

macro_rules! files {
    ($($name:ident)*) => {
        pub(super) const FILES: &[&str] = &[$(concat!(stringify!($name), ".slt")),*];

        $(#[tokio::test(flavor = "multi_thread")]
        async fn $name() {
            run(stringify!($name)).await;
        })*
    };
}

files! { all_years correlated definitions extremes groups in_elements joins_and_windows json_paths messages nan nulls numbers ordered_aggregates rewrites same_names search_text text_and_json time_zones unique_keys using_columns }

mod long {
    use super::run;

    files! { changelog }
}

#[test]
fn every_file_has_a_test() {
    for file in std::fs::read_dir(FOLDER).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap();
        let mut listed = FILES.iter().chain(long::FILES);
        assert!(listed.any(|it| *it == name), "add {name} to `files!`");
    }
}

async fn run(name: &str) {
    let spilling: &[_] = &[Optimization::InMemory];
    for (tier, modes) in [("hot", 4), ("lake", 4), ("both", 1)] {
        for (off, is_distributed) in [
            (&[][..], false),
            (Optimization::ALL, false),
            (&[], true),
            (spilling, true),
        ]
        .into_iter()
        .take(modes)
        {
            let mut runner = Runner::new(|| Database::open(tier, off, is_distributed));
            runner
                .run_script_async("control sortmode rowsort")
                .await
                .expect("is valid");
            if let Err(error) = runner.run_file_async(format!("{FOLDER}/{name}.slt")).await {
                panic!(
                    "{tier}, {} optimizations off, distributed {is_distributed}: {}",
                    off.len(),
                    error.display(false)
                );
            }
        }
    }
}

struct Database {
    tier: &'static str,
    hot: Arc<Hot>,
    cold: Cold,
    engine: Engine,
}

impl Database {
    async fn open(
        tier: &'static str,
        off: &[Optimization],
        is_distributed: bool,
    ) -> Result<Self, QueryError> {
        let (hot, cold) = (Arc::new(Hot::default()), Cold::new().await);
        let lake = Some(Arc::new(cold.lake.clone()));
        let engine = Engine::new(Arc::clone(&hot) as _, lake, LIMITS);
        let mut engine = engine.with_spilling(spill_settings()).without(off);
        if is_distributed {
            engine = cluster(&engine).remove(0);
        }
        Ok(Self {
            tier,
            hot,
            cold,
            engine,
        })
    }

    async fn query(&self, sql: &str) -> Result<Vec<Vec<String>>, QueryError> {
        let failed = self.engine.distribution_counts().failed;
        let rows = texts(self.engine.sql(&TenantId::default(), sql, None).await).await?;
        assert_eq!(
            self.engine.distribution_counts().failed,
            failed,
            "only one node can run {sql}"
        );
        Ok(rows)
    }
}

#[async_trait]
impl AsyncDB for Database {
    type Error = QueryError;
    type ColumnType = DefaultColumnType;

    async fn run(&mut self, sql: &str) -> Result<DBOutput<DefaultColumnType>, QueryError> {
        if sql.starts_with("INSERT INTO events") {
            let events = inserted(sql).await.expect(sql);
            let count = events.len() as u64;
            self.hot.push(SHARD, Arc::new(events));
            let (archived, expected): (_, &[_]) = match (self.tier, self.hot.tail(SHARD)) {
                ("hot", _) => (None, &[["hot"]]),
                ("both", tail) if count > 1 => {
                    (Some(Seq(tail.0 - count / 2)), &[["hot"], ["lake"]])
                }
                (_, tail) => (Some(tail), &[["lake"]]),
            };
            if let Some(end) = archived {
                self.hot.archive(&self.cold.lake, &[(SHARD, end)]).await;
            }
            let tiers = self.query("SELECT DISTINCT _tier FROM events ORDER BY 1");
            assert_eq!(tiers.await?, expected);
            return Ok(DBOutput::StatementComplete(count));
        }
        let rows = self.query(sql).await.inspect_err(|error| {
            let message = error.to_string();
            let is_short = message.len() < 380 && !message.contains("DataFusion");
            assert!(
                error.kind() == ErrorKind::InvalidArgument && is_short,
                "{sql}: {error:?}"
            );
        })?;
        Ok(DBOutput::Rows {
            types: Vec::new(),
            rows,
        })
    }

    async fn shutdown(&mut self) {}
}

/// The events that plain DataFusion makes of an `INSERT`, with defaults for the required columns.
async fn inserted(sql: &str) -> datafusion::error::Result<EventBatch> {
    let field = |column: &Column| Field::new(column.name(), data_type(column.kind()), true);
    let named = Vec::from_iter(
        Column::ALL
            .iter()
            .filter(|column| sql.contains(column.name())),
    );
    let schema = Schema::new(Vec::from_iter(named.iter().copied().map(field)));
    let session = SessionContext::new();
    session.register_table(
        "events",
        Arc::new(MemTable::try_new(Arc::new(schema), vec![Vec::new()])?),
    )?;
    session.sql(sql).await?.collect().await?;
    let mut events = BatchBuilder::new(TenantId::default(), 0);
    for batch in session.table("events").await?.collect().await? {
        for row in 0..batch.num_rows() {
            events.row(None, |event| {
                event.str(Column::Ns, "default");
                event.str(Column::EventType, "track");
                if !named.contains(&&Column::EventName) {
                    event.str(Column::EventName, "a");
                }
                if !named.contains(&&Column::Timestamp) {
                    event.int(Column::Timestamp, 1_760_000_000_000_000);
                }
                for (column, values) in named.iter().zip(batch.columns()) {
                    write(event, **column, &values.slice(row, 1));
                }
            });
        }
    }
    Ok(events.finish().expect("valid events"))
}

fn write(event: &mut EventWriter<'_>, column: Column, value: &ArrayRef) {
    match column.kind() {
        _ if value.is_null(0) => {}
        Kind::Text | Kind::Json => event.str(column, value.as_string::<i32>().value(0)),
        Kind::Payload => event.json(column, value.as_string::<i32>().value(0)),
        Kind::Float => event.float(column, value.as_primitive::<Float64Type>().value(0)),
        Kind::Bool => event.bool(column, value.as_boolean().value(0)),
        Kind::Bytes => event.bytes(column, value.as_binary::<i32>().value(0)),
        Kind::Int | Kind::Int32 | Kind::Time => {
            let number = cast(value, &DataType::Int64).expect("an integer");
            event.int(column, number.as_primitive::<Int64Type>().value(0));
        }
    }
}
