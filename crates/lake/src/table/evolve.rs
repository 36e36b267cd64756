//! Adds the columns that a table lacks: those of a newer release, and columns that
//! another engine dropped. A column keeps its field id, so the values in existing files return.

use std::collections::BTreeSet;
use std::sync::Arc;

use backon::Retryable;
use iceberg::spec::{NestedField, NestedFieldRef, Schema, TableMetadata};
use iceberg::table::Table;
use iceberg::transaction::{ApplyTransactionAction, Transaction};
use watershed_supervision::boxed;

use crate::catalog::pinned::with_metadata;
use crate::table::fit;
use crate::table::hints::Hint;
use crate::{EventTable, LakeError, schema, storage::backoff};

/// Earlier releases set this property to 0, which also turned off the retries of other engines.
const RETRIES: &str = "commit.retry.num-retries";

impl EventTable {
    /// Adds the fields whose ids the table lacks, and missing hints. Several nodes may do so concurrently.
    ///
    /// # Errors
    /// [`LakeError::Foreign`] for a table that is not ours; when the catalog fails.
    #[boxed]
    pub async fn evolve(&self, fields: &[NestedFieldRef]) -> Result<(), LakeError> {
        (|| async { self.add_missing(fields, &mut BTreeSet::new()).await })
            .retry(backoff::commit())
            .when(LakeError::is_retryable)
            .await
    }

    /// Loads the table for writing files: it has all of our columns.
    pub(crate) async fn load_complete(&self) -> Result<Table, LakeError> {
        let table = self.load().await?;
        if schema::dropped(table.metadata().current_schema()).is_none() {
            return Ok(table);
        }
        // The catalog's refusal is not a defect of the rows that are being written.
        self.evolve(&schema::fields()).await.map_err(|error| {
            LakeError::Foreign(format!("cannot add a dropped column again: {error}"))
        })?;
        self.load().await
    }

    pub(super) async fn add_missing(
        &self,
        fields: &[NestedFieldRef],
        refused: &mut BTreeSet<Hint>,
    ) -> Result<(), LakeError> {
        self.add_columns(fields).await?;
        Box::pin(self.add_hints(refused)).await
    }

    async fn add_columns(&self, fields: &[NestedFieldRef]) -> Result<(), LakeError> {
        let mut table = self.load().await?;
        fit::check_identity(table.metadata())?;
        let missing = missing(table.metadata().current_schema(), fields);
        let current = table.metadata().properties();
        let obsolete = current
            .get(RETRIES)
            .is_some_and(|value| value == "0")
            .then_some(RETRIES);
        if missing.is_empty() && obsolete.is_none() {
            return Ok(());
        }
        let names = Vec::from_iter(missing.iter().map(|field| &field.name));
        tracing::info!(table = self.name(), added_columns = ?names, removed_property = obsolete, "upgrading the table");
        let mut transaction = Transaction::new(&table);
        if !missing.is_empty() {
            // iceberg-rust chooses the ids of added columns. An empty update commits the schema that it is shown.
            table = with_metadata(&table, with_fields(table.metadata(), &missing)?)?;
            transaction = Transaction::new(&table);
            transaction = transaction.update_schema().apply(transaction)?;
        }
        let mut update = transaction.update_table_properties();
        if let Some(key) = obsolete {
            update = update.remove(key.to_owned());
        }
        self.commit_metadata(table, update.apply(transaction)?)
            .await
    }
}

/// The fields to add. One whose name another column has taken gets a prefix.
fn missing(table: &Schema, fields: &[NestedFieldRef]) -> Vec<NestedFieldRef> {
    let added = |field: &NestedFieldRef| {
        let mut field = NestedField::clone(field);
        while table.field_by_name_case_insensitive(&field.name).is_some() {
            field.name.insert_str(0, "watershed_");
        }
        field.required = false;
        Arc::new(field)
    };
    (fields.iter())
        .filter(|field| table.field_by_id(field.id).is_none())
        .map(added)
        .collect()
}

/// The same metadata with more fields in its current schema, which keeps its id.
fn with_fields(
    metadata: &TableMetadata,
    fields: &[NestedFieldRef],
) -> Result<TableMetadata, LakeError> {
    let current = Schema::clone(metadata.current_schema()).into_builder();
    let extended = current.with_fields(fields.iter().cloned()).build()?;
    let others = (metadata.schemas_iter().map(AsRef::as_ref))
        .filter(|schema| schema.schema_id() != extended.schema_id());
    let mut json = serde_json::to_value(metadata)?;
    json["schemas"] = serde_json::to_value(Vec::from_iter(others.chain([&extended])))?;
    json["last-column-id"] = (metadata.last_column_id())
        .max(extended.highest_field_id())
        .into();
    Ok(serde_json::from_value(json)?)
}
