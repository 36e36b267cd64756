//! Names the columns of a result as PostgreSQL does, which allows equal names.
//!
//! DataFusion does not, so a name may continue with a NUL and a number. A name on the wire ends at
//! the first NUL.

use std::collections::HashSet;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, Distinct, Expr, GroupByExpr, Ident, OrderByKind, Query, Select, SelectItem,
    SetExpr, Statement,
};

use crate::tree;
use crate::walk::{self, NodeMut};

/// `is_result` is false below `EXPLAIN`.
pub(super) fn assign(statement: &mut Statement, mut is_result: bool) {
    walk::change(statement, |node| match node {
        // Only the columns of the first query are sent.
        NodeMut::BeforeQuery(query) => in_query(query, std::mem::take(&mut is_result)),
        NodeMut::BeforeSelect(select) => {
            if let GroupByExpr::Expressions(keys, _) = &mut select.group_by {
                keys.iter_mut().for_each(remove_parentheses);
            }
        }
        _ => {}
    });
}

fn in_query(query: &mut Query, is_result: bool) {
    match is_result {
        true => in_body(&mut query.body, true),
        false => in_subquery(&mut query.body),
    }
    if let Some(OrderByKind::Expressions(keys)) =
        query.order_by.as_mut().map(|order| &mut order.kind)
    {
        keys.iter_mut()
            .for_each(|key| remove_parentheses(&mut key.expr));
    }
    order_by_names(query);
    order_by_derived_names(query);
}

/// A position or the name of a result column is that also in parentheses.
fn remove_parentheses(key: &mut Expr) {
    while let Expr::Nested(inner) = key {
        *key = tree::take(inner);
    }
}

fn without_parentheses(expr: &Expr) -> &Expr {
    match expr {
        Expr::Nested(inner) => without_parentheses(inner),
        other => other,
    }
}

/// Names the calls of functions. Other names would hide the columns that they are derived from.
fn in_subquery(body: &mut SetExpr) {
    let select = match body {
        SetExpr::Select(select) => select,
        SetExpr::SetOperation { left, right, .. } => {
            return [left, right].into_iter().for_each(|side| in_subquery(side));
        }
        _ => return,
    };
    let names = Vec::from_iter(select.projection.iter().map(of_item));
    for (position, (item, name)) in select.projection.iter_mut().zip(&names).enumerate() {
        if let (SelectItem::UnnamedExpr(expr), Some(name)) = (&mut *item, name)
            && !matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
        {
            let is_unique = names
                .iter()
                .filter(|other| other.as_ref().is_none_or(|other| other == name))
                .count()
                == 1;
            let alias = match is_unique
                && (names.len() == 1 || !matches!(expr, Expr::Cast { .. } | Expr::Nested(_)))
            {
                true => Ident::with_quote('"', name),
                false => unique(name, position),
            };
            *item = SelectItem::ExprWithAlias {
                expr: tree::take(expr),
                alias,
            };
        }
    }
}

/// In `ORDER BY`, the name of a result column counts before that of an input.
fn order_by_derived_names(query: &mut Query) {
    let (Some(select), Some(OrderByKind::Expressions(keys))) = (
        query.body.as_select(),
        query.order_by.as_mut().map(|order| &mut order.kind),
    ) else {
        return;
    };
    for key in keys {
        let Expr::Identifier(name) = &mut key.expr else {
            continue;
        };
        let start = tree::folded(name) + "\0";
        let derived = select.projection.iter().find_map(|item| match item {
            SelectItem::ExprWithAlias { alias, .. } if alias.value.starts_with(&start) => {
                Some(alias)
            }
            _ => None,
        });
        if let Some(alias) = derived {
            name.clone_from(alias);
        }
    }
}

/// After `DISTINCT`, DataFusion does not find an expression of `ORDER BY` under its alias.
fn order_by_names(query: &mut Query) {
    if let Some(select) = query.body.as_select()
        && select.distinct == Some(Distinct::Distinct)
        && let Some(order) = &mut query.order_by
        && let OrderByKind::Expressions(keys) = &mut order.kind
    {
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { expr, alias } = item
                && alias.value.contains('\0')
                && !matches!(expr, Expr::Value(_) | Expr::Identifier(_))
                && let Some(key) = keys
                    .iter_mut()
                    .find(|key| key.expr == *without_parentheses(expr))
            {
                key.expr = Expr::Identifier(alias.clone());
            }
        }
    }
}

