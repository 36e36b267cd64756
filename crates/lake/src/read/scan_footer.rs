//! Reduces a Parquet footer to what queries need. They find columns by name, so each gets the name
//! that its field id has in the registry, and those of other engines are left out. A derived
//! column gets the name of its function.
//!
//! Files of earlier releases have all columns, mostly empty. Readers treat a missing column as null, and
//! column chunks have absolute offsets, so a footer without them describes the same rows in a tenth
//! of the memory. Its Arrow schema also marks the string columns to read as dictionaries,
//! and those with one value in all rows, which need not be read at all, and it has the time bounds,
//! and under the name of each path that repeats a real column, the name of that.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use iceberg::spec::TableMetadata;
use parquet::arrow::{ARROW_SCHEMA_META_KEY, encode_arrow_schema, parquet_to_arrow_schema};
use parquet::basic::Encoding;
use parquet::errors::Result;
use parquet::file::metadata::{
    ColumnChunkMetaData, FileMetaData, KeyValue, ParquetMetaData, ParquetMetaDataBuilder,
    RowGroupMetaData,
};
use parquet::file::statistics::Statistics;
use parquet::schema::types::{ColumnDescriptor, SchemaDescriptor, Type, TypePtr};
use watershed_schema::Column;
use watershed_schema::arrow::schema_of;

use crate::format::encoding::FILTERED;
use crate::format::file_columns;
use crate::series::SERIES_KEY;
use crate::statistics::field_names::FOOTER_KEY;
use crate::statistics::footer::is_all_null;
use crate::words::directory::WORDS_KEY;
use crate::{LakeError, derived};

/// The key, in the metadata of a field, of the string that all rows of the file have.
pub const ONLY_VALUE_KEY: &str = "watershed.only_value";

/// The key, in the metadata of the schema, of the first and the last `timestamp`.
const TIME_BOUNDS_KEY: &str = "watershed.time_bounds";

/// The compressed size up to which a dictionary is worth keeping.
const DICTIONARY_BYTES_MAX: i64 = 16 << 10;

pub(super) fn reduce(
    footer: ParquetMetaData,
    table: &TableMetadata,
) -> std::result::Result<ParquetMetaData, LakeError> {
    let (file, mut whole) = (&footer.file_metadata().clone(), footer.into_builder());
    let groups = whole.take_row_groups();
    let (mut kept, mut fields) = (Vec::new(), Vec::new());
    let derived = derived::names(file);
    for (id, found) in file_columns::by_id(table, file.schema_descr())? {
        let leaf = found.leaves.start;
        let name = crate::schema::column(id).map(Column::name);
        let name = name.or_else(|| derived.get(&id).map(String::as_str));
        if let Some(name) = name.filter(|_| !found.is_nested)
            && (kept.is_empty()
                || derived.contains_key(&id)
                || !groups.iter().all(|group| is_all_null(group.column(leaf))))
        {
            kept.push(leaf);
            fields.push(renamed(&file.schema_descr().column(leaf), name)?);
        }
    }
    let root = Type::group_type_builder(file.schema().name()).with_fields(fields);
    let schema = Arc::new(SchemaDescriptor::new(Arc::new(root.build()?)));
    let reduced = |(group, ordinal): (RowGroupMetaData, i16)| {
        RowGroupMetaData::builder(Arc::clone(&schema))
            .set_num_rows(group.num_rows())
            .set_total_byte_size(group.total_byte_size())
            .set_ordinal(ordinal)
            .set_column_metadata(select(group.into_builder().take_columns(), &kept))
            .build()
    };
    let groups = groups
        .into_iter()
        .zip(0..)
        .map(reduced)
        .collect::<Result<Vec<_>>>()?;
    let values = file.key_value_metadata().into_iter().flatten();
    let values = values
        .filter(|entry| [FOOTER_KEY, WORDS_KEY, SERIES_KEY].contains(&entry.key.as_str()))
        .cloned();
    let file = FileMetaData::new(
        file.version(),
        file.num_rows(),
        file.created_by().map(str::to_owned),
        Some(
            values
                .chain([arrow_schema(&schema, &groups, derived::repeats(file))?])
                .collect(),
        ),
        schema,
        file.column_orders()
            .map(|orders| select(orders.clone(), &kept)),
    );
    Ok(ParquetMetaDataBuilder::new(file)
        .set_row_groups(groups)
        .set_column_index(
            whole
                .take_column_index()
                .map(|index| select_each(index, &kept)),
        )
        .set_offset_index(
            whole
                .take_offset_index()
                .map(|index| select_each(index, &kept)),
        )
        .build())
}

fn renamed(leaf: &ColumnDescriptor, name: &str) -> Result<TypePtr> {
    if leaf.name() == name {
        return Ok(leaf.self_type_ptr());
    }
    let builder = Type::primitive_type_builder(name, leaf.physical_type())
        .with_repetition(leaf.self_type().get_basic_info().repetition())
        .with_logical_type(leaf.logical_type_ref().cloned())
        .with_converted_type(leaf.converted_type())
        .with_length(leaf.type_length());
    builder.build().map(Arc::new)
}

