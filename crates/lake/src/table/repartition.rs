//! Changes of a table's partition specs. The default spec is the shortest span of new files; the
//! specs of longer spans are added when a file first needs them.

use std::collections::BTreeSet;

use backon::Retryable;
use iceberg::spec::UnboundPartitionField;
use iceberg::table::Table;
use iceberg::{TableRequirement, TableUpdate};
use watershed_supervision::boxed;

use crate::partitioning::Partitioning;
use crate::table::fit;
use crate::{EventTable, LakeError, storage::backoff};

/// Of an update: the spec that it has just added.
const LAST_ADDED: i32 = -1;

impl EventTable {
    /// From now on files are cut like this. Nothing happens when they are already.
    ///
    /// # Errors
    /// [`LakeError::NotPartitionable`] without [`crate::Updates`]; else when the catalog fails.
    #[boxed]
    pub async fn partition_by(&self, by: Partitioning) -> Result<(), LakeError> {
        (|| self.change_to(by))
            .retry(backoff::commit())
            .when(LakeError::is_retryable)
            .await
    }

    pub(super) async fn change_to(&self, by: Partitioning) -> Result<(), LakeError> {
        let table = self.load().await?;
        let metadata = table.metadata();
        let now = Partitioning::of_spec(metadata.default_partition_spec());
        if now == Some(by) {
            return Ok(());
        }
        let from = now.map_or("other partitions", Partitioning::as_str);
        let without = || LakeError::NotPartitionable {
            from,
            to: by.as_str(),
        };
        let updates = self.updates.as_ref().ok_or_else(without)?;
        tracing::info!(
            from,
            to = by.as_str(),
            "the table's partitioning changes; existing files keep theirs"
        );
        // A spec that was there before comes back under its number.
        let changes = match by.spec_in(metadata).map(|known| known.spec_id()) {
            Some(spec_id) => vec![TableUpdate::SetDefaultSpec { spec_id }],
            None => vec![
                addition(&table, by)?,
                TableUpdate::SetDefaultSpec {
                    spec_id: LAST_ADDED,
                },
            ],
        };
        Ok(updates
            .update(&table, requirements(&table), changes)
            .await?)
    }

    /// The shortest and the longest span of new files.
    pub(crate) fn spans(&self, table: &Table) -> Result<(Partitioning, Partitioning), LakeError> {
        let finest = fit::partitioning(table.metadata())?;
        let coarsest = self.updates.as_ref().map(|_| self.files.layout().coarsest);
        Ok((finest, coarsest.unwrap_or(finest).max(finest)))
    }

    /// The table with specs of these spans, loaded again if one had to be added.
    pub(crate) async fn with_specs(
        &self,
        mut table: Table,
        spans: BTreeSet<Partitioning>,
    ) -> Result<Table, LakeError> {
        for by in spans {
            if by.spec_in(table.metadata()).is_none() {
                let added = (|| self.add_spec(by))
                    .retry(backoff::commit())
                    .when(|error| error.is_retryable() && !error.is_permanent());
                Box::pin(added).await.map_err(|error| refusal(by, error))?;
                table = Box::pin(self.load_complete()).await?;
            }
        }
        Ok(table)
    }

    async fn add_spec(&self, by: Partitioning) -> Result<(), LakeError> {
        let table = self.load().await?;
        if by.spec_in(table.metadata()).is_none() {
            let changes = vec![addition(&table, by)?];
            self.updates()?
                .update(&table, requirements(&table), changes)
                .await?;
        }
        Ok(())
    }
}

fn requirements(table: &Table) -> Vec<TableRequirement> {
    let metadata = table.metadata();
    vec![
        TableRequirement::UuidMatch {
            uuid: metadata.uuid(),
        },
        TableRequirement::DefaultSpecIdMatch {
            default_spec_id: metadata.default_partition_spec_id(),
        },
        TableRequirement::LastAssignedPartitionIdMatch {
            last_assigned_partition_id: metadata.last_partition_id(),
        },
    ]
}

/// A catalog that refuses a spec must not turn the rows into a dead letter.
fn refusal(by: Partitioning, error: LakeError) -> LakeError {
    if !error.is_permanent() {
        return error;
    }
    LakeError::Foreign(format!(
        "the catalog refuses a partition spec by {}: {error}: set lake.partition_max to the value of lake.partition",
        by.as_str()
    ))
}

fn addition(table: &Table, by: Partitioning) -> Result<TableUpdate, LakeError> {
    let metadata = table.metadata();
    let mut next = metadata.last_partition_id();
    let unnumbered = by.spec()?;
    let numbered = unnumbered.fields().iter().map(|field| {
        let same = |other: &&iceberg::spec::PartitionField| {
            (other.source_id, other.transform) == (field.source_id, field.transform)
        };
        let field_id = metadata
            .partition_specs_iter()
            .flat_map(|spec| spec.fields())
            .find(same)
            .map(|field| field.field_id);
        let field_id = field_id.unwrap_or_else(|| {
            next += 1;
            next
        });
        UnboundPartitionField {
            field_id: Some(field_id),
            ..field.clone()
        }
    });
    let spec = iceberg::spec::UnboundPartitionSpec::builder()
        .add_partition_fields(numbered.collect::<Vec<_>>())?
        .build();
    Ok(TableUpdate::AddSpec { spec })
}
