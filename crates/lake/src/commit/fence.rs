//! A new committer writes its epoch into every table before its first commit: then no older one can commit to any.

use iceberg::spec::TableMetadata;
use iceberg::table::Table;
use watershed_schema::Epoch;
use watershed_supervision::boxed;

use crate::catalog::commits::edit;
use crate::table::{EPOCH, EventTable, WATERMARK, epoch_of, fence, watermark_of};
use crate::{Lake, LakeError, Pinned};

/// Higher than the term of any control group.
const CLOSED: Epoch = Epoch(1 << 62);

impl Pinned {
    /// The epoch of the table's last committer.
    ///
    /// # Errors
    /// When the property is malformed.
    pub fn epoch(&self) -> Result<Epoch, LakeError> {
        epoch_of(&self.table)
    }

    /// The table's metadata without the effect of [`Lake::close`].
    ///
    /// # Errors
    /// When the metadata is invalid.
    pub fn reopened(&self) -> Result<TableMetadata, LakeError> {
        let builder = edit(self.table.metadata())?;
        let builder = builder.set_properties([(EPOCH.to_owned(), "0".to_owned())].into())?;
        Ok(builder.build()?.metadata)
    }
}

impl Lake {
    /// Fences every committer out of all tables, until [`Lake::take_over`].
    ///
    /// # Errors
    /// When the catalog or the storage fails, or a commit came between.
    #[boxed]
    pub async fn close(&self) -> Result<(), LakeError> {
        for table in self.tables().await? {
            table.hold(CLOSED).await?;
        }
        Ok(())
    }

    /// Fences the shared table and those that it names, where this process has not done so; whether the shared one may be
    /// another than was read. Without tables of tenants a commit is its own fence.
    pub(crate) async fn fence_all(&self, shared: &Table, epoch: Epoch) -> Result<bool, LakeError> {
        fence(shared, epoch)?;
        let own = self.shared.own_tables(shared)?;
        let is_new = |table: &EventTable| !self.fenced.lock().holds(epoch, table.name());
        if !own.iter().any(is_new) {
            return Ok(false);
        }
        // The shared one first: an older committer that is between the tables cannot come to its end.
        for table in [&self.shared].into_iter().chain(&own) {
            if is_new(table) {
                table.hold(epoch).await?;
                self.fenced.lock().add(epoch, table.name());
            }
        }
        Ok(true)
    }
}

impl EventTable {
    pub(crate) async fn hold(&self, epoch: Epoch) -> Result<(), LakeError> {
        let table = match self.load().await {
            // A dropped table accepts no commits and must not block the others.
            Err(error) if self.tenant.is_some() && error.is_no_table() => return Ok(()),
            table => table?,
        };
        fence(&table, epoch)?;
        if epoch_of(&table)? == epoch {
            return Ok(());
        }
        watershed_supervision::fail_point!("lake::unfenced_own", |_| Ok(()));
        if epoch <= Epoch(1) {
            // The first committer has no predecessor to fence off.
            return self.set(table, &[(EPOCH, &epoch.to_string())]).await;
        }
        // A requirement cannot refer to a property. Only a new snapshot, here an empty one, makes the
        // catalog reject an older committer's request that is already in flight.
        self.append_nothing(table, epoch).await
    }

    /// Adds a snapshot with the same rows to the table as it was loaded.
    pub(crate) async fn append_nothing(&self, table: Table, epoch: Epoch) -> Result<(), LakeError> {
        let watermark = serde_json::to_string(&watermark_of(&table)?)?;
        let marks = [
            (EPOCH.to_owned(), epoch.to_string()),
            (WATERMARK.to_owned(), watermark),
        ];
        Box::pin(self.append(table, std::iter::empty(), marks.into()))
            .await
            .map(drop)
    }
}
