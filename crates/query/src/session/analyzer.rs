//! The analyzer rules that apply our semantics, corrections and limits to a logical plan.
//!
//! They apply to statements, analytics, live queries and conditions alike, and never change the
//! name of a result column.

use std::cell::RefCell;
use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{DFSchema, DFSchemaRef, Result};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::{Analyzer, AnalyzerRule};

use crate::limits::{bounded, conjunctions, expansion};
use crate::optimizer::substring;
use crate::runtime::check_cancelled;
use crate::semantics::{ids, instants, numbers, released, text_numbers, times, zones};
use crate::upstream::{
    aggregate_orders, aggregate_shortcuts, arithmetic, case_branches, coarse_bins, coarser_times,
    correlated, distant_frames, distant_years, empty_subqueries, equal_projections,
    filtered_arguments, fractions, hidden_values, ignored_arguments, in_elements, in_lists,
    in_subqueries, lossy_casts, map_keys, multisets, null_choices, offsets, recursive_fields,
    regexes, set_comparisons, similar_to, volatile, window_frames,
};

/// DataFusion's analyzer rules between ours.
pub(super) fn rules() -> Vec<Arc<dyn AnalyzerRule + Send + Sync>> {
    let mut rules = Analyzer::new().rules;
    rules.insert(0, Arc::new(BeforeCoercion));
    rules.push(Arc::new(AfterCoercion));
    rules
}

/// Rewrites that may change types.
#[derive(Debug)]
struct BeforeCoercion;

impl AnalyzerRule for BeforeCoercion {
    fn name(&self) -> &'static str {
        "before_coercion"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let mut types_changed = false;
        let plan = plan.transform_up_with_subqueries(|mut node| {
            volatile::check_aliases(&node)?;
            correlated::correct_lateral(&mut node)?;
            types_changed |= times::unite_microseconds(&mut node)?;
            let node = rewrite_expressions(node, &mut |expr, schema| {
                expansion::check_sizes(expr, schema)?;
                ignored_arguments::correct(expr)?;
                set_comparisons::use_in(expr);
                types_changed |= null_choices::correct(expr, schema);
                types_changed |= map_keys::correct(expr, schema)?;
                filtered_arguments::correct(expr, schema);
                aggregate_orders::correct(expr);
                text_numbers::read_paths_as_numbers(expr, schema);
                text_numbers::compare_ids_as_text(expr, schema);
                ids::add_spellings(expr);
                regexes::correct(expr);
                similar_to::correct(expr);
                times::extract_fields(expr, schema);
                types_changed |= released::keep_doubles(expr, schema);
                types_changed |= times::add_hours_to_dates(expr, schema);
                types_changed |= times::keep_microseconds(expr, schema);
                types_changed |= times::share_microseconds(expr, schema);
                types_changed |= zones::share_zone(expr, schema);
                coarse_bins::correct(expr, schema);
                coarser_times::correct(expr, schema);
                types_changed |= lossy_casts::correct(expr, schema);
                types_changed |= arithmetic::correct(expr, schema);
                types_changed |=
                    correlated::correct(expr, schema)? || empty_subqueries::correct(expr);
                set_comparisons::correct(expr)
            })?;
            set_comparisons::check_place(&node)?;
            Ok(Transformed::yes(if types_changed {
                node.recompute_schema()?
            } else {
                node
            }))
        })?;
        Ok(plan.data)
    }
}

/// Rewrites that need the final types, and keep them.
#[derive(Debug)]
struct AfterCoercion;

impl AnalyzerRule for AfterCoercion {
    fn name(&self) -> &'static str {
        "after_coercion"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let mut projections = equal_projections::Projections::default();
        let outer = RefCell::new(instants::Outer::default());
        let enter = |node| {
            outer.borrow_mut().enter(&node)?;
            Ok(Transformed::no(node))
        };
        let plan = plan.transform_down_up_with_subqueries(enter, |mut node| {
            if instants::has_zones(&node)? {
                node = rewrite_expressions(node.clone(), &mut |expr, schema| {
                    instants::keep(expr, schema, &node, &outer.borrow())
                })?;
            }
            let node = rewrite_expressions(node, &mut |expr, schema| {
                times::avoid_nanoseconds(expr, schema);
                zones::resolve_local_times(expr, schema);
                times::compare_lengths(expr, schema);
                fractions::correct(expr, schema);
                distant_years::correct(expr, schema);
                numbers::correct(expr, schema)?;
                released::allow_negatives(expr);
                in_lists::correct(expr);
                in_elements::correct(expr);
                case_branches::correct(expr, schema);
                volatile::correct(expr);
                distant_frames::correct(expr);
                substring::apply(expr, schema);
                bounded::apply(expr, schema);
                window_frames::correct(expr, schema);
                aggregate_shortcuts::correct(expr);
                hidden_values::correct(expr, schema);
                Ok(())
            })?;
            let mut node = multisets::correct(numbers::correct_keys(node)?)?;
            if let LogicalPlan::Filter(filter) = &mut node {
                in_subqueries::correct(&mut filter.predicate, filter.input.schema())?;
                conjunctions::keep_balanced(&mut filter.predicate);
            }
            recursive_fields::correct(&mut node)?;
            projections.correct(&mut node);
            Ok(Transformed::yes(node))
        })?;
        offsets::correct(plan.data)
    }
}

type Rule<'a> = dyn FnMut(&mut Expr, &DFSchema) -> Result<()> + 'a;

/// Applies `rule` to all parts of the expressions of one node, from the leaves up.
pub(crate) fn rewrite_expressions(node: LogicalPlan, rule: &mut Rule<'_>) -> Result<LogicalPlan> {
    let schema: DFSchemaRef = match node.inputs().as_slice() {
        [input] => Arc::clone(input.schema()),
        _ if matches!(node, LogicalPlan::Union(_)) => return Ok(node),
        inputs => Arc::new(merge_schema(inputs)),
    };
    let names = NamePreserver::new(&node);
    let mut rewrite = |expr: Expr| {
        if matches!(expr, Expr::Column(_) | Expr::Literal(..)) {
            return Ok(Transformed::no(expr));
        }
        let name = names.save(&expr);
        let rewritten = expr.transform_up(|mut part| {
            check_cancelled()?;
            rule(&mut part, &schema)?;
            Ok(Transformed::yes(part))
        })?;
        Ok(rewritten.update_data(|expr| name.restore(expr)))
    };
    let node = node.map_expressions(|expr| match expr {
        Expr::GroupingSet(_) => expr.map_children(&mut rewrite),
        _ => rewrite(expr),
    })?;
    Ok(node.data)
}
