//! Prepares a syntax tree for planning: balances long chains and limits the size of the plan.

use std::collections::HashMap;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, ObjectName, Query, Select, SetExpr, SetOperator, SetQuantifier, Value,
    Values,
};

use super::json_case::keep_case_of_keys;
use super::within;
use crate::QueryError;
use crate::plans::balanced;
use crate::upstream::{distinct_from, named_windows, order_by_position, using_columns};
use crate::walk::{self, NodeMut, Tree};

/// Shorter chains keep the shape in which they were written.
const BALANCED_FROM: usize = 32;
/// The most tables and subqueries that are read, counting a `WITH` query each time it is used.
const RELATIONS_MAX: usize = 1_000;
const FROM_TABLES_MAX: usize = 64;
const SELECT_ITEMS_MAX: usize = 2_000;
const CUBE_COLUMNS_MAX: usize = 12;
const ROLLUP_COLUMNS_MAX: usize = 64;
/// Arrow parses the names of types recursively.
const TYPE_NAME_BYTES_MAX: usize = 2_048;

pub(super) fn normalize(tree: &mut dyn Tree) -> Result<(), QueryError> {
    let mut normalizer = Normalizer::default();
    walk::try_change(tree, |node| match node {
        NodeMut::BeforeQuery(query) => normalizer.before_query(query),
        NodeMut::AfterQuery(query) => normalizer.after_query(query),
        NodeMut::TableName(name) => normalizer.count_table(name),
        NodeMut::BeforeSelect(select) => check_select(select),
        NodeMut::BeforeExpr(expr) => before_expr(expr),
        NodeMut::AfterExpr(expr) => after_expr(expr),
        _ => Ok(()),
    })?;
    keep_case_of_keys(tree);
    named_windows::expand(tree)?;
    using_columns::resolve(tree)
}

#[derive(Default)]
struct Normalizer {
    /// The queries around the current position.
    queries: Vec<OpenQuery>,
    /// The relations that each `WITH` query reads.
    named: HashMap<String, usize>,
}

struct OpenQuery {
    /// Its `WITH` queries that have not been visited, last first. They are visited before its body.
    names: Vec<String>,
    relations: usize,
}

impl Normalizer {
    fn count_relations(&mut self, relations: usize) -> Result<(), QueryError> {
        let Some(query) = self.queries.last_mut() else {
            return Ok(());
        };
        query.relations += relations;
        within(
            query.relations,
            RELATIONS_MAX,
            "table references, counting each use of a WITH query",
        )
    }

    fn before_query(&mut self, query: &mut Query) -> Result<(), QueryError> {
        balance_unions(&mut query.body);
        let named = query.with.iter().flat_map(|with| &with.cte_tables);
        let names: Vec<_> = named
            .rev()
            .map(|table| table.alias.name.value.to_lowercase())
            .collect();
        within(
            names.len() + self.named.len(),
            RELATIONS_MAX,
            "WITH queries",
        )?;
        self.queries.push(OpenQuery {
            names,
            relations: 0,
        });
        Ok(())
    }

    fn after_query(&mut self, query: &mut Query) -> Result<(), QueryError> {
        order_by_position::expand(query);
        let relations = self.queries.pop().map_or(0, |query| query.relations);
        let Some(name) = self.queries.last_mut().and_then(|outer| outer.names.pop()) else {
            return self.count_relations(relations);
        };
        let known = self.named.entry(name).or_default();
        *known = relations.max(*known);
        Ok(())
    }

    fn count_table(&mut self, name: &ObjectName) -> Result<(), QueryError> {
        let name = name.0.last().and_then(|part| part.as_ident());
        let inner = name.and_then(|name| self.named.get(&name.value.to_lowercase()));
        self.count_relations(1 + inner.copied().unwrap_or(0))
    }
}

fn check_select(select: &Select) -> Result<(), QueryError> {
    let tables = select.from.iter().map(|table| 1 + table.joins.len());
    within(tables.sum(), FROM_TABLES_MAX, "tables in one FROM")?;
    within(
        select.projection.len(),
        SELECT_ITEMS_MAX,
        "columns in one SELECT",
    )
}

fn before_expr(expr: &mut Expr) -> Result<(), QueryError> {
    distinct_from::restore(expr);
    match expr {
        Expr::BinaryOp {
            op: op @ (BinaryOperator::And | BinaryOperator::Or),
            ..
        } => {
            let operator = op.clone();
            balance_conditions(expr, &operator);
        }
        Expr::Cube(sets) => within(sets.len(), CUBE_COLUMNS_MAX, "columns in CUBE")?,
        Expr::Rollup(sets) => within(sets.len(), ROLLUP_COLUMNS_MAX, "columns in ROLLUP")?,
        _ => {}
    }
    Ok(())
}

fn after_expr(expr: &Expr) -> Result<(), QueryError> {
    if let Expr::Function(call) = expr
        && let name = call.name.to_string().to_lowercase()
        && name.contains("arrow_")
        && name.contains("cast")
    {
        within(
            call.args.to_string().len(),
            TYPE_NAME_BYTES_MAX,
            "bytes in the arguments of arrow_cast",
        )?;
    }
    Ok(())
}

fn take(expr: &mut Expr) -> Expr {
    std::mem::replace(expr, Expr::value(Value::Null))
}

fn balance_conditions(chain: &mut Expr, operator: &BinaryOperator) {
    let links = std::iter::successors(Some(&*chain), |expr| match expr {
        Expr::BinaryOp { left, op, .. } if op == operator => Some(left),
        _ => None,
    });
    if links.count() < BALANCED_FROM {
        return;
    }
    let (mut rest, mut terms) = (take(chain), Vec::new());
    loop {
        match rest {
            Expr::BinaryOp { left, op, right } if op == *operator => {
                terms.push(right);
                rest = *left;
            }
            first => break terms.push(Box::new(first)),
        }
    }
    terms.reverse();
    *chain = *balanced(terms, &|left, right| {
        Box::new(Expr::BinaryOp {
            left,
            op: operator.clone(),
            right,
        })
    });
}

fn balance_unions(chain: &mut SetExpr) {
    let SetExpr::SetOperation {
        set_quantifier: quantifier,
        ..
    } = *chain
    else {
        return;
    };
    let is_link =
        |op: SetOperator, other: SetQuantifier| op == SetOperator::Union && other == quantifier;
    let links = std::iter::successors(Some(&*chain), |set| match set {
        SetExpr::SetOperation {
            left,
            op,
            set_quantifier,
            ..
        } if is_link(*op, *set_quantifier) => Some(left),
        _ => None,
    });
    if links.count() < BALANCED_FROM {
        return;
    }
    let nothing = SetExpr::Values(Values {
        explicit_row: false,
        value_keyword: false,
        rows: Vec::new(),
    });
    let (mut rest, mut terms) = (std::mem::replace(chain, nothing), Vec::new());
    loop {
        match rest {
            SetExpr::SetOperation {
                left,
                op,
                set_quantifier,
                right,
            } if is_link(op, set_quantifier) => {
                terms.push(right);
                rest = *left;
            }
            first => break terms.push(Box::new(first)),
        }
    }
    terms.reverse();
    *chain = *balanced(terms, &|left, right| {
        Box::new(SetExpr::SetOperation {
            left,
            op: SetOperator::Union,
            set_quantifier: quantifier,
            right,
        })
    });
}
