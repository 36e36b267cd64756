//! The name, the key and the columns with which the changes of each table are sent.

use std::collections::HashMap;
use std::sync::Arc;

use crate::catalog::{Catalog, Table};
use crate::change::{Change, Route, quoted};
use crate::selection::Selection;

/// The routes of dropped tables that are kept, because the log may still have their changes.
const DROPPED_MAX: usize = 10_000;

/// By schema and name; `None` for a table that is not selected.
#[derive(Default)]
pub(crate) struct Routes(HashMap<String, HashMap<String, Option<Arc<Route>>>>);

/// The members of a line that name a table.
pub(crate) fn target(schema: &str, table: &str) -> String {
    format!(r#","schema":{},"table":{}"#, quoted(schema), quoted(table))
}

fn all_quoted<T: AsRef<str>>(names: &[T]) -> Vec<String> {
    names.iter().map(|name| quoted(name.as_ref())).collect()
}

impl Routes {
    pub(crate) fn update(&mut self, catalog: &Catalog, selection: &Selection) {
        if self.0.values().map(HashMap::len).sum::<usize>() > catalog.tables.len() + DROPPED_MAX {
            self.0.clear();
        }
        for table in catalog.tables.values() {
            let route = catalog.target(table, selection).map(|to| Route {
                target: target(&to.schema, &to.name),
                partition: match to.oid == table.oid {
                    true => String::new(),
                    false => format!(r#","partition":{}"#, quoted(&table.name)),
                },
                oid: table.oid,
                target_oid: to.oid,
                excluded: all_quoted(&selection.excluded_columns(&catalog.names(table))),
                key: all_quoted(table.key()),
                is_key_of_index: !table.index_key.is_empty(),
            });
            let of_schema = self.0.entry(table.schema.clone()).or_default();
            of_schema.insert(table.name.clone(), route.map(Arc::new));
        }
    }

    /// `None` if no catalog has had the table.
    pub(crate) fn get(&self, schema: &str, table: &str) -> Option<Option<&Arc<Route>>> {
        Some(self.0.get(schema)?.get(table)?.as_ref())
    }
}

/// The route of a table that was dropped or renamed before the catalog was read.
pub(crate) fn of_unknown(schema: &str, table: &str, selection: &Selection) -> Option<Arc<Route>> {
    selection.target(&[(schema, table)])?;
    Some(Arc::new(Route {
        target: target(schema, table),
        excluded: all_quoted(&selection.excluded_columns(&[(schema, table)])),
        ..Route::default()
    }))
}

/// The tables that such a one may have been, or have been a partition of: those with its columns.
/// They matter if they are selected in another way, because its change would be lost or revealed.
pub(crate) fn rivals<'a>(
    change: &Change<'_>,
    catalog: &'a Catalog,
    selection: &Selection,
) -> Vec<&'a Table> {
    let own = [(&*change.schema, &*change.table)];
    let treatment = |names: &[(&str, &str)]| {
        (
            selection.target(names).is_some(),
            all_quoted(&selection.excluded_columns(names)),
        )
    };
    let is_rival = |table: &&Table| {
        let has = |name: &str| {
            table
                .columns
                .iter()
                .any(|column| quoted(&column.name) == name)
        };
        table.parent.is_none()
            && (change.action != 'I' || change.new.len() == table.columns.len())
            && change
                .new
                .iter()
                .chain(&change.old)
                .all(|field| has(field.name))
            && treatment(&catalog.names(table)) != treatment(&own)
    };
    // Only an insert and an update have the columns. The row of a deletion had an insert.
    let tables = catalog.tables.values().filter(|_| !change.new.is_empty());
    tables.filter(is_rival).collect()
}
