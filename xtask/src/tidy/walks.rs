//! Finds walks over SQL's syntax tree outside the file that has our two.
//!
//! The parser's walk is generic: each further visitor adds about 300 KB and 15 s to a release build.

const WALKS_FILE: &str = "crates/query/src/walk.rs";
/// A walk needs one of these traits, or a function that starts like one of these.
const TRAITS: &[&str] = &["Visit", "VisitMut", "Visitor", "VisitorMut"];
const FUNCTIONS: &[&str] = &["visit_expressions", "visit_relations", "visit_statements"];

/// One line if a file of a crate uses the parser and names a part of its walk.
pub(super) fn fault(name: &str, text: &str) -> Option<String> {
    if name == WALKS_FILE || !name.starts_with("crates/") || !text.contains("sqlparser") {
        return None;
    }
    let code = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let found = code
        .flat_map(|line| line.split(|char: char| !char.is_alphanumeric() && char != '_'))
        .find(|word| {
            TRAITS.contains(word) || FUNCTIONS.iter().any(|start| word.starts_with(start))
        })?;
    Some(format!(
        "{name}: {found} compiles another walk over the syntax tree; use {WALKS_FILE}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_walk_is_found() {
        let file = "crates/query/src/sql.rs";
        for text in [
            "use datafusion::sql::sqlparser::ast::{Expr, Visit as _};",
            "impl sqlparser::ast::VisitorMut for Names {}",
            "use sqlparser::ast;\nast::visit_expressions_mut(tree, quote);",
        ] {
            assert!(fault(file, text).is_some(), "{text}");
            assert_eq!(fault(WALKS_FILE, text), None);
        }
        assert_eq!(fault(file, "use serde::de::Visitor;"), None);
        assert_eq!(fault(file, "use sqlparser::ast::Expr;\n// Visit it."), None);
    }
}