/// The `ORDER BY` of a union can only use names, so they stay as plain as possible there.
fn in_body(body: &mut SetExpr, is_alone: bool) {
    match body {
        SetExpr::Select(select) => in_select(select, is_alone),
        SetExpr::Query(query) => in_body(&mut query.body, is_alone),
        SetExpr::SetOperation { left, right, .. } => {
            in_body(left, false);
            in_body(right, false);
        }
        _ => {}
    }
}

fn in_select(select: &mut Select, is_alone: bool) {
    let has_wildcard = select.projection.iter().any(|item| of_item(item).is_none());
    let mut taken = HashSet::new();
    for (position, item) in select.projection.iter_mut().enumerate() {
        let Some(name) = of_item(item) else { continue };
        let is_first = taken.insert(name.clone());
        let expr = match item {
            SelectItem::ExprWithAlias { .. } if is_first => continue,
            SelectItem::UnnamedExpr(expr) if is_column(expr) && is_first && !has_wildcard => {
                continue;
            }
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => expr,
            _ => continue,
        };
        // The suffix also keeps a derived name from hiding a column.
        let alias = match is_first && !is_alone && !has_wildcard {
            true => Ident::with_quote('"', name),
            false => unique(&name, position),
        };
        let expr = tree::take(expr);
        *item = SelectItem::ExprWithAlias { expr, alias };
    }
}

/// A longer name may be a path into JSON, which DataFusion would name after a function.
fn is_column(expr: &Expr) -> bool {
    match expr {
        Expr::Identifier(name) => !tree::folded(name).starts_with("current_"),
        Expr::CompoundIdentifier(parts) => {
            let column = |name: &Ident| watershed_schema::Column::from_name(&tree::folded(name));
            parts[..parts.len() - 1]
                .iter()
                .all(|part| column(part).is_none())
        }
        _ => false,
    }
}

/// Whether it is a path into JSON in one of our own notations.
pub(super) fn is_path(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(inner) => is_path(inner),
        Expr::CompoundIdentifier(parts) => {
            !is_column(expr) || ["person", "group"].contains(&&*tree::folded(&parts[0]))
        }
        Expr::CompoundFieldAccess { root, .. } => {
            is_path(root)
                || matches!(&**root, Expr::Identifier(name) if watershed_schema::Column::from_name(&tree::folded(name)).is_some())
        }
        Expr::Function(call) => matches!(
            &*tree::parts(&call.name).join("."),
            "json_get" | "json_extract"
        ),
        _ => false,
    }
}

pub(super) fn unique(name: &str, position: usize) -> Ident {
    Ident::with_quote('"', format!("{name}\0{position}"))
}

/// The name of an item; `None` if it has several columns.
pub(super) fn of_item(item: &SelectItem) -> Option<String> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(tree::folded(alias)),
        SelectItem::UnnamedExpr(expr) => Some(of(expr).unwrap_or_else(|| "?column?".to_owned())),
        _ => None,
    }
}

fn of(expr: &Expr) -> Option<String> {
    let fixed = |name: &str| Some(name.to_owned());
    match expr {
        Expr::Identifier(name) => Some(tree::folded(name)),
        Expr::CompoundIdentifier(parts) => parts.last().map(tree::folded),
        Expr::CompoundFieldAccess { root, access_chain } => match access_chain.last()? {
            AccessExpr::Dot(name) => of(name),
            AccessExpr::Subscript(_) => of(root),
        },
        Expr::Function(call) => tree::parts(&call.name).pop(),
        Expr::Nested(inner) | Expr::Collate { expr: inner, .. } => of(inner),
        Expr::Cast {
            expr, data_type, ..
        } => of(expr).or_else(|| Some(data_type.to_string().to_lowercase())),
        Expr::Subquery(query) => of_item(query.body.as_select()?.projection.first()?),
        Expr::Case { .. } => fixed("case"),
        Expr::Array(_) => fixed("array"),
        Expr::Exists { .. } => fixed("exists"),
        Expr::Extract { .. } => fixed("extract"),
        Expr::Floor { .. } => fixed("floor"),
        Expr::Ceil { .. } => fixed("ceil"),
        Expr::Substring { .. } => fixed("substring"),
        Expr::AtTimeZone { .. } => fixed("timezone"),
        _ => None,
    }
}
