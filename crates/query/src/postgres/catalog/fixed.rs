//! The tables of `pg_catalog` that are the same for every client. Most are empty.
//!
//! A line of `columns.txt` is a table and its columns, with their types unless they are texts. The
//! other text files are rows of PostgreSQL 15, as `psql --no-align --tuples-only` prints them.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use arrow::array::{Array as _, AsArray as _, RecordBatch, StringArray, new_empty_array};
use arrow::compute::cast;
use arrow::datatypes::{Field, Int32Type, Schema};
use watershed_pgtypes::Type;

pub(super) const TYPES: &str = "pg_type";
const KEYWORDS: &str = "pg_get_keywords";

/// The tables, by name.
pub(super) static FIXED: LazyLock<BTreeMap<&str, RecordBatch>> = LazyLock::new(|| {
    let tables = include_str!("columns.txt").lines().map(|line| {
        let (name, columns) = line.split_once(' ')?;
        Some((name, table(name, columns)?))
    });
    let tables: Option<_> = tables.collect();
    tables.expect("invariant: the files of the catalogs are valid")
});

fn table(name: &str, columns: &str) -> Option<RecordBatch> {
    let rows = match name {
        TYPES => include_str!("pg_type.txt"),
        KEYWORDS => include_str!("pg_get_keywords.txt"),
        "pg_am" => include_str!("pg_am.txt"),
        _ => "",
    };
    let mut rows = Vec::from_iter(rows.lines().map(|row| row.split('|')));
    let (mut fields, mut arrays) = (Vec::new(), Vec::new());
    for column in columns.split(' ') {
        let (name, kind) = column.split_once(':').unwrap_or((column, "text"));
        let kind = Type::named(kind)?.arrow();
        let cells = rows
            .iter_mut()
            .map(|row| row.next().filter(|cell| !cell.is_empty()));
        let cells = StringArray::from_iter(cells);
        let values = match cells.is_empty() {
            true => new_empty_array(&kind),
            false => cast(&cells, &kind).ok()?,
        };
        fields.push(Field::new(
            name,
            kind,
            values.is_empty() || values.null_count() > 0,
        ));
        arrays.push(values);
    }
    RecordBatch::try_new(Arc::new(Schema::new(fields)), arrays).ok()
}

fn texts(table: &str, column: &str) -> impl Iterator<Item = &'static str> + use<> {
    let tables: &'static BTreeMap<_, _> = &FIXED;
    tables[table][column].as_string::<i32>().iter().flatten()
}

/// The object id and the name of each type.
pub(super) fn types() -> impl Iterator<Item = (i32, &'static str)> {
    let oids = FIXED[TYPES]["oid"].as_primitive::<Int32Type>();
    oids.values().iter().copied().zip(texts(TYPES, "typname"))
}

/// The keywords that need quotes to be a name in some places.
pub(super) fn reserved_words() -> impl Iterator<Item = &'static str> {
    let words = texts(KEYWORDS, "word").zip(texts(KEYWORDS, "catcode"));
    words.filter_map(|(word, category)| (category != "U").then_some(word))
}
