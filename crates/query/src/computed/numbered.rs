//! Lets a statement that only tells persons apart read packs, with a number in place of each `person_id`.
//!
//! **Invariant:** such a number is only grouped by, counted and tested for null. It reaches no result, join or sort.

mod events;

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan};
use watershed_schema::Column;

use crate::scan::events::Events;
use crate::{Engine, Optimization, keys_first, runtime};

/// A plan with more is left as it is, because each scan holds its events.
const SCANS_MAX: usize = 4;
const PERSON_OF: &str = "person_of";

/// The content of a column, if it differs from that of the events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Held {
    Same,
    /// Both ids of a scan have the number of the person.
    User,
    Device,
    Person,
    /// A shard or a position, with 0 for null.
    Place,
}

impl Held {
    fn in_scan(name: &str) -> Self {
        match Column::from_name(name) {
            Some(Column::ActorId) => Self::User,
            Some(Column::AnonymousId) => Self::Device,
            Some(Column::Shard | Column::Sequence) => Self::Place,
            _ => Self::Same,
        }
    }
}

/// An optimized plan with the same result, and whether all of its events now come from packs.
pub(crate) async fn apply(engine: &Engine, mut plan: LogicalPlan) -> Result<(LogicalPlan, bool)> {
    let mut paths = Vec::new();
    scans(&plan, &mut Vec::new(), &mut paths);
    if paths.len() > SCANS_MAX
        || runtime::Scope::current().is_spilling()
        || !(runtime::is_on(Optimization::PreparedPacks)
            && runtime::is_on(Optimization::CachedStates))
    {
        return Ok((plan, false));
    }
    let mut left = paths.len();
    for path in &paths {
        let mut nodes = vec![&plan];
        for at in path {
            nodes.push(nodes[nodes.len() - 1].inputs()[*at]);
        }
        nodes.reverse();
        if let Some(scan) = events::Scan::of(engine, &nodes)?
            && let Some((top, new)) = rebuilt(scan.plan.clone(), &nodes[2..])
            && Box::pin(scan.is_complete()).await?
            && runtime::applies(Optimization::PreparedPacks)
        {
            let path = &path[..path.len() - 2 - top];
            plan = keys_first::changed(plan, path, &|_| Ok(new.clone()))?;
            left -= 1;
        }
    }
    Ok((plan, left == 0 && !paths.is_empty()))
}

/// Adds the paths to the scans of events.
fn scans(node: &LogicalPlan, path: &mut Vec<usize>, all: &mut Vec<Vec<usize>>) {
    if let LogicalPlan::TableScan(scan) = node {
        all.extend(Events::of(scan).map(|_| path.clone()));
    }
    for (at, input) in node.inputs().into_iter().enumerate() {
        path.push(at);
        scans(input, path, all);
        path.pop();
    }
}

/// The nodes `above` a scan over its replacement, up to the first that has no numbers, and the position of that.
fn rebuilt(mut plan: LogicalPlan, above: &[&LogicalPlan]) -> Option<(usize, LogicalPlan)> {
    let fields = plan.schema().fields().iter();
    let mut held = Vec::from_iter(fields.map(|field| Held::in_scan(field.name())));
    for (at, node) in above.iter().enumerate() {
        let (schema, names) = (Arc::clone(plan.schema()), NamePreserver::new(node));
        let (mut exprs, mut made) = (Vec::new(), Vec::new());
        for expr in node.expressions() {
            made.push(content(&expr, &schema, &held)?);
            let name = names.save(&expr);
            exprs.push(name.restore(with_numbers(expr).ok()?));
        }
        match node {
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Filter(_) => {}
            LogicalPlan::Projection(_) => held = made,
            LogicalPlan::Aggregate(_)
                if made
                    .iter()
                    .all(|one| matches!(one, Held::Same | Held::Person)) =>
            {
                // Grouping sets have more columns than expressions, and none of them is a number.
                let has_sets = matches!(exprs.first(), Some(Expr::GroupingSet(_)));
                held = if has_sets { Vec::new() } else { made };
            }
            _ => return None,
        }
        plan = node.with_new_exprs(exprs, vec![plan]).ok()?;
        if held.iter().all(|one| *one == Held::Same) {
            return (plan.schema().fields() == node.schema().fields()).then_some((at, plan));
        }
    }
    None
}

/// The content of an expression, unless a number would change that in another way.
fn content(expr: &Expr, schema: &DFSchema, held: &[Held]) -> Option<Held> {
    match expr {
        Expr::Column(column) => return held.get(schema.maybe_index_of_column(column)?).copied(),
        Expr::Alias(alias) => return content(&alias.expr, schema, held),
        Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_) => return None,
        _ => {}
    }
    let mut parts = Vec::new();
    let visited = expr.apply_children(|part| {
        parts.push(content(part, schema, held));
        Ok(TreeNodeRecursion::Continue)
    });
    let mut parts: Vec<_> = visited.ok().and(parts.into_iter().collect::<Option<_>>())?;
    match (expr, &mut parts[..]) {
        (Expr::ScalarFunction(call), [Held::User, Held::Device]) if call.name() == PERSON_OF => {
            return Some(Held::Person);
        }
        (Expr::IsNull(_) | Expr::IsNotNull(_), [Held::Person]) => return Some(Held::Same),
        (Expr::AggregateFunction(call), [first @ Held::Person, ..])
            if call.func.name() == "count" =>
        {
            *first = Held::Same;
        }
        (Expr::AggregateFunction(call), [_, _, shard @ Held::Place, seq @ Held::Place, ..])
            if call.func.name() == "window_funnel" =>
        {
            [*shard, *seq] = [Held::Same; 2];
        }
        _ => {}
    }
    (parts.iter().all(|part| *part == Held::Same)).then_some(Held::Same)
}

fn with_numbers(expr: Expr) -> Result<Expr> {
    let changed = expr.transform_up(|part| {
        Ok(match &part {
            Expr::ScalarFunction(call) if call.name() == PERSON_OF => {
                Transformed::yes(call.args[0].clone())
            }
            _ => Transformed::no(part),
        })
    });
    Ok(changed?.data)
}
