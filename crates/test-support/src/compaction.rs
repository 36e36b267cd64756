//! A lake that can be compacted, rows of four partitions for it, and what is in it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::compute::SortOptions;
use arrow::row::{OwnedRow, RowConverter, SortField};
use iceberg::Catalog;
use iceberg::spec::{PrimitiveType, Type};
use iceberg::table::Table;
use iceberg::transaction::{AddColumn, ApplyTransactionAction as _, Transaction};
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use watershed_catalog::SqliteCatalog;
use watershed_lake::{CommitRequest, FileFilter, FileToRead, Lake, Rows, storage};
use watershed_schema::{BatchBuilder, Column, Epoch, Seq, ShardId, TenantId};

use crate::commit_port::Port;
use crate::walk;

pub const OURS: ShardId = ShardId(0);
pub const THEIRS: ShardId = ShardId(1);
const HOUR_US: u64 = 3_600_000_000;
const MARKS: [&str; 3] = [
    "watershed.watermark",
    "watershed.epoch",
    "watershed.commit_id",
];

pub struct World {
    dir: tempfile::TempDir,
    pub catalog: Arc<SqliteCatalog>,
    pub port: Arc<Port>,
    pub lake: Lake,
}

/// Rows whose keys have nothing to do with the order in which they came; two hours and two types in turn.
pub fn rows(shard: ShardId, range: (u64, u64), payload: &str) -> Rows {
    rows_with(shard, range.0, range.1, Some(payload))
}

