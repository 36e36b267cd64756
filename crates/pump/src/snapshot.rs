//! Copies the existing rows, as the database was at a position of the slot's log.
//!
//! An interrupted copy goes on in a later snapshot. The slot has kept all changes since the first, and
//! each row has the position of its own snapshot in `db_version`, so the order of versions stays true.

use std::time::Duration;

use fallible_iterator::FallibleIterator as _;
use postgres_protocol::message::backend::DataRowBody;
use tokio::time::Instant;
use watershed_schema::sql::literal;
use watershed_sources::cdc::checkpoint::Snapshot;

use crate::batch::{Batch, Batcher};
use crate::catalog::{Catalog, Table};
use crate::change::{Begin, Change, TextColumn};
use crate::connection::Connection;
use crate::database::{Database, Plugin};
use crate::delivery::Delivery;
use crate::publication::{GENERATED_VERSION, identifier};
use crate::server::Server;
use crate::{Lsn, PumpError, Settings, Stop};

/// Rows must come in the order of their pages, and none may be hidden.
const SETTINGS: &str = "SET LOCAL synchronize_seqscans = off; SET LOCAL max_parallel_workers_per_gather = 0;
    SET LOCAL enable_indexscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL row_security = off";
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct Copy<'a, 'd> {
    /// It is in the transaction of the snapshot.
    pub(crate) connection: &'a mut Connection,
    pub(crate) database: &'a mut Database<'d>,
    pub(crate) delivery: &'a mut Delivery,
    pub(crate) settings: &'a Settings,
    pub(crate) stop: &'a Stop,
    /// The position of the snapshot, and a time before it.
    pub(crate) at: Begin,
}

impl Copy<'_, '_> {
    /// Returns whether it is complete.
    pub(crate) async fn run(mut self) -> Result<bool, PumpError> {
        self.connection.query(SETTINGS).await?;
        let catalog = Catalog::read(self.connection).await?;
        let mut progress = self.delivery.checkpoint.snapshot.unwrap_or(Snapshot {
            lsn: self.at.commit.0,
            xmin: catalog.xmin,
            ..Snapshot::default()
        });
        self.save(progress).await?;
        self.database.catalog = catalog;
        let database = &mut *self.database;
        (database.memory.routes).update(&database.catalog, database.selection);
        let tables = database
            .selected()
            .into_iter()
            .flat_map(|(_, leaves)| leaves);
        let mut tables = Vec::from_iter(tables.filter(|it| it.is_logged).cloned());
        tables.sort_by_key(|table| table.oid);
        for (done, table) in tables.iter().enumerate() {
            if table.oid < progress.table {
                continue;
            }
            // A table without a key has no other way to tell the rows of two attempts apart.
            if (table.oid, table.file) != (progress.table, progress.file) || table.key().is_empty()
            {
                (progress.table, progress.file, progress.row) = (table.oid, table.file, [0, 0]);
            }
            let place = format!("{} of {}", done + 1, tables.len());
            if !self.table(table, &mut progress, &place).await? {
                return Ok(false);
            }
            (progress.table, progress.file) = (table.oid.saturating_add(1), 0);
            self.save(progress).await?;
        }
        self.connection.query("COMMIT").await?;
        progress.is_done = true;
        self.save(progress).await?;
        tracing::info!(tables = tables.len(), "copied the existing rows");
        Ok(true)
    }

    async fn save(&mut self, progress: Snapshot) -> Result<(), PumpError> {
        self.delivery.checkpoint.snapshot = Some(progress);
        self.database.server = Server::read(&mut self.database.sql, self.database.slot).await?;
        self.delivery.save(&self.database.server).await
    }

    async fn table(
        &mut self,
        table: &Table,
        progress: &mut Snapshot,
        place: &str,
    ) -> Result<bool, PumpError> {
        let routes = &self.database.memory.routes;
        let Some(route) = routes.get(&table.schema, &table.name).flatten().cloned() else {
            return Ok(true);
        };
        let (query, columns) = self.query(table, progress);
        self.lock(table, &query).await?;
        self.connection.send_query(&query).await?;
        let stream = (&self.delivery.source, &*self.delivery.checkpoint.stream);
        let mut batcher = Batcher::new(self.settings, stream, Default::default());
        batcher.begin(self.at);
        // With the position of the first attempt, the node recognises a row that is sent again.
        let at = if table.key().is_empty() {
            self.at.commit
        } else {
            Lsn(progress.lsn)
        };
        let (mut rows, mut logged, patience) =
            (0_u64, Instant::now(), self.connection.long_patience());
        loop {
            let row = self.connection.next_row(patience).await?;
            if let Some(row) = &row {
                let (id, change) = read(row, &columns).ok_or_else(|| {
                    PumpError::Protocol(format!("an invalid row of {}", table.sql))
                })?;
                batcher.change(at, change, &route);
                (rows, progress.row) = (rows + 1, progress.row.max(id));
                if !batcher.is_full() {
                    continue;
                }
            }
            let mut batch: Batch = batcher.take();
            batch.last = None;
            self.delivery.deliver(batch).await?;
            if row.is_none() || logged.elapsed() > PROGRESS_INTERVAL {
                let of_about = if row.is_none() {
                    rows
                } else {
                    table.rows.max(rows)
                };
                tracing::info!(table = ?table.sql, place, rows, of_about, "copying");
                logged = Instant::now();
            }
            if row.is_none() {
                break;
            }
            self.save(*progress).await?;
            self.database.watch().await?;
            if self.stop.is_requested() {
                return Ok(false);
            }
        }
        self.connection.query("ROLLBACK TO copying").await?;
        Ok(true)
    }

