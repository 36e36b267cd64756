//! Standard properties and the sort order. Watershed works without them and a catalog may refuse
//! them, so they have commits of their own, whose failure is a warning.

use std::collections::{BTreeSet, HashMap};

use backon::BackoffBuilder as _;
use iceberg::spec::{NullOrder, TableMetadata};
use iceberg::table::Table;
use iceberg::transaction::{ApplyTransactionAction as _, Transaction};
use iceberg::{ErrorKind, TableIdent, TableRequirement, TableUpdate};
use uuid::Uuid;
use watershed_supervision::boxed;

use crate::storage::backoff;
use crate::storage::rest::Failure;
use crate::{Encodings, EventTable, LakeError, Updates, schema};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hint {
    /// Set unless the table has a value of its own.
    Property(&'static str, &'static str),
    /// All sort keys, declared unless another engine has set an order.
    SortOrder,
}

/// The hints that a table lacks. Those that are most likely refused come last.
fn missing(table: Option<&TableMetadata>, encodings: Encodings) -> Vec<Hint> {
    // Before Iceberg 1.11, Spark's vectorized reader fails on these encodings.
    let row_reader = Hint::Property("read.parquet.vectorization.enabled", "false");
    let mut hints = Vec::from_iter((encodings == Encodings::Compact).then_some(row_reader));
    hints.extend([
        // Without this, every commit would leave a metadata file behind.
        Hint::Property("write.metadata.delete-after-commit.enabled", "true"),
        Hint::SortOrder,
        // Without this, Java engines write no bounds beyond the 100th column, such as `_seq`.
        Hint::Property("write.metadata.metrics.default", "truncate(64)"),
    ]);
    if let Some(table) = table {
        hints.retain(|hint| match hint {
            Hint::Property(key, _) => !table.properties().contains_key(*key),
            Hint::SortOrder => {
                table.default_sort_order().fields == schema::initial_sort_order().fields
            }
        });
    }
    hints
}

/// Sends the missing properties of the shared table in a commit whose requirement cannot hold, so
/// that nothing changes.
///
/// # Errors
/// When the catalog objects to something else than that requirement or a missing table.
#[boxed]
pub async fn probe_commit(
    catalog: &dyn Updates,
    table: Option<&TableMetadata>,
    encodings: Encodings,
) -> iceberg::Result<()> {
    let ident = TableIdent::from_strs(["watershed", "events"])?;
    let impossible = vec![TableRequirement::UuidMatch { uuid: Uuid::nil() }];
    let mut updates = HashMap::new();
    for hint in missing(table, encodings) {
        if let Hint::Property(key, value) = hint {
            updates.insert(key.to_owned(), value.to_owned());
        }
    }
    let updates = vec![TableUpdate::SetProperties { updates }];
    let expected = [ErrorKind::CatalogCommitConflicts, ErrorKind::TableNotFound];
    match catalog.update(&ident, impossible, updates).await {
        Err(error) if !expected.contains(&error.kind()) => Err(error),
        _ => Ok(()),
    }
}

impl EventTable {
    /// Sets the missing hints that are not in `refused`, and adds to it those that the catalog
    /// refuses. Fails only if the table cannot be loaded.
    pub(super) async fn add_hints(&self, refused: &mut BTreeSet<Hint>) -> Result<(), LakeError> {
        let mut delays = backoff::commit().build();
        // The last hint of a refused commit. It is the cause if those before it are accepted.
        let mut suspect: Option<(Hint, LakeError)> = None;
        loop {
            let table = self.load().await?;
            let hints = missing(Some(table.metadata()), self.files.layout().encodings).into_iter();
            let hints = Vec::from_iter(
                hints
                    .filter(|hint| !refused.contains(hint))
                    .take_while(|hint| suspect.as_ref().is_none_or(|(suspect, _)| suspect != hint)),
            );
            if let Some(&last) = hints.last()
                && let Err(error) = Box::pin(self.commit_hints(table, &hints)).await
            {
                match delays.next().filter(|_| !is_refusal(&error)) {
                    Some(delay) => tokio::time::sleep(delay).await,
                    None => suspect = Some((last, error)),
                }
                continue;
            }
            let Some((hint, error)) = suspect.take() else {
                return Ok(());
            };
            tracing::warn!(table = self.name(), ?hint, %error, "the catalog refuses a hint for other engines, archiving continues without it");
            refused.insert(hint);
        }
    }

    async fn commit_hints(&self, table: Table, hints: &[Hint]) -> Result<(), LakeError> {
        let mut transaction = Transaction::new(&table);
        let mut properties = transaction.update_table_properties();
        for hint in hints {
            if let Hint::Property(key, value) = *hint {
                properties = properties.set(key.to_owned(), value.to_owned());
            }
        }
        if hints.contains(&Hint::SortOrder) {
            let columns = table.metadata().current_schema();
            let names = (schema::SORT_KEYS.into_iter())
                .filter_map(|key| columns.name_by_field_id(schema::id(key)));
            let order = names.fold(transaction.replace_sort_order(), |order, name| {
                order.asc(name, NullOrder::First)
            });
            transaction = order.apply(transaction)?;
        }
        self.commit_metadata(table, properties.apply(transaction)?)
            .await
    }
}

fn is_refusal(error: &LakeError) -> bool {
    error.is_permanent()
        || matches!(error, LakeError::Iceberg(error) if Failure::of(error).is_some_and(Failure::is_refusal))
}
