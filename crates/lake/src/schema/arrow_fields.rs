//! The Arrow field that a data file has for a column of the table.
//!
//! iceberg converts schemas too, but to the types of an older Arrow than ours.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, TimeUnit};
use iceberg::spec::{NestedField, PrimitiveType, Type};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;

/// `None` if Arrow cannot hold the type, as with a decimal of more than 38 digits.
pub(super) fn of(column: &NestedField) -> Option<Field> {
    let mut metadata = HashMap::from([(PARQUET_FIELD_ID_META_KEY.into(), column.id.to_string())]);
    metadata.extend(column.doc.clone().map(|doc| ("doc".into(), doc)));
    let kind = match &*column.field_type {
        Type::Primitive(kind) => primitive(kind)?,
        Type::List(list) => DataType::List(Arc::new(of(&list.element_field)?)),
        Type::Struct(members) => {
            let members = members.fields().iter().map(|member| of(member));
            DataType::Struct(members.collect::<Option<_>>()?)
        }
        Type::Map(map) => {
            let pair = vec![of(&map.key_field)?, of(&map.value_field)?];
            DataType::Map(Arc::new(Field::new_struct("key_value", pair, false)), false)
        }
        Type::Variant(_) => {
            let extension = "arrow.parquet.variant".into();
            metadata.insert("ARROW:extension:name".into(), extension);
            let parts = [("metadata", false), ("value", true)];
            let parts = parts.map(|(name, nullable)| Field::new(name, DataType::Binary, nullable));
            DataType::Struct(parts.into_iter().collect())
        }
    };
    Some(Field::new(&column.name, kind, !column.required).with_metadata(metadata))
}

fn primitive(kind: &PrimitiveType) -> Option<DataType> {
    let utc = || Some("+00:00".into());
    Some(match *kind {
        PrimitiveType::Boolean => DataType::Boolean,
        PrimitiveType::Int => DataType::Int32,
        PrimitiveType::Long => DataType::Int64,
        PrimitiveType::Float => DataType::Float32,
        PrimitiveType::Double => DataType::Float64,
        PrimitiveType::Decimal { precision, scale } => {
            let fits = (1..=38).contains(&precision) && scale <= precision;
            let digits = (precision.try_into().ok()?, scale.try_into().ok()?);
            fits.then_some(DataType::Decimal128(digits.0, digits.1))?
        }
        PrimitiveType::String => DataType::Utf8,
        PrimitiveType::Binary => DataType::LargeBinary,
        PrimitiveType::Uuid => DataType::FixedSizeBinary(16),
        PrimitiveType::Fixed(bytes) => DataType::FixedSizeBinary(bytes.try_into().ok()?),
        PrimitiveType::Date => DataType::Date32,
        PrimitiveType::Time => DataType::Time64(TimeUnit::Microsecond),
        PrimitiveType::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
        PrimitiveType::TimestampNs => DataType::Timestamp(TimeUnit::Nanosecond, None),
        PrimitiveType::Timestamptz => DataType::Timestamp(TimeUnit::Microsecond, utc()),
        PrimitiveType::TimestamptzNs => DataType::Timestamp(TimeUnit::Nanosecond, utc()),
    })
}

#[cfg(test)]
mod tests {
    use iceberg::spec::Schema;
    use serde_json::json;

    /// Fields of the two versions of Arrow can only be compared as text.
    #[test]
    fn every_type_is_converted_as_iceberg_converts_it() {
        let primitives = "boolean int long float double decimal(38,2) string binary uuid fixed[3] \
                          date time timestamp timestamp_ns timestamptz timestamptz_ns";
        let mut types = Vec::from_iter(primitives.split(' ').map(|name| json!(name)));
        types.extend([
            json!({"type": "list", "element-id": 2, "element": "int", "element-required": true}),
            json!({"type": "map", "key-id": 2, "key": "string",
                   "value-id": 3, "value": "long", "value-required": false}),
            json!({"type": "struct", "fields": [{"id": 2, "name": "a", "type": "date", "required": true}]}),
        ]);
        for kind in types {
            let column =
                json!({"id": 1, "name": "c", "type": kind, "required": false, "doc": "Text"});
            let table = json!({"type": "struct", "schema-id": 0, "fields": [column]});
            let table: Schema = serde_json::from_value(table).unwrap();
            let theirs = iceberg::arrow::schema_to_arrow_schema(&table).unwrap();
            let ours = super::of(&table.as_struct().fields()[0]).unwrap();
            let theirs = theirs.field(0);
            assert_eq!(ours.data_type().to_string(), theirs.data_type().to_string());
            assert_eq!(ours.metadata(), theirs.metadata());
            assert_eq!((ours.name(), ours.is_nullable()), (theirs.name(), true));
        }
    }
}
