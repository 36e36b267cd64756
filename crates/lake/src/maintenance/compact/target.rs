//! The columns of a merged file.

use std::sync::Arc;

use arrow::datatypes::{FieldRef, SchemaRef};
use iceberg::spec::Schema;

use super::source::{Source, as_views};
use crate::{LakeError, schema};

/// The output columns: ours, and those of other engines that an input has values in.
pub(crate) struct Target {
    /// As the file declares them.
    pub(crate) schema: SchemaRef,
    /// As they are decoded, by field id.
    fields: Vec<(i32, FieldRef)>,
}

impl Target {
    pub(crate) fn new(table: &Schema, sources: &[Source]) -> Result<Self, LakeError> {
        let (ids, schema) =
            schema::of_file(table, |id| sources.iter().any(|source| source.holds(id)))?;
        let fields = as_views(&schema).fields().to_vec();
        Ok(Self {
            fields: ids.into_iter().zip(fields).collect(),
            schema,
        })
    }

    pub(crate) fn fields(&self) -> &[(i32, FieldRef)] {
        &self.fields
    }

    pub(crate) fn field(&self, id: i32) -> Option<FieldRef> {
        self.fields
            .iter()
            .find(|(other, _)| *other == id)
            .map(|(_, field)| Arc::clone(field))
    }
}
