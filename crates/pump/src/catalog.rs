//! The tables of the database, as its catalog has them now.

use std::collections::BTreeMap;

use serde::Deserialize;
use watershed_sources::cdc::credentials::Shape;

use crate::PumpError;
use crate::connection::Connection;
use crate::selection::Selection;

/// It takes no lock on a table. A key that is checked at the commit is no replica identity.
const TABLES: &str = "
WITH keys AS (
  SELECT indrelid, indisprimary, indisreplident, indimmediate AND indisvalid AS is_usable,
    (SELECT json_agg(attname ORDER BY attnum) FROM pg_attribute
     WHERE attrelid = indrelid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1])) AS names
  FROM pg_index WHERE indisprimary OR indisreplident)
SELECT json_build_object(
  'oid', c.oid::int8, 'schema', n.nspname, 'name', c.relname, 'sql', format('%I.%I', n.nspname, c.relname),
  'parent', (SELECT inhparent::int8 FROM pg_inherits WHERE inhrelid = c.oid AND c.relispartition),
  'attached_by', (SELECT xmin::text::int8 FROM pg_inherits WHERE inhrelid = c.oid AND c.relispartition AND age(xmin) >= 0),
  'is_partitioned', c.relkind = 'p', 'is_logged', c.relpersistence = 'p', 'is_full', c.relreplident = 'f',
  'primary_key', coalesce(p.names, '[]'), 'index_key', coalesce(i.names, '[]'),
  'has_key_identity', c.relreplident = 'd' AND coalesce(p.is_usable, false) OR coalesce(i.is_usable, false),
  'columns', (SELECT coalesce(json_agg(json_build_object('name', attname, 'oid', atttypid::int8,
      'kind', format_type(atttypid, atttypmod), 'generated', attgenerated::text) ORDER BY attnum), '[]')
    FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
  'file', c.relfilenode::int8, 'rows', greatest(c.reltuples, 0)::int8,
  'writes', pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid),
  'is_owned', pg_has_role(c.relowner, 'USAGE'), 'has_policies', row_security_active(c.oid),
  'is_readable', has_any_column_privilege(c.oid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE'))
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  LEFT JOIN keys p ON p.indrelid = c.oid AND p.indisprimary
  LEFT JOIN keys i ON i.indrelid = c.oid AND i.indisreplident AND c.relreplident = 'i'
WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND c.oid >= 16384 AND n.nspname <> 'information_schema'";

/// A table or a partition.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Table {
    pub(crate) oid: u32,
    pub(crate) schema: String,
    pub(crate) name: String,
    /// Its name in a statement.
    pub(crate) sql: String,
    pub(crate) parent: Option<u32>,
    /// The transaction that made it a partition, unless the ids have wrapped around since.
    attached_by: Option<u32>,
    pub(crate) is_partitioned: bool,
    pub(crate) is_logged: bool,
    /// Whether the log has the whole old row.
    pub(crate) is_full: bool,
    pub(crate) primary_key: Vec<String>,
    /// The columns of `REPLICA IDENTITY USING INDEX`.
    pub(crate) index_key: Vec<String>,
    pub(crate) has_key_identity: bool,
    pub(crate) columns: Vec<Column>,
    pub(crate) file: u32,
    /// An estimate.
    pub(crate) rows: u64,
    /// Its updates and deletions, from the server's statistics.
    pub(crate) writes: u64,
    pub(crate) is_owned: bool,
    /// Whether row-level security applies to this role.
    pub(crate) has_policies: bool,
    pub(crate) is_readable: bool,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// That of its type.
    pub(crate) oid: u32,
    pub(crate) kind: String,
    /// `s` for a stored one, `v` for a virtual one.
    pub(crate) generated: String,
}

impl Column {
    pub(crate) fn shape(&self) -> Shape {
        match self.kind.as_str() {
            "boolean" => Shape::Flag,
            "uuid" => Shape::Uuid,
            _ if crate::change::is_number(self.oid) => Shape::Number,
            _ => Shape::Other,
        }
    }
}

impl Table {
    /// The columns that identify a row. A deletion has only those of the replica identity.
    pub(crate) fn key(&self) -> &[String] {
        match self.index_key.is_empty() {
            true => &self.primary_key,
            false => &self.index_key,
        }
    }

    /// Whether the log names the row of an update or a deletion.
    pub(crate) fn has_identity(&self) -> bool {
        self.is_full || self.has_key_identity
    }

    /// Whether updates and deletions still work when they are published. PostgreSQL refuses them if
    /// the identity has a column that it cannot publish.
    pub(crate) fn can_publish_updates(&self) -> bool {
        let has_virtual = self.columns.iter().any(|column| column.generated == "v");
        self.has_identity() && !(self.is_full && has_virtual)
    }
}

/// The order of transaction ids, which wrap around.
fn precedes(xid: u32, other: u32) -> bool {
    xid.wrapping_sub(other).cast_signed() < 0
}

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    pub(crate) tables: BTreeMap<u32, Table>,
    /// The effects of all earlier transactions are in it.
    pub(crate) xmin: u32,
}

