//! The field ids of a Parquet file's columns. Names in a file mean nothing, because other engines
//! rename columns; only a column without an id is looked up, in the table's name mapping.

use std::collections::BTreeMap;
use std::ops::Range;

use iceberg::spec::{NameMapping, TableMetadata};
use parquet::schema::types::SchemaDescriptor;

use crate::LakeError;

const NAME_MAPPING: &str = "schema.name-mapping.default";

/// A top-level column of a file.
#[derive(Clone, Debug)]
pub(crate) struct FileColumn {
    /// Its index among the top-level columns.
    pub(crate) root: usize,
    /// The indexes of its column chunks.
    pub(crate) leaves: Range<usize>,
    /// Whether it is a list, a map or a struct.
    pub(crate) is_nested: bool,
}

/// The file's columns by field id.
pub(crate) fn by_id(
    table: &TableMetadata,
    file: &SchemaDescriptor,
) -> Result<BTreeMap<i32, FileColumn>, LakeError> {
    let (mut columns, mut unnumbered, mut next) = (BTreeMap::new(), Vec::new(), 0);
    for (root, field) in file.root_schema().get_fields().iter().enumerate() {
        let first = next;
        while next < file.num_columns() && file.get_column_root_idx(next) == root {
            next += 1;
        }
        let column = FileColumn {
            root,
            leaves: first..next,
            is_nested: field.is_group(),
        };
        if field.get_basic_info().has_id() {
            columns.insert(field.get_basic_info().id(), column);
        } else {
            unnumbered.push((field.name(), column));
        }
    }
    if !unnumbered.is_empty() {
        let mapping = name_mapping(table)?;
        for (name, column) in unnumbered {
            let mut fields = mapping.fields().iter();
            let id = match fields.rfind(|field| field.names().iter().any(|known| known == name)) {
                Some(field) => field.field_id(),
                None => table.current_schema().field_id_by_name(name),
            };
            if let Some(id) = id {
                columns.entry(id).or_insert(column);
            }
        }
    }
    Ok(columns)
}

fn name_mapping(table: &TableMetadata) -> Result<NameMapping, LakeError> {
    let json = table.properties().get(NAME_MAPPING);
    serde_json::from_str(json.map_or("[]", String::as_str))
        .map_err(|_malformed| LakeError::Property(NAME_MAPPING))
}
