//! Moves the operands of an aggregate that derived columns can answer into a projection below it.
//! [`super::into_scans`] then moves that into the scans.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Projection, ident};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

use crate::plans::origin;
use crate::scan::lake::derived::derivation;
use crate::{Optimization, runtime};

#[derive(Debug)]
pub struct DerivedOperands;

impl OptimizerRule for DerivedOperands {
    fn name(&self) -> &'static str {
        "derived_operands"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::Aggregate(aggregate) = &plan else {
            return Ok(Transformed::no(plan));
        };
        let mut below = Below {
            input: &aggregate.input,
            config,
            operands: Vec::new(),
        };
        let mut all = aggregate.group_expr.iter().chain(&aggregate.aggr_expr);
        if matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)])
            || !all.any(|expr| below.has_call(expr))
            || !runtime::is_on(Optimization::DerivedColumns)
        {
            return Ok(Transformed::no(plan));
        }
        let (names, mut keys, mut values) = (NamePreserver::new(&plan), Vec::new(), Vec::new());
        for key in &aggregate.group_expr {
            keys.push(names.save(key).restore(below.whole(key.clone()).data));
        }
        for value in &aggregate.aggr_expr {
            values.push(names.save(value).restore(below.arguments(value.clone())?));
        }
        let used = keys.iter().chain(&values).flat_map(Expr::column_refs);
        let kept = used.filter(|column| aggregate.input.schema().has_column(column));
        let kept = BTreeSet::from_iter(kept).into_iter().cloned();
        let columns = kept.map(Expr::Column).chain(below.operands).collect();
        let input = Projection::try_new(columns, Arc::clone(&aggregate.input))?;
        let (input, schema) = (
            LogicalPlan::Projection(input),
            Arc::clone(&aggregate.schema),
        );
        let aggregate = Aggregate::try_new_with_schema(Arc::new(input), keys, values, schema)?;
        Ok(Transformed::yes(LogicalPlan::Aggregate(aggregate)))
    }
}

/// The projection below an aggregate.
struct Below<'a> {
    input: &'a LogicalPlan,
    config: &'a dyn OptimizerConfig,
    operands: Vec<Expr>,
}

impl Below<'_> {
    fn is_call(&self, expr: &Expr) -> bool {
        let Expr::ScalarFunction(call) = expr else {
            return false;
        };
        let path = (call.args.get(1)).and_then(|path| path.as_literal()?.try_as_str()?);
        let column = || origin(call.args.first()?, self.input);
        derivation(call.name(), path).is_some()
            && matches!(column(), Some((LogicalPlan::TableScan(_), _)))
    }

    fn has_call(&self, expr: &Expr) -> bool {
        expr.exists(|part| Ok(self.is_call(part))).unwrap_or(false)
    }

    fn whole(&mut self, operand: Expr) -> Transformed<Expr> {
        if !self.has_call(&operand) {
            return Transformed::no(operand);
        }
        let name = self.config.alias_generator().next("__operand");
        self.operands.push(operand.unalias().alias(&name));
        Transformed::new(ident(name), true, TreeNodeRecursion::Jump)
    }

    /// An argument must not fail for a row that `FILTER` leaves out, so then only the calls move.
    fn arguments(&mut self, value: Expr) -> Result<Expr> {
        let moved = value.transform_down(|part| match &part {
            Expr::AggregateFunction(call) if call.params.filter.is_none() => {
                part.map_children(|argument| Ok(self.whole(argument)))
            }
            _ if self.is_call(&part) => Ok(self.whole(part)),
            _ => Ok(Transformed::no(part)),
        });
        Ok(moved?.data)
    }
}
