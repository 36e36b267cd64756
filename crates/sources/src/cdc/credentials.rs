//! Takes credentials out of the changes of database rows, whichever source has made them.
//!
//! A credential becomes a marker. One that is the row's key becomes a digest, so that the row keeps
//! its history. Others get none: a sender could find a short one by sending all its possible values.

mod names;
mod scan;

use std::collections::{BTreeSet, HashMap};

use watershed_schema::wire::Malformed;
use watershed_schema::{BatchError, Column, EventBatch, EventType, Row};

use crate::json::{self, Object};
use crate::removal::{Edits, Rewriter};
use names::{Secrecy, is_kept};
pub use names::{Shape, is_hidden};
use scan::{Fate, HIDDEN, Member};

/// The start of a digest.
const DIGEST: &str = "hmac:";
/// The names whose secrecy is remembered within a batch.
const NAMES_MAX: usize = 4_096;

/// The rules of one tenant.
pub struct Credentials<'a> {
    /// The `keep_columns` of its policies.
    pub kept: &'a [String],
    /// The keyed digest of a text, if the node has the key.
    pub digest: &'a dyn Fn(&str) -> Option<[u8; 16]>,
}

/// The reason why a batch cannot be stored.
#[derive(Debug, thiserror::Error)]
pub enum Unhidden {
    /// The key of a row is a credential, and there was no key for its digest.
    #[error("the key of digests is missing")]
    NoKey,
    /// The batch has become too large.
    #[error(transparent)]
    Batch(#[from] BatchError),
}

impl From<Malformed> for Unhidden {
    fn from(error: Malformed) -> Self {
        Self::Batch(error.into())
    }
}

impl Credentials<'_> {
    /// Hides those of a batch. Ids stay, so that a retry is recognised.
    ///
    /// # Errors
    /// [`Unhidden`].
    pub fn hide(&self, batch: &mut EventBatch) -> Result<(), Unhidden> {
        let (mut names, mut rewriter) = (Names::default(), None::<Rewriter<'_>>);
        for (at, row) in batch.rows().enumerate() {
            let edits = self.edits(row, &mut names)?;
            if rewriter.is_none() && edits != Edits::default() {
                let rewriter = rewriter.insert(Rewriter::new(batch));
                (batch.rows().take(at)).try_for_each(|row| rewriter.add(row, &Edits::default()))?;
            }
            if let Some(rewriter) = &mut rewriter {
                rewriter.add(row, &edits)?;
            }
        }
        if let Some(rewritten) = rewriter.map(Rewriter::finish).transpose()? {
            *batch = rewritten;
        }
        Ok(())
    }

    fn edits(&self, row: Row<'_>, names: &mut Names) -> Result<Edits<'static>, Unhidden> {
        let (mut edits, unchanged) = (Edits::default(), Edits::default());
        let text = |column| unchanged.result(row, column);
        if text(Column::EventType)?.as_deref() != Some(EventType::Cdc.as_str()) {
            return Ok(edits);
        }
        let (table, key) = (text(Column::DbTable)?, text(Column::DbRowId)?);
        let key = key.as_deref().unwrap_or_default();
        let composite = key.starts_with('{').then(|| Object::parse(key)).flatten();
        let members = composite.iter().flat_map(Object::members);
        let mut change = Change {
            rules: self,
            names,
            table: table.as_deref().unwrap_or_default(),
            key,
            key_names: members.map(|(name, _)| name.to_owned()).collect(),
            lacks_key: false,
        };
        for column in [Column::DbBefore, Column::DbAfter, Column::Data] {
            let hidden = text(column)?.and_then(|json| change.row(&json));
            hidden.into_iter().for_each(|json| edits.set(column, json));
        }
        let new_key = match composite {
            Some(_) => change.row(key),
            None => change.is_key_secret().then(|| change.digest(key)),
        };
        let (has_hidden, hides_key) = (edits != unchanged, new_key.is_some());
        if let Some(new_key) = new_key {
            let resource = text(Column::ResourceId)?.filter(|id| id.contains(key));
            let resource = resource.map(|id| match id.strip_suffix(key) {
                Some(start) => [start, &new_key].concat(),
                None => id.replace(key, &new_key),
            });
            (resource.into_iter()).for_each(|id| edits.set(Column::ResourceId, id));
            edits.set(Column::DbRowId, new_key);
        }
        let mut in_context = |member: &Member<'_>| match member.name {
            // These have the names of columns, but not their values.
            "types" | "cut" if member.is_column => Fate::Kept,
            "key" if hides_key => Fate::Replaced(HIDDEN.to_owned()),
            // MySQL's statement.
            "query" if has_hidden && member.rest.starts_with('"') => Fate::Replaced(HIDDEN.into()),
            _ => change.fate(&Member {
                is_column: false,
                ..*member
            }),
        };
        let context = text(Column::Context)?.and_then(|it| scan::replaced(&it, &mut in_context));
        (context.into_iter()).for_each(|json| edits.set(Column::Context, json));
        if change.lacks_key {
            return Err(Unhidden::NoKey);
        }
        Ok(edits)
    }
}

/// The secrecy of names, by table and name.
#[derive(Default)]
struct Names {
    known: HashMap<String, Secrecy, foldhash::fast::RandomState>,
    wanted: String,
}

impl Names {
    fn secrecy(&mut self, table: &str, name: &str) -> Secrecy {
        // No table with rules of its own has a longer name, and each member would pay for it.
        let table = Some(table).filter(|it| it.len() <= 64).unwrap_or_default();
        self.wanted.clear();
        self.wanted.extend([table, "\0", name]);
        if let Some(known) = self.known.get(&self.wanted) {
            return *known;
        }
        let secrecy = Secrecy::of(table, name);
        if self.known.len() < NAMES_MAX {
            self.known.insert(self.wanted.clone(), secrecy);
        }
        secrecy
    }
}

/// The work on one event.
struct Change<'a> {
    rules: &'a Credentials<'a>,
    names: &'a mut Names,
    table: &'a str,
    key: &'a str,
    /// The columns of a composite key, or the credential that was found to be the key.
    key_names: BTreeSet<String>,
    lacks_key: bool,
}