fn select<T>(all: Vec<T>, leaves: &[usize]) -> Vec<T> {
    let mut all = Vec::from_iter(all.into_iter().map(Some));
    // The cache counts the capacity.
    let mut kept = Vec::with_capacity(leaves.len());
    kept.extend(leaves.iter().filter_map(|leaf| all.get_mut(*leaf)?.take()));
    kept
}

fn select_each<T>(groups: Vec<Vec<T>>, leaves: &[usize]) -> Vec<Vec<T>> {
    groups
        .into_iter()
        .map(|group| select(group, leaves))
        .collect()
}

fn arrow_schema(
    schema: &SchemaDescriptor,
    groups: &[RowGroupMetaData],
    repeats: BTreeMap<String, String>,
) -> Result<KeyValue> {
    let mut fields = parquet_to_arrow_schema(schema, None)?.fields().to_vec();
    for (leaf, field) in fields.iter_mut().enumerate() {
        let column = Column::from_name(field.name());
        // Bounds and Bloom filters are not applied to dictionaries.
        let is_pruned = column.is_some_and(|one| one == Column::Ns || FILTERED.contains(&one));
        if field.data_type() == &DataType::Utf8
            && !is_pruned
            && groups
                .iter()
                .all(|group| has_small_dictionary(group.column(leaf)))
        {
            let (keys, values) = (DataType::Int32, DataType::Utf8);
            let only = only_value(groups, leaf).map(|value| (ONLY_VALUE_KEY.into(), value.into()));
            let keyed = Field::new_dictionary(field.name(), keys, values, field.is_nullable());
            *field = Arc::new(keyed.with_metadata(only.into_iter().collect()));
        } else if let Some(ours) = column.map(|one| Arc::clone(&schema_of(&[one]).fields()[0]))
            && is_same_type(ours.data_type(), field.data_type())
        {
            // Any difference, even in metadata, would add a cast.
            *field = ours;
        }
    }
    let time = schema_of(&[Column::Timestamp]);
    let times = fields.iter().position(|field| *field == time.fields()[0]);
    let times = times.and_then(|leaf| bounds(groups, leaf));
    let times = times.map(|(first, last)| (TIME_BOUNDS_KEY.into(), format!("{first} {last}")));
    let schema = Schema::new_with_metadata(fields, repeats.into_iter().chain(times).collect());
    let encoded = encode_arrow_schema(&schema);
    Ok(KeyValue::new(ARROW_SCHEMA_META_KEY.to_owned(), encoded))
}

/// The first and the last `timestamp` of a file in microseconds, if every row has one. The schema is
/// that of [`crate::Pinned::scan_footer`].
#[must_use]
pub fn time_bounds(file: &Schema) -> Option<(i64, i64)> {
    let (first, last) = file.metadata().get(TIME_BOUNDS_KEY)?.split_once(' ')?;
    first.parse().ok().zip(last.parse().ok())
}

fn bounds(groups: &[RowGroupMetaData], leaf: usize) -> Option<(i64, i64)> {
    let all = (i64::MAX, i64::MIN);
    groups.iter().try_fold(all, |(first, last), group| {
        match group.column(leaf).statistics()? {
            Statistics::Int64(of) if of.null_count_opt() == Some(0) => {
                Some((first.min(*of.min_opt()?), last.max(*of.max_opt()?)))
            }
            _ => None,
        }
    })
}

/// Equal bounds prove the value even if the writer truncates long ones.
fn only_value(groups: &[RowGroupMetaData], leaf: usize) -> Option<&str> {
    let mut values = groups.iter().map(|group| {
        let statistics = group.column(leaf).statistics()?;
        let min = statistics.min_bytes_opt()?;
        (statistics.null_count_opt() == Some(0) && statistics.max_bytes_opt() == Some(min))
            .then_some(min)
    });
    let first = values.next()??;
    let is_same = values.all(|value| value == Some(first));
    str::from_utf8(first).ok().filter(|_| is_same)
}

/// The two spell the time zone UTC differently.
fn is_same_type(ours: &DataType, stored: &DataType) -> bool {
    match (ours, stored) {
        (DataType::Timestamp(unit, Some(_)), DataType::Timestamp(other, Some(_))) => unit == other,
        _ => ours == stored,
    }
}

fn has_small_dictionary(chunk: &ColumnChunkMetaData) -> bool {
    let pages = chunk.page_encoding_stats_mask();
    pages.is_some_and(|pages| pages.is_only(Encoding::RLE_DICTIONARY))
        && !is_all_null(chunk)
        && chunk
            .dictionary_page_offset()
            .is_some_and(|offset| chunk.data_page_offset() - offset <= DICTIONARY_BYTES_MAX)
}
