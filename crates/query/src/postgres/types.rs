//! The types of PostgreSQL that stand for Arrow's, by their object ids.

use arrow::datatypes::DataType;

const TEXT: u32 = 25;
const JSON: u32 = 114;

/// The id of a type and of its array, and the SQL that makes a value of its text.
pub(super) const TYPES: [(u32, u32, &str); 20] = [
    (16, 1000, "CAST($1 AS BOOLEAN)"),
    (17, 1001, "decode(substr($1, 3), 'hex')"),
    (20, 1016, INTEGER),
    (21, 1005, INTEGER),
    (23, 1007, INTEGER),
    (26, 1028, INTEGER),
    (700, 1021, "CAST($1 AS REAL)"),
    (701, 1022, "CAST($1 AS DOUBLE)"),
    (1700, 1231, "CAST($1 AS DOUBLE)"),
    (1082, 1182, "CAST($1 AS DATE)"),
    (1083, 1183, "CAST($1 AS TIME)"),
    (1114, 1115, "CAST($1 AS TIMESTAMP(6))"),
    (1184, 1185, "CAST($1 AS TIMESTAMPTZ(6))"),
    (1186, 1187, "CAST($1 AS INTERVAL)"),
    (TEXT, 1009, "$1"),
    (19, 1003, "$1"),
    (1042, 1014, "$1"),
    (1043, 1015, "$1"),
    (2950, 2951, "$1"),
    (JSON, 199, "$1"),
];
pub(super) const INTEGER: &str = "CAST($1 AS BIGINT)";

/// The type in which values are sent. A list of plain values is an array; other nested values are JSON.
#[must_use]
pub fn type_oid(kind: &DataType) -> u32 {
    use DataType::*;
    match kind {
        Boolean => 16,
        Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => 17,
        Int64 | UInt32 => 20,
        Int8 | Int16 | UInt8 => 21,
        Int32 | UInt16 => 23,
        Float16 | Float32 => 700,
        Float64 => 701,
        Date32 | Date64 => 1082,
        Time32(_) | Time64(_) => 1083,
        Timestamp(_, None) => 1114,
        Timestamp(_, Some(_)) => 1184,
        Interval(_) | Duration(_) => 1186,
        UInt64 | Decimal32(..) | Decimal64(..) | Decimal128(..) | Decimal256(..) => 1700,
        Null | Utf8 | LargeUtf8 | Utf8View => TEXT,
        Dictionary(_, values) => type_oid(values),
        List(item) | LargeList(item) | FixedSizeList(item, _) => {
            let item = type_oid(item.data_type());
            let plain = TYPES.iter().find(|(oid, ..)| *oid == item && item != JSON);
            plain.map_or(JSON, |(_, array, _)| *array)
        }
        _ => JSON,
    }
}

/// The type of the elements, if this is the type of an array.
#[must_use]
pub fn element_oid(array: u32) -> Option<u32> {
    let found = TYPES.iter().find(|(_, oid, _)| *oid == array);
    found.map(|(element, ..)| *element)
}
