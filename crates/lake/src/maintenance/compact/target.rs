//! The columns of a merged file.

use std::sync::Arc;

use arrow::datatypes::{FieldRef, SchemaRef};
use iceberg::spec::Schema;
use watershed_schema::Column;

use super::source::{Source, as_views};
use crate::format::bloom;
use crate::statistics::field_names::FOOTER_KEY;
use crate::{LakeError, schema};

/// The output columns: our required ones, and all that an input has values in.
pub(crate) struct Target {
    /// As the file declares them.
    pub(crate) schema: SchemaRef,
    /// As they are decoded, by field id.
    fields: Vec<(i32, FieldRef)>,
    /// The same of the sort keys, which the file may lack.
    keys: Vec<(i32, FieldRef)>,
    /// Whether an input may have ids that we did not generate.
    pub(crate) has_id_filter: bool,
}

impl Target {
    pub(crate) fn new(table: &Schema, sources: &[Source]) -> Result<Self, LakeError> {
        let decoded = |ids: Vec<i32>, schema: &SchemaRef| {
            Vec::from_iter(ids.into_iter().zip(as_views(schema).fields().to_vec()))
        };
        let order = schema::SORT_KEYS.map(schema::id);
        let (key_ids, keys) = schema::of_file(table, |id| order.contains(&id))?;
        let (ids, schema) =
            schema::of_file(table, |id| sources.iter().any(|source| source.holds(id)))?;
        Ok(Self {
            fields: decoded(ids, &schema),
            keys: decoded(key_ids, &keys),
            schema,
            has_id_filter: !sources.iter().all(has_only_generated_ids),
        })
    }

    pub(crate) fn fields(&self) -> &[(i32, FieldRef)] {
        &self.fields
    }

    /// Whether an input has values in a column that may be left out.
    pub(crate) fn has(&self, column: Column) -> bool {
        self.fields.iter().any(|(id, _)| *id == schema::id(column))
    }

    /// The field of a sort key.
    pub(crate) fn field(&self, id: i32) -> Option<FieldRef> {
        self.keys
            .iter()
            .find(|(other, _)| *other == id)
            .map(|(_, field)| Arc::clone(field))
    }
}

/// Whether we wrote the file, and without a filter on `id`. A mistake costs only time: the word
/// index takes ids of any form.
fn has_only_generated_ids(source: &Source) -> bool {
    let footer = source.metadata();
    let entries = footer.file_metadata().key_value_metadata().into_iter();
    let mut groups = footer.row_groups().iter();
    entries.flatten().any(|entry| entry.key == FOOTER_KEY)
        && groups.all(|group| bloom::range_in(group.columns(), Column::Id).is_none())
}
