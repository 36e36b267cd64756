//! Completion and multi-line input for the SQL prompt.

use rustyline::completion::Completer;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use watershed_schema::Column;

use crate::statements;

const KEYWORDS: &str = "events SELECT DISTINCT FROM WHERE GROUP ORDER HAVING LIMIT OFFSET JOIN UNION \
    WITH BETWEEN LIKE ILIKE NULL CASE WHEN THEN ELSE INTERVAL DESC DESCRIBE EXPLAIN";

pub(super) struct Sql {
    names: Vec<String>,
}

impl Sql {
    pub(super) fn new() -> Self {
        let columns = Column::ALL.iter().map(|column| column.name());
        let functions = watershed_node::sql_function_names()
            .iter()
            .map(|name| format!("{name}("));
        let mut names: Vec<String> = columns
            .chain(KEYWORDS.split(' '))
            .map(str::to_owned)
            .chain(functions)
            .collect();
        names.sort_unstable();
        names.dedup();
        Self { names }
    }
}

/// Whether the input is for the prompt itself and needs no semicolon.
pub(super) fn is_command(input: &str) -> bool {
    input.trim().starts_with('\\') || matches!(input.trim(), "quit" | "exit" | "help")
}

impl Completer for Sql {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &rustyline::Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let start = line[..cursor]
            .trim_end_matches(|next: char| next.is_ascii_alphanumeric() || next == '_')
            .len();
        let typed = &line[start..cursor];
        let matches = |name: &&String| {
            name.get(..typed.len())
                .is_some_and(|prefix| prefix.eq_ignore_ascii_case(typed))
        };
        Ok((start, self.names.iter().filter(matches).cloned().collect()))
    }
}

impl Validator for Sql {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let is_complete =
            is_command(context.input()) || statements::split(context.input()).1.is_none();
        Ok(if is_complete {
            ValidationResult::Valid(None)
        } else {
            ValidationResult::Incomplete
        })
    }
}

impl rustyline::hint::Hinter for Sql {
    type Hint = String;
}

impl rustyline::highlight::Highlighter for Sql {}

impl rustyline::Helper for Sql {}