impl Change<'_> {
    fn row(&mut self, json: &str) -> Option<String> {
        scan::replaced(json, &mut |member| self.fate(member))
    }

    fn fate(&mut self, member: &Member<'_>) -> Fate {
        let (name, kept) = (member.name, self.rules.kept);
        let table = if member.is_column { self.table } else { "" };
        if is_kept(self.table, name, kept) {
            return Fate::Kept;
        }
        let secrecy = self.names.secrecy(table, name);
        if secrecy == Secrecy::None || !secrecy.hides(Shape::of(member.rest.as_bytes())) {
            return Fate::Searched;
        }
        let value = member.value();
        let value = json::string(value).unwrap_or(value.into());
        if member.is_column && value == self.key {
            self.key_names.insert(name.to_owned());
        }
        Fate::Replaced(match member.is_column && self.key_names.contains(name) {
            true => json::quoted(&self.digest(&value)),
            false => HIDDEN.to_owned(),
        })
    }

    /// A change need not have its key among its columns.
    fn is_key_secret(&mut self) -> bool {
        let shape = match self.key.parse::<i64>() {
            Ok(_) => Shape::Number,
            Err(_) => Shape::of(json::quoted(self.key).as_bytes()),
        };
        let keeps_any = self.rules.kept.iter().any(|kept| {
            let column = kept.rsplit('.').next().unwrap_or(kept);
            ["id", "sid", "key", "session_key"].contains(&column)
                && is_kept(self.table, column, self.rules.kept)
        });
        !self.key_names.is_empty() || self.names.secrecy(self.table, "").hides(shape) && !keeps_any
    }

    /// A digest stays as it is, as in an import of exported changes.
    fn digest(&mut self, value: &str) -> String {
        if value.starts_with(DIGEST) && value.len() == DIGEST.len() + 32 {
            return value.to_owned();
        }
        let digest = (self.rules.digest)(value);
        self.lacks_key |= digest.is_none();
        format!("{DIGEST}{}", hex::encode(digest.unwrap_or_default()))
    }
}
