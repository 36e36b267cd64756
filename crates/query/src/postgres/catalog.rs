//! `pg_catalog` and `information_schema`, made for each statement that reads them.
//!
//! They show the columns of our tables and the client's own names and settings, and never read
//! stored data. They are the views in `views.sql`, and the [`fixed`] tables.

mod fixed;
pub(super) mod functions;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, BooleanArray, Int32Array, RecordBatch, StringArray, UInt32Array};
use arrow::datatypes::{DataType, Field};
use datafusion::catalog::TableProvider;
use datafusion::common::Result;
use datafusion::datasource::empty::EmptyTable;
use datafusion::datasource::{MemTable, ViewTable};
use datafusion::execution::SessionState;
use watershed_pgtypes::type_oid;
use watershed_schema::arrow::data_type;
use watershed_schema::{Column, Kind};

use self::fixed::{FIXED, TYPES};
use super::variables::Variables;
use crate::scan::events::full_schema;

const TABLES: [(&str, i32); 2] = [("events", 16_384), ("persons", 16_385)];

/// The query of each view, by name.
static VIEWS: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
    let views = include_str!("views.sql").split("CREATE VIEW ").skip(1);
    views.filter_map(|view| view.split_once(" AS\n")).collect()
});

/// Whether there is such a table. Only those of `information_schema` have the schema in their name.
pub(super) fn has(name: &str) -> bool {
    VIEWS.contains_key(name) || FIXED.contains_key(name)
}

pub(super) fn is_empty(name: &str) -> bool {
    !VIEWS.contains_key(name) && FIXED.get(name).is_none_or(|rows| rows.num_rows() == 0)
}

pub(super) fn table_named(name: &str) -> Option<i32> {
    let name = name.rsplit('.').next()?.trim_matches('"');
    let mut tables = TABLES.into_iter().chain([("pg_class", 1_259)]);
    tables.find(|(known, _)| *known == name).map(|(_, oid)| oid)
}

pub(super) fn schema_named(name: &str) -> Option<i32> {
    let mut schemas = [("pg_catalog", 11), ("public", 2_200)].into_iter();
    schemas
        .find(|(known, _)| *known == name)
        .map(|(_, oid)| oid)
}

pub(super) fn type_named(name: &str) -> Option<i32> {
    let name = name.trim_start_matches("pg_catalog.");
    fixed::types().find_map(|(oid, known)| (known == name).then_some(oid))
}

/// Adds those of the tables that belong to the catalogs to a session.
pub(super) async fn register(
    state: &SessionState,
    tables: &[&str],
    variables: &Variables,
) -> Result<()> {
    let wanted: Vec<_> = tables.iter().filter(|name| has(name)).collect();
    if wanted.is_empty() {
        return Ok(());
    }
    let schema = state.schema_for_ref("any")?;
    let add = |name: &str, table| schema.register_table(name.to_owned(), table).map(drop);
    let (names, values): (Vec<_>, Vec<_>) = variables.settings.iter().cloned().unzip();
    let settings = [("name", texts(names)), ("setting", texts(values))];
    let login = [
        ("database_name", texts([&variables.database])),
        ("user_name", texts([&variables.user])),
    ];
    add("_settings", table(settings)?)?;
    add("_login", table(login)?)?;
    add("_columns", columns()?)?;
    add("_types", provider(&FIXED[TYPES])?)?;
    for name in wanted.into_iter().filter(|name| !schema.table_exist(name)) {
        let table: Arc<dyn TableProvider> = if let Some(sql) = VIEWS.get(name) {
            let plan = Box::pin(state.create_logical_plan(sql)).await?;
            Arc::new(ViewTable::new(plan, None))
        } else {
            provider(&FIXED[*name])?
        };
        add(name, table)?;
    }
    Ok(())
}

fn texts(values: impl IntoIterator<Item = impl AsRef<str>>) -> ArrayRef {
    Arc::new(StringArray::from_iter_values(values))
}

fn table<const N: usize>(columns: [(&str, ArrayRef); N]) -> Result<Arc<dyn TableProvider>> {
    provider(&RecordBatch::try_from_iter(columns)?)
}

fn provider(rows: &RecordBatch) -> Result<Arc<dyn TableProvider>> {
    Ok(match rows.num_rows() {
        0 => Arc::new(EmptyTable::new(rows.schema())),
        _ => Arc::new(MemTable::try_new(rows.schema(), vec![vec![rows.clone()]])?),
    })
}

/// The columns of `persons`. Planning that table would load the tenant's links between ids.
fn persons() -> Vec<Field> {
    let ids = DataType::new_list(DataType::Utf8, true);
    let columns = [
        ("person_id", DataType::Utf8),
        ("is_identified", DataType::Boolean),
        ("traits", DataType::Utf8),
        ("anonymous_ids", ids),
        ("first_seen", data_type(Kind::Time)),
        ("last_seen", data_type(Kind::Time)),
        ("events", DataType::Int64),
    ];
    (columns.map(|(name, kind)| Field::new(name, kind, true))).into()
}

fn columns() -> Result<Arc<dyn TableProvider>> {
    let events = full_schema();
    let events = events.fields().iter().map(|field| (**field).clone());
    let tables = TABLES.into_iter().zip([events.collect(), persons()]);
    let rows: Vec<((&str, i32), i32, Field)> = tables
        .flat_map(|(table, fields)| (1..).zip(fields).map(move |(at, field)| (table, at, field)))
        .collect();
    let fields = || rows.iter().map(|(.., field)| field);
    let oids: Int32Array = rows.iter().map(|(table, ..)| table.1).collect();
    let positions: Int32Array = rows.iter().map(|(_, position, _)| *position).collect();
    let types: UInt32Array = fields().map(|field| type_oid(field.data_type())).collect();
    let specs = rows.iter().map(|((table, _), _, field)| {
        let column = Column::from_name(field.name()).filter(|_| *table == "events");
        column.map(Column::spec)
    });
    let descriptions: StringArray = specs.clone().map(|spec| Some(spec?.doc)).collect();
    let required = specs.map(|spec| Some(spec.is_some_and(|spec| spec.required)));
    let required: BooleanArray = required.collect();
    table([
        ("description", Arc::new(descriptions)),
        ("table_oid", Arc::new(oids)),
        ("table_name", texts(rows.iter().map(|(table, ..)| table.0))),
        ("place", Arc::new(positions)),
        ("name", texts(fields().map(Field::name))),
        ("type_oid", arrow::compute::cast(&types, &DataType::Int32)?),
        ("is_required", Arc::new(required)),
    ])
}
