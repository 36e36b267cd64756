//! Iceberg's view of the column registry.
//!
//! A table is created with the first [`INITIAL_COLUMNS`], whose field ids are their numbers. Other
//! engines give a new column the highest id so far plus one. The ids of our later columns therefore
//! count down from [`FIRST_LATER_ID`]: they are the same in every table, and never taken.

mod arrow_fields;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use iceberg::Result;
use iceberg::spec::{
    NestedField, NestedFieldRef, NullOrder, PrimitiveType, Schema, SortDirection, SortField,
    SortOrder, Transform, Type,
};
use watershed_schema::{Column, Kind};

use crate::LakeError;

/// The columns of a new table. This number must never change.
pub const INITIAL_COLUMNS: u16 = 177;
/// The field id of the column after them.
pub const FIRST_LATER_ID: i32 = 1_000_000;

/// The field id of the column with this number in the registry.
#[must_use]
pub fn field_id(number: u16) -> i32 {
    match number.checked_sub(INITIAL_COLUMNS + 1) {
        Some(later) => FIRST_LATER_ID - i32::from(later),
        None => i32::from(number),
    }
}

pub(crate) fn id(column: Column) -> i32 {
    field_id(column.id())
}

/// The column of ours that has this field id.
pub(crate) fn column(field_id: i32) -> Option<Column> {
    let initial = i32::from(INITIAL_COLUMNS);
    let number = if field_id <= initial {
        field_id
    } else {
        FIRST_LATER_ID - field_id + initial + 1
    };
    Column::from_id(number.try_into().ok()?).filter(|column| id(*column) == field_id)
}

pub(crate) fn primitive(kind: Kind) -> PrimitiveType {
    match kind {
        Kind::Text | Kind::Json | Kind::Payload => PrimitiveType::String,
        Kind::Int => PrimitiveType::Long,
        Kind::Int32 => PrimitiveType::Int,
        Kind::Float => PrimitiveType::Double,
        Kind::Bool => PrimitiveType::Boolean,
        Kind::Bytes => PrimitiveType::Binary,
        Kind::Time => PrimitiveType::Timestamptz,
    }
}

/// The fields of all columns.
#[must_use]
pub fn fields() -> Vec<NestedFieldRef> {
    let field = |column: &Column| {
        let kind = Type::Primitive(primitive(column.kind()));
        Arc::new(
            NestedField::new(id(*column), column.name(), kind, column.required())
                .with_doc(column.spec().doc),
        )
    };
    Column::ALL.iter().map(field).collect()
}

/// The schema that a table is created with. Catalogs renumber the fields of a new table, so later
/// columns are added afterwards.
///
/// # Errors
/// Only when the registry is inconsistent.
pub fn events() -> Result<Schema> {
    let initial = fields().into_iter().take(INITIAL_COLUMNS.into());
    Schema::builder().with_fields(initial).build()
}

/// The field ids and the columns of a new data file: those that are `wanted`, our required ones, and
/// `timestamp`, which retention reads. Ours have their own names, whatever the table calls them.
pub(crate) fn of_file(
    table: &Schema,
    wanted: impl Fn(i32) -> bool,
) -> std::result::Result<(Vec<i32>, SchemaRef), LakeError> {
    if let Some(column) = dropped(table) {
        let name = column.name();
        return Err(LakeError::Foreign(format!("column {name} was dropped")));
    }
    let (mut ids, mut fields) = (Vec::new(), Vec::new());
    for stored in table.as_struct().fields() {
        let (id, name) = (stored.id, &stored.name);
        let name = match (column(id), Column::from_name(name)) {
            (Some(ours), _) if ours == Column::Timestamp || stored.required || wanted(id) => {
                ours.name().to_owned()
            }
            (None, Some(taken)) if wanted(id) => format!("{}_{id}", taken.name()),
            (None, None) if wanted(id) => name.clone(),
            _ => continue,
        };
        let field = arrow_fields::of(stored).ok_or_else(|| {
            LakeError::Foreign(format!("column {name} has the type {}", stored.field_type))
        })?;
        ids.push(id);
        fields.push(field.with_name(name));
    }
    Ok((ids, Arc::new(arrow::datatypes::Schema::new(fields))))
}

/// The sort keys of files. All ascend, with nulls first.
pub(crate) const SORT_KEYS: [Column; 4] = [
    Column::Ns,
    Column::TraceId,
    Column::MetricSeries,
    Column::Timestamp,
];

/// The order that a table is created with, and that earlier releases write: the keys among the
/// [`INITIAL_COLUMNS`]. Their files have no other key, so they are sorted by all keys too.
#[must_use]
pub fn initial_sort_order() -> SortOrder {
    let field = |column: Column| SortField {
        source_id: id(column),
        transform: Transform::Identity,
        direction: SortDirection::Ascending,
        null_order: NullOrder::First,
    };
    let keys = SORT_KEYS
        .into_iter()
        .filter(|key| key.id() <= INITIAL_COLUMNS);
    SortOrder {
        order_id: 1,
        fields: keys.map(field).collect(),
    }
}

/// The first of our columns that the schema lacks.
pub(crate) fn dropped(table: &Schema) -> Option<Column> {
    let mut all = Column::ALL.iter().copied();
    all.find(|column| table.field_by_id(id(*column)).is_none())
}
