//! Removes fields from events, with every copy that a source has made of them (`docs/reference/policies.md`).
//!
//! `copies` lists the copies. A test puts a marker into each field of each source's examples, and
//! fails for a copy that the list lacks.

mod copies;
mod cut;
mod follow;
mod json;
mod path;
mod rewrite;

use std::sync::OnceLock;

use watershed_schema::{Column, Kind};

use copies::Copy;
pub use follow::Removal;
pub use json::{Members, object};
use path::Path;
pub use rewrite::{Edits, Rewriter};

/// A column, or members of its JSON.
#[derive(Clone, Debug)]
pub struct Field {
    paths: Vec<Path<'static>>,
    /// Whether the caller removes the field itself, so that only its copies are left.
    is_gone: bool,
    /// The copies that its removal can reach.
    reach: OnceLock<Vec<&'static Copy>>,
}

impl PartialEq for Field {
    fn eq(&self, other: &Self) -> bool {
        self.paths == other.paths
    }
}

impl Field {
    fn new(paths: Vec<Path<'static>>, is_gone: bool) -> Self {
        let reach = OnceLock::new();
        Self {
            paths,
            is_gone,
            reach,
        }
    }

    /// Reads a name such as `http_query` or `attributes.http.request.header.*`.
    ///
    /// # Errors
    /// The reason why it is no field that can be removed.
    pub fn read(name: &str) -> Result<Self, String> {
        let (head, pattern) = name.split_once('.').unwrap_or((name, ""));
        let has_paths = |column: &Column| matches!(column.kind(), Kind::Json | Kind::Payload);
        let column = Column::from_name(head)
            .filter(|column| head == name || !pattern.is_empty() && has_paths(column))
            .ok_or_else(|| {
                format!(
                    "{name:?} is not a column or a path in one; did you mean attributes.{name}?"
                )
            })?;
        if column.is_essential() {
            return Err(format!("every event needs {name}"));
        }
        let mut patterns = vec![pattern.to_owned(), path::without_brackets(pattern)];
        patterns.dedup();
        let paths = patterns.into_iter().map(|one| Path::new(column, one));
        Ok(Self::new(paths.collect(), false))
    }

    /// The fields with copies that redaction removes by these keys, if there are any. `is_key` tells
    /// the members that the keys name.
    pub(crate) fn of_keys(keys: &[String], is_key: impl Fn(&str) -> bool) -> Option<Self> {
        let columns = keys.iter().filter_map(|key| Column::from_name(key));
        let mut paths = Vec::from_iter(columns.map(|column| Path::new(column, "")));
        paths.extend(
            copies::all()
                .iter()
                .flat_map(|copy| copy.named(keys, &is_key)),
        );
        (!paths.is_empty()).then(|| Self::new(paths, true))
    }
}
