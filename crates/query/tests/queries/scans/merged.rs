//! A table of one settled file with short row groups.

use std::sync::Arc;

use watershed_lake::storage::Files;
use watershed_lake::{CompactionLimits, FileFilter, FileToRead};
use watershed_query::{Engine, Optimization};
use watershed_schema::{BatchBuilder, Column, Epoch, EventWriter, TenantId};

use super::cold::{Cold, LIMITS, SHARD, open_with};
use super::hot::Hot;
use crate::support::texts;

/// Row groups of so many rows have blocks of two.
pub(super) const GROUP_ROWS: usize = 256;
pub(super) const ROWS: u32 = 600;

/// A table of one merged file, in which a row's number is its `timestamp`.
pub(super) struct Table(pub(super) Cold);

impl Table {
    /// Rows from `theirs` on belong to the tenant `other`.
    pub(super) async fn new(theirs: u32, fill: impl FnMut(u32, &mut EventWriter<'_>)) -> Self {
        Self::of("log", theirs, fill).await
    }

    pub(super) async fn of(
        kind: &str,
        theirs: u32,
        mut fill: impl FnMut(u32, &mut EventWriter<'_>),
    ) -> Self {
        let (mut cold, hot) = (Cold::new().await, Hot::default());
        let files = Files::default().with_row_group_rows(GROUP_ROWS);
        cold.lake = open_with(&cold.dir, files).await;
        for first in (0..ROWS).step_by(100) {
            let tenant = if first < theirs { "default" } else { "other" };
            let mut batch = BatchBuilder::new(TenantId::new(tenant).expect("a tenant"), 0);
            for n in first..first + 100 {
                batch.row(None, |row| {
                    row.str(Column::Id, &id(n));
                    row.str(Column::Ns, tenant);
                    row.str(Column::EventType, kind);
                    row.str(Column::EventName, "line");
                    row.int(Column::Timestamp, n.into());
                    fill(n, row);
                });
            }
            hot.push(SHARD, Arc::new(batch.finish().expect("rows")));
            hot.archive(&cold.lake, &[(SHARD, hot.tail(SHARD))]).await;
        }
        let limits = CompactionLimits::default();
        cold.lake
            .compact(&limits, Epoch(1))
            .await
            .expect("compacts")
            .expect("has work");
        Self(cold)
    }

    pub(super) async fn file(&self) -> FileToRead {
        let pinned = self.0.lake.pin().await.expect("pins");
        let mut files = pinned.files(&FileFilter::default()).await.expect("reads");
        assert_eq!(files.len(), 1);
        files.remove(0)
    }

    /// The bytes of a file in which a reader finds no checksums, as in one of an earlier release.
    pub(super) fn without_checksums(file: &FileToRead) -> Vec<u8> {
        let mut bytes = std::fs::read(local(file)).expect("reads");
        for mark in [b"WSC1", b"+crc"] {
            let at = bytes.windows(mark.len()).rposition(|at| at == mark);
            bytes[at.expect("it has checksums")] = b'-';
        }
        bytes
    }

    /// The table with such a file. A test can then destroy a part to show that it is not decoded: a
    /// checksum would also cover its neighbours.
    pub(super) async fn unchecked(mut self) -> Self {
        let file = self.file().await;
        std::fs::write(local(&file), Self::without_checksums(&file)).expect("writes");
        let files = Files::default().with_row_group_rows(GROUP_ROWS);
        self.0.lake = open_with(&self.0.dir, files).await;
        self
    }

    pub(super) fn engine(&self, off: &[Optimization]) -> Engine {
        let lake = Some(Arc::new(self.0.lake.clone()));
        Engine::new(Arc::new(Hot::default()), lake, LIMITS).without(off)
    }
}

/// A generated id; ten rows share a request.
pub(super) fn id(n: u32) -> String {
    format!("r{:032x}.{:06x}", n / 10, n % 10)
}

pub(super) fn local(file: &FileToRead) -> &str {
    file.path.trim_start_matches("file://")
}

/// The values of a result, or its error.
pub(super) async fn run(engine: &Engine, sql: &str) -> Result<Vec<String>, String> {
    let rows = texts(engine.sql(&TenantId::default(), sql, None).await).await;
    rows.map(|rows| rows.concat())
        .map_err(|error| error.to_string())
}