pub fn rows_with(shard: ShardId, from: u64, to: u64, payload: Option<&str>) -> Rows {
    let mut batch = BatchBuilder::new(TenantId::default(), 0);
    for seq in from..to {
        let drawn = (seq + 1_000 * u64::from(shard.0)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        batch.row(None, |event| {
            event.str(Column::Id, &format!("id-{shard}-{seq}"));
            event.str(
                Column::EventType,
                if seq % 2 == 0 { "trace" } else { "log" },
            );
            event.str(Column::EventName, &format!("name-{}", drawn % 7));
            event.str(Column::Ns, if drawn % 3 == 0 { "default" } else { "other" });
            if drawn % 2 == 0 {
                event.str(Column::ActorId, &format!("actor-{}", drawn % 4));
            } else {
                event.str(Column::AnonymousId, &format!("actor-{}", drawn % 8));
            }
            event.int(
                Column::Timestamp,
                i64::try_from((seq / 2 % 2 + 5) * HOUR_US + drawn % 1_000).expect("small"),
            );
            if drawn % 5 != 0 {
                event.str(Column::TraceId, &format!("{:04x}", drawn % 16));
                event.float(
                    Column::DurationMs,
                    0.5 + f64::from(u32::try_from(drawn % 100).expect("small")),
                );
            }
            // A text that Parquet keeps once for many rows.
            payload
                .iter()
                .for_each(|payload| event.str(Column::ServiceName, payload));
        });
    }
    let blocks = vec![(Seq(from), Arc::new(batch.finish().expect("rows")))];
    Rows {
        shard,
        from_seq: Seq(from),
        to_seq: Seq(to),
        blocks,
    }
}

impl World {
    pub async fn new() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let (catalog, port, _) = Self::open(dir.path()).await;
        let lake = Lake::open(Arc::clone(&catalog) as _).await.expect("opens");
        let lake = lake.with_updates(Arc::clone(&port) as _);
        Self {
            dir,
            catalog,
            port,
            lake,
        }
    }

    async fn open(dir: &Path) -> (Arc<SqliteCatalog>, Arc<Port>, Lake) {
        let warehouse = format!("file://{}/warehouse", dir.display());
        let path = dir.join("catalog.db");
        let catalog = SqliteCatalog::open(&path, "watershed", &warehouse, storage::local()).await;
        let catalog = Arc::new(catalog.expect("opens"));
        let port = Arc::new(Port::new(Arc::clone(&catalog)));
        let lake = Lake::new(Arc::clone(&catalog) as _, Default::default());
        let lake = lake.with_updates(Arc::clone(&port) as _);
        (catalog, port, lake)
    }

    /// Empties all caches.
    pub async fn restart(&mut self) {
        (self.catalog, self.port, self.lake) = Self::open(self.dir.path()).await;
    }

    /// The contents of all files.
    pub fn save(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let read = |path: PathBuf| Some((path.clone(), std::fs::read(path).ok()?));
        walk(self.dir.path()).into_iter().filter_map(read).collect()
    }

    /// Goes back to the files that were saved.
    pub async fn restore(&mut self, saved: &BTreeMap<PathBuf, Vec<u8>>) {
        // SQLite removes its log by name when the last connection closes.
        let elsewhere = tempfile::tempdir().expect("a folder");
        (self.catalog, self.port, self.lake) = Self::open(elsewhere.path()).await;
        std::fs::remove_dir_all(self.dir.path()).expect("removes");
        for (path, content) in saved {
            std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
            std::fs::write(path, content).expect("writes");
        }
        self.restart().await;
    }

    /// Writes `[from, to)` of a shard; the request that would make it visible.
    pub async fn request(&self, shard: ShardId, range: (u64, u64), epoch: Epoch) -> CommitRequest {
        crate::lake::request(&self.lake, &rows(shard, range, "{}"), epoch).await
    }

    pub async fn commit(&self, shard: ShardId, range: (u64, u64), epoch: Epoch) -> CommitRequest {
        let request = self.request(shard, range, epoch).await;
        self.lake.commit(&request).await.expect("commits");
        request
    }

    pub async fn commit_rows(&self, rows: &Rows, epoch: Epoch) {
        self.lake
            .commit(&crate::lake::request(&self.lake, rows, epoch).await)
            .await
            .expect("commits");
    }

    pub async fn add_column(&self, name: &str) {
        let transaction = Transaction::new(&self.table().await);
        let update = transaction.update_schema().add_column(AddColumn::optional(
            name,
            Type::Primitive(PrimitiveType::String),
        ));
        update
            .apply(transaction)
            .expect("applies")
            .commit(self.catalog.as_ref())
            .await
            .expect("commits");
    }

    pub async fn table(&self) -> Table {
        let ident = iceberg::TableIdent::from_strs(["watershed", "events"]).expect("a name");
        self.catalog.load_table(&ident).await.expect("loads")
    }

    pub async fn files(&self) -> Vec<FileToRead> {
        self.lake
            .pin()
            .await
            .expect("pins")
            .files(&FileFilter::default())
            .await
            .expect("lists")
    }

    pub async fn snapshot(&self) -> Option<i64> {
        self.lake.pin().await.expect("pins").snapshot_id
    }

    async fn summary(&self) -> iceberg::spec::Summary {
        self.table()
            .await
            .metadata()
            .current_snapshot()
            .expect("a snapshot")
            .summary()
            .clone()
    }

    /// The archive marks of the newest snapshot.
    pub async fn marks(&self) -> BTreeMap<String, String> {
        let all = self.summary().await.additional_properties;
        MARKS
            .map(|mark| (mark.to_owned(), all[mark].clone()))
            .into()
    }

    pub async fn properties(&self) -> BTreeMap<String, String> {
        self.table()
            .await
            .metadata()
            .properties()
            .clone()
            .into_iter()
            .collect()
    }

    /// Operation, files, records, added and deleted files of the newest snapshot.
    pub async fn counts(&self) -> [(&'static str, u64, u64, u64, u64); 1] {
        let summary = self.summary().await;
        let number = |name: &str| {
            summary.additional_properties[name]
                .parse::<u64>()
                .expect("a number")
        };
        let operation = if summary.operation == iceberg::spec::Operation::Replace {
            "replace"
        } else {
            "another"
        };
        let (added, deleted) = (number("added-data-files"), number("deleted-data-files"));
        [(
            operation,
            number("total-data-files"),
            number("total-records"),
            added,
            deleted,
        )]
    }

    /// Data and file sequence number of every live file.
    pub async fn sequence_numbers(&self) -> BTreeMap<String, (i64, i64)> {
        let (table, mut numbers) = (self.table().await, BTreeMap::new());
        let list = table
            .manifest_list_reader(table.metadata().current_snapshot().expect("a snapshot"))
            .load()
            .await;
        for manifest in list.expect("reads").entries() {
            let manifest = table.manifest_reader().read(manifest).await.expect("reads");
            for entry in manifest.entries().iter().filter(|entry| entry.is_alive()) {
                let pair = entry
                    .sequence_number()
                    .zip(entry.file_sequence_number)
                    .expect("numbers");
                assert!(
                    numbers.insert(entry.file_path().to_owned(), pair).is_none(),
                    "{} is listed once",
                    entry.file_path()
                );
            }
        }
        numbers
    }

    /// A file of the table's folder that is not referenced.
    pub fn put(&self, name: &str) {
        let path = self
            .dir
            .path()
            .join("warehouse/watershed/events")
            .join(name);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        std::fs::write(path, "x").expect("a file");
    }

    /// Files of the warehouse with this in their name.
    pub fn on_disk(&self, part: &str) -> BTreeSet<String> {
        let files = walk(&self.dir.path().join("warehouse"))
            .into_iter()
            .map(|path| path.to_string_lossy().into_owned());
        files
            .filter(|path| {
                path.rsplit('/')
                    .next()
                    .is_some_and(|name| name.contains(part))
            })
            .collect()
    }
}

/// Every row of a table with all its columns, sorted.
pub async fn content(table: &Table) -> Vec<OwnedRow> {
    let batches = crate::iceberg_reader::read(table.scan().select_all()).await;
    let Some(first) = batches.first() else {
        return Vec::new();
    };
    let fields = first
        .schema()
        .fields()
        .iter()
        .map(|field| SortField::new(field.data_type().clone()))
        .collect();
    let converter = RowConverter::new(fields).expect("rows");
    let mut rows = Vec::new();
    for batch in batches {
        rows.extend(
            converter
                .convert_columns(batch.columns())
                .expect("rows")
                .iter()
                .map(|row| row.owned()),
        );
    }
    rows.sort();
    rows
}

/// Number of rows of a file, which are in the table's order.
pub fn sorted_inside(file: &FileToRead) -> usize {
    let opened = File::open(file.path.trim_start_matches("file://")).expect("opens");
    let reader = ParquetRecordBatchReaderBuilder::try_new(opened)
        .expect("is Parquet")
        .build()
        .expect("reads");
    let mut keys = Vec::new();
    for batch in reader.map(|batch| batch.expect("reads")) {
        let columns = [Column::Ns, Column::TraceId, Column::Timestamp]
            .map(|column| Arc::clone(batch.column_by_name(column.name()).expect("a column")));
        let options = SortOptions {
            descending: false,
            nulls_first: true,
        };
        let fields = columns
            .iter()
            .map(|column| SortField::new_with_options(column.data_type().clone(), options))
            .collect();
        let converter = RowConverter::new(fields).expect("keys");
        keys.extend(
            converter
                .convert_columns(&columns)
                .expect("keys")
                .iter()
                .map(|key| key.owned()),
        );
    }
    assert!(keys.is_sorted(), "{}", file.path);
    keys.len()
}
