//! The publications that `pgoutput` sends.
//!
//! PostgreSQL refuses the application's updates and deletions of a table that is published for them and
//! has no replica identity. So the command has two publications of its own, which name their tables:
//! one for inserts, and one for the updates and deletions of the tables that have an identity.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use watershed_schema::sql::literal;

use crate::PumpError;
use crate::catalog::{Catalog, Table};
use crate::connection::Connection;
use crate::selection::Selection;

/// From this release on, generated columns can be published, and those of an identity must be.
pub(crate) const GENERATED_VERSION: u32 = 180_000;
const GENERATED: &str = "publish_generated_columns = stored";

pub(crate) fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// The names of a slot's own publications. A name has up to 63 bytes.
pub(crate) fn own_names(slot: &str) -> Vec<String> {
    Vec::from(["inserts", "updates"].map(|kind| format!("watershed-{slot:.45}-{kind}")))
}

#[derive(Debug, Deserialize)]
pub(crate) struct Publication {
    pub(crate) name: String,
    pub(crate) has_inserts: bool,
    /// Updates and deletions.
    pub(crate) has_updates: bool,
    pub(crate) is_owned: bool,
    lacks_generated: bool,
    /// The tables that it names.
    members: BTreeSet<u32>,
    /// The tables that a publication of the user comes to.
    #[serde(default)]
    tables: Vec<Published>,
}

/// A table in a publication, and the parts of it that are sent.
#[derive(Debug, Deserialize)]
pub(crate) struct Published {
    oid: u32,
    pub(crate) columns: Option<Vec<String>>,
    pub(crate) condition: Option<String>,
}

impl Publication {
    /// Those of `names` that exist, in that order.
    pub(crate) async fn read(
        sql: &mut Connection,
        names: &[String],
        are_own: bool,
    ) -> Result<Vec<Self>, PumpError> {
        let mut found = Vec::new();
        for name in names {
            // `to_jsonb` gives null for the columns that an earlier release lacks.
            let query = format!(
                "SELECT json_build_object('name', pubname, 'has_inserts', pubinsert, 'has_updates', pubupdate AND pubdelete,
                  'is_owned', pg_has_role(pubowner, 'USAGE'), 'lacks_generated', coalesce(to_jsonb(p)->>'pubgencols' = 'n', false),
                  'members', (SELECT coalesce(json_agg(prrelid::int8), '[]') FROM pg_publication_rel WHERE prpubid = p.oid),
                  'tables', (SELECT coalesce(json_agg(json_build_object('oid', c.oid::int8, 'columns', to_jsonb(t)->'attnames',
                      'condition', to_jsonb(t)->'rowfilter')), '[]')
                    FROM pg_publication_tables t JOIN pg_namespace n ON n.nspname = t.schemaname
                      JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename
                    WHERE t.pubname = p.pubname AND NOT {are_own}))
                FROM pg_publication p WHERE pubname = {}",
                literal(name)
            );
            found.extend(sql.values::<Self>(&query).await?);
        }
        for publication in &mut found {
            (publication.members).extend(publication.tables.iter().map(|table| table.oid));
        }
        Ok(found)
    }

    pub(crate) fn covers(&self, table: &Table, catalog: &Catalog) -> bool {
        let lineage = catalog.lineage(table);
        lineage.iter().any(|it| self.members.contains(&it.oid))
    }

    /// The columns and rows that a publication of the user sends of a table.
    pub(crate) fn part_of(&self, table: &Table, catalog: &Catalog) -> Option<&Published> {
        let lineage = catalog.lineage(table);
        (self.tables.iter()).find(|published| lineage.iter().any(|it| it.oid == published.oid))
    }
}

/// A statement that brings an own publication up to date.
pub(crate) struct Step<'a> {
    pub(crate) statement: String,
    /// Whether the role may run it.
    pub(crate) is_allowed: bool,
    /// The table whose changes were not sent before it.
    pub(crate) opens: Option<&'a Table>,
}

/// The steps to the own publications that a selection needs. `found` has those that exist.
pub(crate) fn steps<'a>(
    names: &[String],
    found: &[Publication],
    (catalog, selection): (&'a Catalog, &Selection),
    version: u32,
) -> Vec<Step<'a>> {
    let (mut additions, mut removals) = (Vec::new(), Vec::new());
    let actions = ["insert, truncate", "update, delete"];
    for ((name, wanted), actions) in names.iter().zip(wanted(catalog, selection)).zip(actions) {
        let (old, name) = (found.iter().find(|it| it.name == *name), identifier(name));
        let Some(old) = old else {
            additions.push(creation(&name, &wanted, actions, version));
            continue;
        };
        let alter = |change: String, is_allowed: bool, opens| Step {
            statement: format!("ALTER PUBLICATION {name} {change}"),
            is_allowed: is_allowed && old.is_owned,
            opens,
        };
        if old.lacks_generated {
            additions.push(alter(format!("SET ({GENERATED})"), true, None));
        }
        for table in wanted.values().filter(|it| !old.members.contains(&it.oid)) {
            let is_new = catalog.leaves(table).any(|leaf| !old.covers(leaf, catalog));
            let change = format!("ADD TABLE ONLY {}", table.sql);
            additions.push(alter(change, table.is_owned, is_new.then_some(*table)));
        }
        let stale = old.members.iter().filter(|oid| !wanted.contains_key(oid));
        for table in stale.filter_map(|oid| catalog.tables.get(oid)) {
            removals.push(alter(format!("DROP TABLE ONLY {}", table.sql), true, None));
        }
    }
    // Partitions are added before their parent goes.
    additions.extend(removals);
    additions
}

fn creation<'a>(
    name: &str,
    tables: &BTreeMap<u32, &Table>,
    actions: &str,
    version: u32,
) -> Step<'a> {
    let list = Vec::from_iter(tables.values().map(|table| format!("ONLY {}", table.sql)));
    let list = match list.join(", ") {
        none if none.is_empty() => none,
        list => format!(" FOR TABLE {list}"),
    };
    let generated = (version >= GENERATED_VERSION).then(|| format!(", {GENERATED}"));
    let generated = generated.unwrap_or_default();
    Step {
        statement: format!(
            "CREATE PUBLICATION {name}{list} WITH (publish = '{actions}'{generated})"
        ),
        is_allowed: tables.values().all(|table| table.is_owned),
        opens: None,
    }
}

/// The tables of the publications for inserts and for updates.
fn wanted<'a>(catalog: &'a Catalog, selection: &Selection) -> [BTreeMap<u32, &'a Table>; 2] {
    let (mut inserts, mut updates) = (BTreeMap::new(), BTreeMap::new());
    let selected = catalog.selected(selection).into_values();
    for (table, leaves) in selected.filter(|(table, _)| table.is_logged) {
        inserts.insert(table.oid, table);
        // A later partition inherits the primary key, but no other identity.
        let is_inherited = table.has_key_identity && table.index_key.is_empty();
        if is_inherited && catalog.leaves(table).all(Table::can_publish_updates) {
            updates.insert(table.oid, table);
        } else {
            let safe = leaves
                .into_iter()
                .filter(|it| it.is_logged && it.can_publish_updates());
            updates.extend(safe.map(|leaf| (leaf.oid, leaf)));
        }
    }
    [inserts, updates]
}
