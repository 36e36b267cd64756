//! Keeps the case of keys in `properties.orderId`, which the planner would turn into lower case.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, Select, SelectItem, TableFactor, VisitMut, VisitorMut,
};
use watershed_schema::{Column, Kind};

/// The computed columns that hold JSON.
pub(crate) const COMPUTED_JSON: [&str; 2] = ["person", "group"];

/// Quotes the names that follow a JSON column or an alias of one.
pub(crate) fn keep_case_of_keys(tree: &mut impl VisitMut) {
    let mut names = Names::default();
    let ControlFlow::Continue(()) = tree.visit(&mut names);
    let ControlFlow::Continue(()) = tree.visit(&mut Quote(names));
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
}

impl VisitorMut for Names {
    type Break = Infallible;

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Infallible> {
        let name = match &*table {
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
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Infallible> {
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { expr, alias } = item
                && self.is_json(expr)
            {
                self.json_aliases.insert(lower(alias));
            }
        }
        ControlFlow::Continue(())
    }
}

struct Quote(Names);

impl VisitorMut for Quote {
    type Break = Infallible;

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Infallible> {
        if let Expr::CompoundIdentifier(parts) = expr
            && let Some(column) = self.0.json_column(parts)
        {
            let keys = parts[column + 1..].iter_mut();
            for key in keys.filter(|key| key.value != lower(key)) {
                key.quote_style.get_or_insert('"');
            }
        }
        ControlFlow::Continue(())
    }
}
