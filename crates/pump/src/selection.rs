//! The tables and columns that the flags name.

use crate::{PumpError, Settings};

/// A name in parts, such as `public.orders`. A part that is `None` matches any.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pattern {
    pub(crate) text: String,
    parts: Vec<Option<String>>,
}

impl Pattern {
    /// Reads a list as wal2json does: with commas between names, and `\` before a special character.
    fn list(text: &str) -> Vec<Self> {
        let patterns = split(text, ',').into_iter().map(str::trim);
        let pattern = |text: &str| Self {
            text: text.to_owned(),
            parts: match text {
                "*" => vec![None, None],
                _ => Vec::from_iter(split(text, '.').into_iter().map(part)),
            },
        };
        patterns.filter(|it| !it.is_empty()).map(pattern).collect()
    }

    pub(crate) fn matches(&self, schema: &str, table: &str) -> bool {
        let is = |part: &Option<String>, name| part.as_ref().is_none_or(|part| part == name);
        matches!(&self.parts[..], [own, other, ..] if is(own, schema) && is(other, table))
    }

    /// Whether it names one table.
    pub(crate) fn is_exact(&self) -> bool {
        self.parts.iter().all(Option::is_some)
    }

    /// The name of the column, or else of the table.
    pub(crate) fn last(&self) -> &str {
        self.parts.last().and_then(Option::as_deref).unwrap_or("*")
    }
}

fn split(text: &str, separator: char) -> Vec<&str> {
    let mut is_escaped = false;
    let ends_part = |next: char| {
        let is_end = next == separator && !is_escaped;
        is_escaped = next == '\\' && !is_escaped;
        is_end
    };
    text.split(ends_part).collect()
}

fn part(text: &str) -> Option<String> {
    let (mut name, mut chars) = (String::new(), text.chars());
    while let Some(next) = chars.next() {
        name.extend(if next == '\\' {
            chars.next()
        } else {
            Some(next)
        });
    }
    (text != "*").then_some(name)
}

/// The flags that choose tables and columns.
#[derive(Clone, Debug)]
pub(crate) struct Selection {
    /// None is all tables.
    pub(crate) tables: Vec<Pattern>,
    pub(crate) excluded_tables: Vec<Pattern>,
    pub(crate) excluded_columns: Vec<Pattern>,
}

impl Selection {
    pub(crate) fn new(settings: &Settings) -> Result<Self, PumpError> {
        let read = |flag: &'static str, given: &[String], form: &str| {
            let all = Vec::from_iter(given.iter().flat_map(|text| Pattern::list(text)));
            let parts = form.split('.').count();
            let is_wrong =
                |one: &&Pattern| one.parts.len() != parts || parts == 3 && one.last() == "*";
            match all.iter().find(is_wrong) {
                Some(wrong) => Err(PumpError::setting(
                    flag,
                    format!("`{}` is not {form}", wrong.text),
                )),
                None => Ok(all),
            }
        };
        Ok(Self {
            tables: read("table", &settings.tables, "schema.table")?,
            excluded_tables: read("exclude-table", &settings.excluded_tables, "schema.table")?,
            excluded_columns: read(
                "exclude-column",
                &settings.excluded_columns,
                "schema.table.column",
            )?,
        })
    }

    /// The place in `lineage`, a table and then its parents, of the name under which its changes are sent.
    pub(crate) fn target(&self, lineage: &[(&str, &str)]) -> Option<usize> {
        let any = |patterns: &[Pattern], (schema, table): &(&str, &str)| {
            patterns
                .iter()
                .any(|pattern| pattern.matches(schema, table))
        };
        let is_selected = |name| self.tables.is_empty() || any(&self.tables, name);
        let is_excluded = lineage.iter().any(|name| any(&self.excluded_tables, name));
        lineage
            .iter()
            .rposition(is_selected)
            .filter(|_| !is_excluded)
    }

    pub(crate) fn excluded_columns(&self, lineage: &[(&str, &str)]) -> Vec<&str> {
        let applies = |it: &&Pattern| {
            lineage
                .iter()
                .any(|(schema, table)| it.matches(schema, table))
        };
        let patterns = self.excluded_columns.iter().filter(applies);
        patterns.map(Pattern::last).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(watershed_test_seed::properties(98, 256))]

        #[test]
        fn escaped_name_matches_itself_alone(schema in r"[a*.,\\ä]{1,4}", table in r"[a*.,\\ä]{1,4}") {
            let escaped = |name: &str| String::from_iter(name.chars().flat_map(|one| ['\\', one]));
            let list = Pattern::list(&format!("other.*, {}.{}", escaped(&schema), escaped(&table)));
            prop_assert_eq!(list.len(), 2);
            prop_assert!(list[1].matches(&schema, &table) && list[0].matches("other", &table));
            prop_assert!(!list[1].matches(&schema, "b") && !list[1].matches("b", &table));
        }
    }
}
