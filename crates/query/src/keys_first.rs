//! Finds the few keys of one side of a join first, so that the scan of the other becomes a lookup.
//!
//! **Invariant:** a scan loses only rows that cannot change the result. Its keys come from a scan of
//! the same snapshot with some of its conditions, so they include all that the join can match.

mod links;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::array::AsArray as _;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{JoinType, Result};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    EmptyRelation, Expr, LogicalPlan, LogicalPlanBuilder, TableScan, ident, lit,
};
use futures::TryStreamExt as _;
use watershed_schema::Column;

use crate::scan::predicates::Predicates;
use crate::session::Planner;
use crate::{Optimization, Progress, runtime};
use links::{End, Link, Path};

/// With more keys, most slices of a busy day have one.
const KEYS_MAX: usize = 256;
const KEY_BYTES_MAX: usize = 512;
/// Each stops at the first key beyond [`KEYS_MAX`].
const PROBES_MAX: usize = 4;

/// For some scans, a column and the values that matter.
type Found = BTreeMap<Path, (String, Vec<String>)>;

/// An optimized plan with the same result.
pub(crate) async fn apply(planner: &Planner, plan: LogicalPlan) -> Result<LogicalPlan> {
    if !runtime::is_on(Optimization::KeysFirst) {
        return Ok(plan);
    }
    let (mut open, mut found, mut probed) = (links::of(&plan), Found::new(), BTreeMap::new());
    loop {
        open.retain(|link| predicates(&link.to, &found).ids.is_empty());
        let cheapest = (0..open.len())
            .filter_map(|at| Some((cost(&open[at].from, &found)?, at)))
            .min();
        let Some((_, at)) = cheapest else { break };
        let Link { from, to, .. } = open[at].clone();
        let mut keys = known(&from, &found);
        let name = (
            from.path.clone(),
            from.column.clone(),
            found.contains_key(&from.path),
        );
        if keys.is_none()
            && !probed.contains_key(&name)
            && probed.len() < PROBES_MAX
            && is_large(&to).await
        {
            // The plan itself reports an error, if it meets that row.
            probed.insert(
                name.clone(),
                probe(planner, &from, &found).await.ok().flatten(),
            );
            runtime::check_cancelled()?;
        }
        keys = keys.or_else(|| probed.get(&name).cloned().flatten());
        if let Some(keys) = keys
            && runtime::applies(Optimization::KeysFirst)
        {
            found.insert(to.path, (to.column, keys));
            // Links that gave nothing may do so now.
            open = links::of(&plan);
        } else {
            open.remove(at);
        }
    }
    let mut joins = BTreeSet::new();
    for Link {
        from,
        to,
        semi_join,
    } in links::of(&plan)
    {
        if let Some(join) = semi_join
            && is_narrowed(&from, &found)
            && !is_narrowed(&to, &found)
            && is_large(&to).await
            && runtime::applies(Optimization::KeysFirst)
        {
            joins.insert(join);
        }
    }
    let plan = (found.iter()).try_fold(plan, |plan, (path, keys)| {
        changed(plan, path, &|scan| restricted(scan, keys))
    })?;
    // Swapping changes the paths below a join, so those come first.
    joins
        .iter()
        .try_rfold(plan, |plan, path| changed(plan, path, &holding_keys))
}

/// The position of a scan, if its keys can turn a large scan into a lookup.
pub(crate) async fn leading(plan: &LogicalPlan, scan: &LogicalPlan) -> Option<Path> {
    let none = Found::new();
    for Link { from, to, .. } in links::of(plan) {
        let node = from.path.iter().fold(plan, |node, at| node.inputs()[*at]);
        let is_lookup = |end| matches!(cost(end, &none), Some(0 | 1));
        if std::ptr::eq(node, scan)
            && cost(&from, &none).is_some()
            && !is_lookup(&from)
            && !is_lookup(&to)
            && is_large(&to).await
        {
            return Some(from.path);
        }
    }
    None
}

/// Whether a scan has other conditions than a range and a type.
fn is_narrowed(end: &End, found: &Found) -> bool {
    let wide = [Column::Timestamp, Column::EventType].map(Column::name);
    let mut all = filters(end, found);
    all.retain(|filter| *filter != ident(&end.column).is_not_null());
    (all.iter().flat_map(Expr::column_refs)).any(|column| !wide.contains(&column.name()))
}

/// The same `IN`, with its keys in memory. They are too many to look up, but fewer than the rows.
fn holding_keys(mut plan: LogicalPlan) -> Result<LogicalPlan> {
    if let LogicalPlan::Join(join) = &mut plan {
        join.join_type = JoinType::RightSemi;
        std::mem::swap(&mut join.left, &mut join.right);
        join.on
            .iter_mut()
            .for_each(|(left, right)| std::mem::swap(left, right));
    }
    Ok(plan)
}