    /// Holds the table's lock until it is copied. Statements use today's names, and a table that was
    /// rewritten since the snapshot looks empty in it. So such a change needs a new snapshot.
    async fn lock(&mut self, table: &Table, query: &str) -> Result<(), PumpError> {
        let file = format!(
            "SELECT to_json(coalesce(pg_relation_filenode({})::int8, 0))",
            literal(&table.sql)
        );
        let locked = format!("SAVEPOINT copying; {query} LIMIT 0");
        match self.connection.query(&locked).await {
            Ok(_) if self.connection.value::<u32>(&file).await? == table.file => Ok(()),
            Err(PumpError::Server(error)) if !error.is_unknown_name() => {
                Err(PumpError::Server(error))
            }
            Ok(_) | Err(PumpError::Server(_)) => Err(PumpError::Waiting(format!(
                "{} has changed its form during the snapshot",
                table.sql
            ))),
            Err(error) => Err(error),
        }
    }

    /// The statement for the rows that are left, with the columns that the plugin sends.
    fn query(&self, table: &Table, progress: &Snapshot) -> (String, Vec<TextColumn>) {
        let database = &*self.database;
        let excluded = database
            .selection
            .excluded_columns(&database.catalog.names(table));
        let parts = database
            .publications
            .iter()
            .filter_map(|it| it.part_of(table, &database.catalog));
        let parts = Vec::from_iter(parts);
        let has_generated =
            database.plugin == Plugin::Wal2json || database.server.version >= GENERATED_VERSION;
        let columns = Vec::from_iter(table.columns.iter().filter(|column| {
            (column.generated.is_empty() || column.generated == "s" && has_generated)
                && !excluded.contains(&&*column.name)
                && (parts.iter().flat_map(|it| &it.columns))
                    .all(|names| names.contains(&column.name))
        }));
        let mut conditions = vec!["true".to_owned()];
        let filters: Option<Vec<_>> = parts.iter().map(|it| it.condition.as_deref()).collect();
        conditions.extend(
            filters
                .filter(|all| !all.is_empty())
                .map(|all| all.join(" OR ")),
        );
        let [page, item] = progress.row;
        if item > 0 {
            // An update may have moved a row to the pages that are done, and does not send its large values.
            conditions.push(format!(
                "ctid > '({page},{item})' OR age(xmin) <= age('{}'::xid)",
                progress.xmin
            ));
        }
        let names = String::from_iter(
            columns
                .iter()
                .map(|it| format!(", {}", identifier(&it.name))),
        );
        let query = format!(
            "SELECT ctid{names} FROM ONLY {} WHERE ({})",
            table.sql,
            conditions.join(") AND (")
        );
        let columns = columns
            .iter()
            .map(|it| TextColumn::new(&it.name, &it.kind, it.oid));
        (query, columns.collect())
    }
}

/// The page and the item of a row, and its values.
fn read<'a>(row: &'a DataRowBody, columns: &'a [TextColumn]) -> Option<([u32; 2], Change<'a>)> {
    let ranges: Vec<_> = row.ranges().collect().ok()?;
    let mut texts = (ranges.into_iter()).map(|range| {
        range
            .map(|range| str::from_utf8(&row.buffer()[range]))
            .transpose()
    });
    let (page, item) = texts
        .next()?
        .ok()??
        .trim_matches(['(', ')'])
        .split_once(',')?;
    let fields = columns
        .iter()
        .zip(texts)
        .map(|(column, text)| Some(column.field(text.ok()?)));
    let change = Change {
        action: 'R',
        new: fields.collect::<Option<_>>()?,
        ..Change::default()
    };
    Some(([page.parse().ok()?, item.parse().ok()?], change))
}
