//! Gives the inputs of a union their common types, before an expression above it needs those.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, Union};
use datafusion::sql::sqlparser::ast::TableFactor;
use watershed_pgtypes::Type;

use super::typing::{Planner, Typed};
use crate::plans::without_alias;

#[derive(Debug)]
pub(super) struct InRelations {
    pub(super) planner: Arc<Planner>,
    /// Set while DataFusion's own planning is called, which starts by calling this planner again.
    pub(super) is_delegating: AtomicBool,
}

impl RelationPlanner for InRelations {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if self.is_delegating.fetch_not(Ordering::Relaxed) {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        }
        let plan = unify(&self.planner, context.plan(relation)?)?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(
            plan, None,
        ))))
    }
}

pub(super) fn unify(planner: &Planner, plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut has_changed = false;
    let plan = plan.transform_up(|node| {
        Ok(match node {
            LogicalPlan::Union(union) if let Some(types) = common_types(planner, &union)? => {
                let inputs = union
                    .inputs
                    .into_iter()
                    .map(|input| converted(planner, input, &types));
                has_changed = true;
                Transformed::yes(LogicalPlan::Union(Union::try_new_with_loose_types(
                    inputs.collect::<Result<_>>()?,
                )?))
            }
            _ if has_changed => Transformed::yes(node.recompute_schema()?),
            _ => Transformed::no(node),
        })
    });
    Ok(plan?.data)
}

/// A column of an input; a quoted constant or NULL itself, which has no type yet.
fn column(planner: &Planner, input: &LogicalPlan, index: usize) -> Result<Typed> {
    let typing = planner.at(input.schema());
    if let LogicalPlan::Projection(projection) = input
        && let constant @ Expr::Literal(..) = without_alias(&projection.expr[index])
    {
        return typing.typed(constant.clone());
    }
    typing.typed(Expr::Column(input.schema().qualified_field(index).into()))
}

/// For each column whose inputs differ, their common type. `None` if there is no such column.
fn common_types(planner: &Planner, union: &Union) -> Result<Option<Vec<Option<Type>>>> {
    let mut types = Vec::new();
    for index in 0..union.schema.fields().len() {
        let arrow = |at: usize| union.inputs[at].schema().field(index).data_type();
        if (1..union.inputs.len()).all(|at| arrow(at) == arrow(0)) {
            types.push(None);
            continue;
        }
        let all = union
            .inputs
            .iter()
            .map(|input| Ok(column(planner, input, index)?.kind));
        let common = Type::common(all.collect::<Result<Vec<_>>>()?);
        types.push(common.filter(|common| !matches!(common, Type::Unknown | Type::Other)));
    }
    Ok(types.iter().any(Option::is_some).then_some(types))
}

fn converted(
    planner: &Planner,
    input: Arc<LogicalPlan>,
    types: &[Option<Type>],
) -> Result<Arc<LogicalPlan>> {
    let mut columns = Vec::new();
    for (index, (own, kind)) in input.schema().columns().into_iter().zip(types).enumerate() {
        columns.push(match kind {
            Some(kind) => {
                let value = planner
                    .at(input.schema())
                    .cast(column(planner, &input, index)?, *kind)?;
                let value = datafusion::logical_expr::cast(value, kind.arrow());
                value.alias_qualified(own.relation, own.name)
            }
            None => Expr::Column(own),
        });
    }
    Ok(Arc::new(LogicalPlan::Projection(Projection::try_new(
        columns, input,
    )?)))
}
