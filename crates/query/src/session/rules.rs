//! DataFusion's optimizer rules with ours among them.
//!
//! Its rules can only be found by name. One that is missing is an error, so that an upgrade cannot
//! silently drop a correction or move a rule.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{Optimizer, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::ensure_requirements::EnsureRequirements;
use datafusion::physical_optimizer::filter_pushdown::FilterPushdown;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_optimizer::sanity_checker::SanityCheckPlan;
use datafusion::physical_plan::ExecutionPlan;

use crate::optimizer::distinct::SharedDistinct;
use crate::optimizer::into_scans::IntoScans;
use crate::optimizer::operands::DerivedOperands;
use crate::optimizer::single_phase::SinglePhase;
use crate::runtime::{Scope, check_cancelled};
use crate::spill::{DistinctAsGroups, Spill};
use crate::upstream::aggregate_statistics;
use crate::upstream::computed_orders::CheckPlan;
use crate::upstream::constant_keys::KeepConstantKeys;
use crate::upstream::distinct_limits::UnlimitSortedDistinct;
use crate::upstream::join_filters::BelowJoins;
use crate::upstream::mirrored_equalities::ConstantsLast;
use crate::upstream::nested_orders::SortNestedKeysWhole;
use crate::upstream::padded_constants::ForgetPaddedConstants;
use crate::upstream::unique_keys::{DEPENDENT_RULES, ForgetWrongKeys};
use crate::upstream::volatile::{self, UnlessVolatile};

pub(super) type LogicalRule = Arc<dyn OptimizerRule + Send + Sync>;
pub(super) type PhysicalRule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

/// The logical rules, with a check for cancellation after every few.
pub(super) fn logical() -> Result<Vec<LogicalRule>> {
    let mut rules = Vec::new();
    for some in Optimizer::new().rules.chunks(4) {
        rules.extend_from_slice(some);
        rules.push(Arc::new(StopIfCancelled));
    }
    for name in DEPENDENT_RULES {
        for at in positions(rules.iter().map(|rule| rule.name()), name)? {
            rules.insert(at, Arc::new(ForgetWrongKeys::default()));
        }
    }
    for at in positions(rules.iter().map(|rule| rule.name()), volatile::RULE)? {
        rules[at] = Arc::new(UnlessVolatile(Arc::clone(&rules[at])));
    }
    for at in positions(rules.iter().map(|rule| rule.name()), ConstantsLast.name())? {
        rules[at] = Arc::new(ConstantsLast);
    }
    rules.push(Arc::new(DerivedOperands));
    if Scope::current().is_spilling() {
        rules.push(Arc::new(DistinctAsGroups));
    }
    Ok(rules)
}

/// The physical rules.
pub(super) fn physical() -> Result<Vec<PhysicalRule>> {
    if Scope::current().is_spilling() {
        return spilling();
    }
    let mut rules = common()?;
    replace(&mut rules, &EnsureRequirements::new(), |rule| {
        vec![Arc::new(SharedDistinct), Arc::new(IntoScans), rule]
    })?;
    Ok(rules)
}

/// The physical rules for a plan that does not fit into memory.
fn spilling() -> Result<Vec<PhysicalRule>> {
    let mut rules = common()?;
    replace(&mut rules, &EnsureRequirements::new(), |rule| {
        vec![Arc::new(IntoScans), Arc::new(Spill::Keys), rule]
    })?;
    rules.push(Arc::new(Spill::Chunks));
    Ok(rules)
}

/// The physical rules of all sessions, with a check for cancellation before each of DataFusion's.
fn common() -> Result<Vec<PhysicalRule>> {
    let mut rules: Vec<PhysicalRule> = Vec::new();
    for rule in PhysicalOptimizer::new().rules {
        rules.extend([Arc::new(StopIfCancelled), rule]);
    }
    replace(&mut rules, &aggregate_statistics::rule(), |_| Vec::new())?;
    replace(&mut rules, &EnsureRequirements::new(), |rule| {
        vec![
            Arc::new(ForgetPaddedConstants),
            rule,
            Arc::new(KeepConstantKeys),
        ]
    })?;
    for filters in [
        FilterPushdown::new(),
        FilterPushdown::new_post_optimization(),
    ] {
        replace(&mut rules, &filters, |rule| {
            vec![Arc::new(BelowJoins(rule))]
        })?;
    }
    replace(&mut rules, &SanityCheckPlan::new(), |_| {
        vec![Arc::new(CheckPlan)]
    })?;
    rules.push(Arc::new(SinglePhase));
    rules.push(Arc::new(UnlimitSortedDistinct));
    rules.push(Arc::new(SortNestedKeysWhole));
    Ok(rules)
}

/// Replaces each rule that has the name of `like`.
fn replace(
    rules: &mut Vec<PhysicalRule>,
    like: &dyn PhysicalOptimizerRule,
    with: impl Fn(PhysicalRule) -> Vec<PhysicalRule>,
) -> Result<()> {
    for at in positions(rules.iter().map(|rule| rule.name()), like.name())? {
        let others = with(Arc::clone(&rules[at]));
        rules.splice(at..=at, others);
    }
    Ok(())
}

/// The positions of a name, last first. There is at least one.
fn positions<'a>(names: impl Iterator<Item = &'a str>, wanted: &str) -> Result<Vec<usize>> {
    let found = names.enumerate().filter(|(_, name)| *name == wanted);
    let mut found = Vec::from_iter(found.map(|(at, _)| at));
    if found.is_empty() {
        return internal_err!("the optimizer has no rule {wanted}");
    }
    found.reverse();
    Ok(found)
}

#[derive(Debug)]
struct StopIfCancelled;

impl OptimizerRule for StopIfCancelled {
    fn name(&self) -> &'static str {
        "stop_if_cancelled"
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        check_cancelled().map(|()| Transformed::no(plan))
    }
}

impl PhysicalOptimizerRule for StopIfCancelled {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        check_cancelled().map(|()| plan)
    }

    fn name(&self) -> &'static str {
        "stop_if_cancelled"
    }

    fn schema_check(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use datafusion::physical_optimizer::combine_partial_final_agg::CombinePartialFinalAggregate;

    use super::*;

    #[test]
    fn replacing_a_missing_rule_is_an_error() {
        let combine = CombinePartialFinalAggregate::new();
        let mut rules = physical().unwrap();
        replace(&mut rules, &combine, |_| Vec::new()).unwrap();
        let error = replace(&mut rules, &combine, |_| Vec::new()).unwrap_err();
        assert!(
            error
                .to_string()
                .contains("no rule CombinePartialFinalAggregate"),
            "{error}"
        );
    }
}
