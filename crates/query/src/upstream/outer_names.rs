//! Refuses a name that is ambiguous in a subquery, which DataFusion takes from the outer query.

use std::collections::BTreeSet;

use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Result, plan_err};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, TableFactor};

use crate::tree::folded;
use crate::walk::{self, NodeMut};

/// The expressions and lateral subqueries around the position of a walk.
#[derive(Default)]
pub(super) struct Nesting(usize);

impl Nesting {
    pub(super) fn follow(&mut self, node: &NodeMut<'_>) {
        match node {
            NodeMut::BeforeExpr(_)
            | NodeMut::BeforeTable(TableFactor::Derived { lateral: true, .. }) => self.0 += 1,
            NodeMut::AfterExpr(_)
            | NodeMut::AfterTable(TableFactor::Derived { lateral: true, .. }) => self.0 -= 1,
            _ => {}
        }
    }

    /// Whether a `SELECT` that begins here can refer to another.
    pub(super) fn has_outer_query(&self) -> bool {
        self.0 > 0
    }
}

/// The names without a table in subqueries with joins.
pub(super) struct BareNames(BTreeSet<String>);

impl BareNames {
    pub(super) fn of(statement: &mut Statement) -> Self {
        let (mut names, mut nesting, mut joins) = (BTreeSet::new(), Nesting::default(), Vec::new());
        if let Statement::Statement(statement) = statement {
            walk::change(&mut **statement, |node| {
                nesting.follow(&node);
                match node {
                    NodeMut::BeforeSelect(select) => {
                        let is_single = matches!(&select.from[..], [only] if only.joins.is_empty()
                            && !matches!(only.relation, TableFactor::NestedJoin { .. }));
                        joins.push(nesting.has_outer_query() && !is_single);
                    }
                    NodeMut::AfterSelect(_) => drop(joins.pop()),
                    NodeMut::BeforeExpr(ast::Expr::Identifier(name))
                        if joins.last() == Some(&true) =>
                    {
                        names.insert(folded(name));
                    }
                    _ => {}
                }
            });
        }
        Self(names)
    }

    /// Fails if one of them refers to an outer query where several tables have it.
    pub(super) fn check(&self, plan: &LogicalPlan) -> Result<()> {
        if self.0.is_empty() {
            return Ok(());
        }
        let check = |node: &LogicalPlan, expr: &Expr| {
            if let Expr::OuterReferenceColumn(_, column) = expr
                && let name = &column.name
                && self.0.contains(name)
                && let fields = node
                    .inputs()
                    .into_iter()
                    .flat_map(|input| input.schema().fields())
                && fields.filter(|field| field.name() == name).count() > 1
            {
                return plan_err!(
                    "column {name} is in several tables of a subquery: write it with its table, as in a.{name}"
                );
            }
            Ok(TreeNodeRecursion::Continue)
        };
        plan.apply_with_subqueries(|node| {
            node.apply_expressions(|expr| expr.apply(|part| check(node, part)))
        })
        .map(drop)
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_refusal;

    #[tokio::test]
    async fn name_is_that_of_the_outer_query() {
        let sql = "SELECT id FROM t WHERE EXISTS (SELECT 1 FROM t a NATURAL JOIN (SELECT 1 AS id) b WHERE id = 1)";
        expect_refusal(sql, "1 2 3 4").await;
    }
}