fn condition((column, keys): &(String, Vec<String>)) -> Expr {
    ident(column).in_list(keys.iter().map(lit).collect(), false)
}

/// The conditions of a scan that select the same rows each time.
fn filters(end: &End, found: &Found) -> Vec<Expr> {
    let may_change = |part: &Expr| {
        let is_subquery = matches!(
            part,
            Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_)
        );
        Ok(is_subquery || part.is_volatile_node())
    };
    let mut all = unnormalize_cols(end.scan.filters.iter().cloned());
    all.retain(|filter| !filter.exists(may_change).unwrap_or(true));
    all.extend(found.get(&end.path).map(condition));
    all
}

fn predicates(end: &End, found: &Found) -> Predicates {
    Predicates::of(&filters(end, found))
}

/// The keys that are known without reading.
fn known(end: &End, found: &Found) -> Option<Vec<String>> {
    let mut ids = predicates(end, found).ids.into_iter();
    let (_, keys) = ids.find(|(column, keys)| column.name() == end.column || keys.is_empty())?;
    (keys.len() <= KEYS_MAX).then_some(keys)
}

/// Known keys come first, then those of a lookup. `None` for a scan that wants all events of a range.
fn cost(end: &End, found: &Found) -> Option<u8> {
    let selects = |filter: &Expr| {
        let is_other = |name: &str| name != Column::Timestamp.name() && name != end.column;
        filter
            .column_refs()
            .iter()
            .any(|column| is_other(&column.name))
    };
    let Predicates { ids, persons, .. } = predicates(end, found);
    match () {
        () if known(end, found).is_some() => Some(0),
        () if !ids.is_empty() || !persons.is_empty() => Some(1),
        () => filters(end, found).iter().any(selects).then_some(2),
    }
}

/// Whether its files have more than one slice. Otherwise a lookup saves less than a probe costs.
async fn is_large(end: &End) -> bool {
    let Some(table) = end.events.tables().first() else {
        return false;
    };
    let Ok(mut selected) = end.events.select(&predicates(end, &Found::new())).await else {
        return false;
    };
    let rows: u64 = selected
        .take_files()
        .iter()
        .map(|(_, file)| file.rows)
        .sum();
    rows > table.slice_rows_max()
}

/// `None` if there are too many keys.
async fn probe(planner: &Planner, end: &End, found: &Found) -> Result<Option<Vec<String>>> {
    let (mut events, filters) = (end.events.clone(), filters(end, found));
    events.progress = Progress::default();
    let all = conjunction(filters.clone()).unwrap_or(lit(true));
    let scan = TableScan {
        source: provider_as_source(Arc::new(events)),
        filters,
        ..end.scan.clone()
    };
    let rows = LogicalPlanBuilder::from(LogicalPlan::TableScan(scan)).filter(all)?;
    let plan = rows.project([ident(&end.column)])?.build()?;
    let (mut batches, mut keys) = (planner.eager(&plan).await?.execute()?, BTreeSet::new());
    while let Some(batch) = batches.try_next().await? {
        let Some(texts) = batch.column(0).as_string_opt::<i32>() else {
            return Ok(None);
        };
        for key in texts.iter().flatten() {
            if !keys.contains(key) {
                if keys.len() == KEYS_MAX || key.len() > KEY_BYTES_MAX {
                    return Ok(None);
                }
                keys.insert(key.to_owned());
            }
        }
    }
    Ok(Some(keys.into_iter().collect()))
}

fn restricted(plan: LogicalPlan, keys: &(String, Vec<String>)) -> Result<LogicalPlan> {
    if keys.1.is_empty() {
        return Ok(LogicalPlan::EmptyRelation(EmptyRelation {
            produce_one_row: false,
            schema: Arc::clone(plan.schema()),
        }));
    }
    filtered(plan, condition(keys))
}

/// A scan with one more condition.
pub(crate) fn filtered(mut plan: LogicalPlan, condition: Expr) -> Result<LogicalPlan> {
    if let LogicalPlan::TableScan(scan) = &mut plan {
        scan.filters.push(condition.clone());
    }
    LogicalPlanBuilder::from(plan).filter(condition)?.build()
}

/// Replaces the node at a path.
pub(crate) fn changed(
    plan: LogicalPlan,
    path: &[usize],
    change: &dyn Fn(LogicalPlan) -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    let Some((first, rest)) = path.split_first() else {
        return change(plan);
    };
    let mut positions = 0..;
    let plan = plan.map_children(|input| match positions.next() == Some(*first) {
        true => changed(input, rest, change).map(Transformed::yes),
        false => Ok(Transformed::no(input)),
    });
    Ok(plan?.data)
}
