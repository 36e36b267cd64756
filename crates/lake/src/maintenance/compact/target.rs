//! The columns of a merged file.

use std::sync::Arc;

use arrow::datatypes::{FieldRef, SchemaRef};
use arrow::error::ArrowError;
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;

use super::source::as_views;

/// The output columns: the table's current schema, by field id.
pub(crate) struct Target {
    fields: Vec<(i32, FieldRef)>,
}

impl Target {
    /// # Errors
    /// When a column has no number.
    pub(crate) fn new(schema: &SchemaRef) -> Result<Self, ArrowError> {
        let numbered = |field: &FieldRef| {
            let id = field
                .metadata()
                .get(PARQUET_FIELD_ID_META_KEY)
                .and_then(|id| id.parse().ok());
            Ok((
                id.ok_or_else(|| {
                    ArrowError::SchemaError(format!("column {} has no number", field.name()))
                })?,
                Arc::clone(field),
            ))
        };
        Ok(Self {
            fields: as_views(schema)
                .fields()
                .iter()
                .map(numbered)
                .collect::<Result<_, ArrowError>>()?,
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