impl Catalog {
    pub(crate) async fn read(connection: &mut Connection) -> Result<Self, PumpError> {
        const XMIN: &str = "SELECT txid_snapshot_xmin(txid_current_snapshot()) % 4294967296";
        let xmin = connection.value(XMIN).await?;
        let tables = connection.values::<Table>(TABLES).await?.into_iter();
        let tables = tables.map(|table| (table.oid, table)).collect();
        Ok(Self { tables, xmin })
    }

    /// Whether it was read after the end of this transaction.
    pub(crate) fn has_seen(&self, xid: u32) -> bool {
        precedes(xid, self.xmin)
    }

    /// Whether the transaction `xid` or a later one has made `leaf` a partition of `target`.
    pub(crate) fn is_attached_since(&self, leaf: &Table, target: &Table, xid: u32) -> bool {
        let below = self.lineage(leaf).into_iter();
        (below.take_while(|it| it.oid != target.oid))
            .any(|it| it.attached_by.is_some_and(|by| !precedes(by, xid)))
    }

    /// A table, and then its parents.
    pub(crate) fn lineage<'a>(&'a self, table: &'a Table) -> Vec<&'a Table> {
        let parent = |child: &&Table| self.tables.get(&child.parent?);
        std::iter::successors(Some(table), parent).collect()
    }

    pub(crate) fn names<'a>(&'a self, table: &'a Table) -> Vec<(&'a str, &'a str)> {
        let lineage = self.lineage(table).into_iter();
        lineage.map(|it| (&*it.schema, &*it.name)).collect()
    }

    /// The table under whose name the changes of this one are sent, if they are.
    pub(crate) fn target<'a>(&'a self, table: &'a Table, by: &Selection) -> Option<&'a Table> {
        Some(self.lineage(table)[by.target(&self.names(table))?])
    }

    /// The selected tables by their ids, each with those that have its rows: itself, or its partitions.
    pub(crate) fn selected(&self, by: &Selection) -> BTreeMap<u32, (&Table, Vec<&Table>)> {
        let mut selected = BTreeMap::<_, (_, Vec<_>)>::new();
        for table in self.tables.values() {
            if let Some(target) = self.target(table, by) {
                let (_, leaves) = selected.entry(target.oid).or_insert((target, Vec::new()));
                leaves.extend((!table.is_partitioned).then_some(table));
            }
        }
        selected
    }

    /// The tables that hold the rows of this one.
    pub(crate) fn leaves<'a>(&'a self, of: &'a Table) -> impl Iterator<Item = &'a Table> {
        let all = self.tables.values().filter(move |_| of.is_partitioned);
        let is_inside = move |table: &&Table| self.lineage(table).iter().any(|it| it.oid == of.oid);
        (all.filter(is_inside).chain([of])).filter(|table| !table.is_partitioned)
    }
}
