//! Adds missing columns and properties to an older table, and rejects an incompatible one. Columns
//! of a newer release stay empty.
//!
//! Iceberg assigns the ids of new columns in order, while ours are fixed. They are checked to match
//! first, which holds as long as the registry only grows at its end.

use backon::Retryable;
use iceberg::spec::Type;
use iceberg::table::Table;
use iceberg::transaction::{AddColumn, ApplyTransactionAction, Transaction};
use watershed_schema::Column;

use crate::table::partitioning::Partitioning;
use crate::{EventTable, LakeError, schema, storage::backoff};

/// Earlier releases set this property to 0, which also turned off the retries of other engines.
const RETRIES: &str = "commit.retry.num-retries";

impl EventTable {
    /// Adds what is missing. Several nodes may do so concurrently.
    pub(crate) async fn evolve(&self) -> Result<(), LakeError> {
        (|| self.add_missing())
            .retry(backoff::commit())
            .when(LakeError::is_retryable)
            .await
    }

    pub(super) async fn add_missing(&self) -> Result<(), LakeError> {
        let table = self.load().await?;
        check_partitions(&table)?;
        let (missing, current) = (missing(&table)?, table.metadata().properties());
        let mut properties = self.default_properties();
        properties.retain(|(key, _)| !current.contains_key(*key));
        let obsolete = current
            .get(RETRIES)
            .is_some_and(|value| value == "0")
            .then_some(RETRIES);
        if missing.is_empty() && properties.is_empty() && obsolete.is_none() {
            return Ok(());
        }
        tracing::info!(table = self.name(), added_columns = ?missing, added_properties = ?properties, removed_property = obsolete, "upgrading the table");
        let mut transaction = Transaction::new(&table);
        if !missing.is_empty() {
            let columns = missing
                .into_iter()
                .fold(transaction.update_schema(), |update, column| {
                    update.add_column(added(column))
                });
            transaction = columns.apply(transaction)?;
        }
        let mut update = transaction.update_table_properties();
        for (key, value) in properties {
            update = update.set(key.to_owned(), value.to_owned());
        }
        if let Some(key) = obsolete {
            update = update.remove(key.to_owned());
        }
        self.commit_metadata(table, update.apply(transaction)?)
            .await
    }
}

fn added(column: Column) -> AddColumn {
    let kind = Type::Primitive(schema::primitive(column.kind()));
    AddColumn::builder()
        .name(column.name())
        .field_type(kind)
        .doc(column.spec().doc)
        .build()
}

/// Columns that the table lacks, in the order of their numbers.
fn missing(table: &Table) -> Result<Vec<Column>, LakeError> {
    let (fields, mut last) = (
        table.metadata().current_schema(),
        table.metadata().last_column_id(),
    );
    let mut missing = Vec::new();
    for column in Column::ALL {
        let Some(field) = fields.field_by_name(column.name()) else {
            last += 1;
            expect(*column, "field id", &last, &schema::id(*column))?;
            missing.push(*column);
            continue;
        };
        expect(*column, "field id", &field.id, &schema::id(*column))?;
        expect(
            *column,
            "type",
            field.field_type.as_ref(),
            &Type::Primitive(schema::primitive(column.kind())),
        )?;
    }
    Ok(missing)
}

fn expect<T: PartialEq + std::fmt::Display>(
    column: Column,
    what: &str,
    theirs: &T,
    ours: &T,
) -> Result<(), LakeError> {
    if theirs == ours {
        return Ok(());
    }
    let column = column.name();
    Err(LakeError::Foreign(format!(
        "column {column}: {what} in the table is or would be {theirs}, ours is {ours}"
    )))
}

fn check_partitions(table: &Table) -> Result<(), LakeError> {
    let theirs = table.metadata().default_partition_spec();
    match Partitioning::of_spec(theirs) {
        Some(_) => Ok(()),
        None => Err(LakeError::Foreign(format!(
            "partitions: {theirs:?} instead of time and event_type"
        ))),
    }
}
