//! A change in the form that all CDC formats are read into, and its columns.

use std::borrow::Cow;

use watershed_schema::Column;

use super::SOURCE;
use super::documents::Documents;
use super::position::Position;
use super::twins::Twins;
use crate::Fault;
use crate::rows::Row;
use crate::trace_context::TraceParent;

/// The kind of change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Insert,
    Update,
    Delete,
    /// It was there when the capture began.
    Read,
    Truncate,
    /// An insert or an update: a flattened record without `__op` does not say which.
    Upsert,
    /// Changes are missing here.
    Gap,
}

impl Operation {
    fn as_str(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::Read => "READ",
            Self::Truncate => "TRUNCATE",
            Self::Upsert => "UPSERT",
            Self::Gap => "GAP",
        }
    }
}

/// A change of one row.
pub(super) struct Change<'a> {
    pub(super) operation: Operation,
    pub(super) system: Cow<'a, str>,
    /// Which of several databases of that system, as far as the sender says: LSNs of two clusters may be equal.
    pub(super) server: String,
    /// The schema, or the database where there are none.
    pub(super) database: Option<Cow<'a, str>>,
    pub(super) table: Option<Cow<'a, str>>,
    pub(super) key: Option<String>,
    /// Whether key and position together identify the change. Otherwise its content counts too.
    pub(super) is_key_unique: bool,
    /// Whether the row may have a key that the sender has left out.
    pub(super) lacks_key: bool,
    /// Its number among the changes at one place, or in its transaction.
    pub(super) ordinal: Option<i64>,
    pub(super) before: Option<Cow<'a, str>>,
    pub(super) after: Option<Cow<'a, str>>,
    pub(super) documents: Documents<'a>,
    pub(super) position: Option<Position>,
    pub(super) transaction: Option<Cow<'a, str>>,
    pub(super) version: Option<i64>,
    pub(super) at: Option<i64>,
    pub(super) trace: TraceParent<'a>,
    pub(super) session: Option<Cow<'a, str>>,
    /// The fields without a column.
    pub(super) context: Option<String>,
}

impl Change<'_> {
    pub(super) fn write(self, row: &mut Row<'_, '_>, twins: &mut Twins) -> Result<(), Fault> {
        let table = self.table.as_deref().unwrap_or("unknown");
        self.write_id(table, row, twins);
        let is_gap = self.operation == Operation::Gap;
        row.name(
            &[
                if is_gap { SOURCE } else { table },
                ".",
                self.operation.as_str(),
            ]
            .concat(),
        );
        // A gap without a table concerns all.
        let shown = (!is_gap || self.table.is_some()).then_some(table);
        row.time(self.at)?;
        self.trace.write(row);
        row.text(Column::SessionId, self.session);
        row.text(Column::TransactionId, self.transaction);
        row.text(Column::ResourceType, shown);
        row.text(
            Column::ResourceId,
            self.key
                .as_ref()
                .map(|key| row.owned(&[table, "/", key].concat())),
        );
        row.text(Column::DbSystem, Some(self.system));
        row.text(Column::DbName, self.database);
        row.text(Column::DbTable, shown);
        row.text(Column::DbOperation, Some(self.operation.as_str()));
        row.text(Column::DbRowId, self.key);
        row.text(Column::DbLsn, self.position.map(|position| position.text));
        row.int(Column::DbVersion, self.version);
        let [before, after] =
            [self.before, self.after].map(|image| image.map(|row| self.documents.embed(row)));
        row.composed(Column::DbBefore, before.as_deref());
        row.composed(Column::DbAfter, after.as_deref());
        row.data(after.or(before).map(Cow::into_owned));
        row.composed(Column::Context, self.context);
        Ok(())
    }

    /// A place in the database's log makes a change recognised however often it is delivered.
    fn write_id(&self, table: &str, row: &mut Row<'_, '_>, twins: &mut Twins) {
        let Some(position) = &self.position else {
            return row.id_of_position(self.at);
        };
        let (database, key) = (
            self.database.as_deref().unwrap_or_default(),
            self.key.as_deref().unwrap_or_default(),
        );
        let group = format!("{}/{}/{database}/{}", self.system, self.server, table);
        let place = [self.operation.as_str(), &position.text, &position.within];
        let named = [&[SOURCE, &group, key][..], &place].concat();
        let which = self.which(&named, twins);
        row.id_of(&group, &[&named[..], &[&which]].concat());
    }

    /// One record of PostgreSQL's log may hold many rows (`COPY`), and a snapshot is read at one place. A key tells rows
    /// apart; without one it is what they say and, where the sender counts, their number.
    fn which(&self, named: &[&str], twins: &mut Twins) -> String {
        if self.is_key_unique && self.key.is_some() {
            return String::new();
        }
        let content = self
            .after
            .as_deref()
            .or(self.before.as_deref())
            .unwrap_or_default();
        let which = format!("{}/{content}", self.ordinal.unwrap_or_default());
        match self.ordinal {
            Some(_) => which,
            None => twins.apart(named, which),
        }
    }
}
