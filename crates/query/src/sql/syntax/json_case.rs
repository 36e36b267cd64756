//! Keeps the case of keys in `properties.orderId`, which the planner would turn into lower case.

use std::collections::BTreeSet;

use datafusion::sql::sqlparser::ast::{Expr, Ident, Select, SelectItem, TableFactor};
use watershed_schema::{Column, Kind};

use crate::functions::json_syntax::COMPUTED_JSON;
use crate::walk::{self, NodeMut, Tree};

/// Quotes the names that follow a JSON column or an alias of one.
pub(super) fn keep_case_of_keys(tree: &mut dyn Tree) {
    let mut names = Names::default();
    walk::change(tree, |node| match node {
        NodeMut::BeforeTable(table) => names.add_table(table),
        NodeMut::AfterSelect(select) => names.add_aliases(select),
        _ => {}
    });
    walk::change(tree, |node| {
        if let NodeMut::BeforeExpr(Expr::CompoundIdentifier(parts)) = node
            && let Some(column) = names.json_column(parts)
        {
            let keys = parts[column + 1..].iter_mut();
            for key in keys.filter(|key| key.value != lower(key)) {
                key.quote_style.get_or_insert('"');
            }
        }
    });
}

/// The names that a statement defines, in lower case.
#[derive(Default)]
struct Names {
    tables: BTreeSet<String>,
    json_aliases: BTreeSet<String>,
}

fn lower(name: &Ident) -> String {
    name.value.to_ascii_lowercase()
}

impl Names {
    /// The position of the JSON column among the parts of a name.
    fn json_column(&self, parts: &[Ident]) -> Option<usize> {
        let is_qualified = parts.len() > 1 && self.tables.contains(&lower(&parts[0]));
        let at = usize::from(is_qualified);
        let name = lower(parts.get(at)?);
        let kind = Column::from_name(&name).map(Column::kind);
        let is_json = matches!(kind, Some(Kind::Json | Kind::Payload))
            || COMPUTED_JSON.contains(&name.as_str())
            || self.json_aliases.contains(&name);
        is_json.then_some(at)
    }

    fn is_json(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Identifier(name) => self.json_column(std::slice::from_ref(name)).is_some(),
            Expr::CompoundIdentifier(parts) => self.json_column(parts).is_some(),
            _ => false,
        }
    }

    fn add_table(&mut self, table: &TableFactor) {
        let name = match table {
            TableFactor::Table {
                alias: Some(alias), ..
            }
            | TableFactor::Derived {
                alias: Some(alias), ..
            }
            | TableFactor::UNNEST {
                alias: Some(alias), ..
            }
            | TableFactor::NestedJoin {
                alias: Some(alias), ..
            } => Some(&alias.name),
            TableFactor::Table { name, .. } => name.0.last().and_then(|part| part.as_ident()),
            _ => None,
        };
        self.tables.extend(name.map(lower));
    }

    fn add_aliases(&mut self, select: &Select) {
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { expr, alias } = item
                && self.is_json(expr)
            {
                self.json_aliases.insert(lower(alias));
            }
        }
    }
}
