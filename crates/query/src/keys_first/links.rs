//! The pairs of scans in which the keys of one may restrict the other.

use arrow::datatypes::DataType;
use datafusion::common::{JoinType, NullEquality};
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan};
use watershed_lake::FileFilter;

use crate::plans::without_alias;
use crate::scan::events::Events;

/// Those of further joins are not used.
const LINKS_MAX: usize = 16;

/// The positions of the inputs that lead from the root of a plan to a node.
pub(super) type Path = Vec<usize>;

/// A column of a scan of `events`.
#[derive(Clone)]
pub(super) struct End {
    pub(super) path: Path,
    pub(super) scan: TableScan,
    pub(super) events: Events,
    pub(super) column: String,
}

/// A row of `to` matters only if `from` has its key.
#[derive(Clone)]
pub(super) struct Link {
    pub(super) from: End,
    pub(super) to: End,
    /// The join, if it is `to IN (from)`, which holds the rows of `to` in memory.
    pub(super) semi_join: Option<Path>,
}

pub(super) fn of(plan: &LogicalPlan) -> Vec<Link> {
    let (mut links, mut nodes) = (Vec::new(), vec![(plan, Path::new())]);
    while let Some((node, path)) = nodes.pop() {
        let below = |at: usize| [&path[..], &[at]].concat();
        nodes.extend(node.inputs().into_iter().zip((0..).map(below)));
        let LogicalPlan::Join(join) = node else {
            continue;
        };
        // `NOT IN` asks whether there is a NULL, and whether there is any row.
        if join.null_aware || join.null_equality == NullEquality::NullEqualsNull {
            continue;
        }
        let sides: &[usize] = match join.join_type {
            JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi => &[0, 1],
            JoinType::Left | JoinType::LeftAnti | JoinType::LeftMark => &[1],
            JoinType::Right | JoinType::RightAnti | JoinType::RightMark => &[0],
            JoinType::Full => &[],
        };
        for (left, right) in &join.on {
            let end = |side: usize| end([left, right][side], node.inputs()[side], below(side));
            let link = |side: &usize| {
                let (from, to) = (end(1 - side)?, end(*side)?);
                let has_index = FileFilter::IDS.iter().any(|one| one.name() == to.column);
                let semi_join =
                    (join.join_type == JoinType::LeftSemi && *side == 0).then(|| path.clone());
                has_index.then_some(Link {
                    from,
                    to,
                    semi_join,
                })
            };
            let space = LINKS_MAX - links.len();
            links.extend(sides.iter().filter_map(link).take(space));
        }
    }
    links
}

/// Follows a key down to its scan, through the nodes in which rows with other keys do not affect it.
///
/// An outer join may then return NULL in place of a key, which matches nothing either.
fn end(key: &Expr, mut node: &LogicalPlan, mut path: Path) -> Option<End> {
    let index_in = |key: &Expr, node: &LogicalPlan| {
        node.schema()
            .maybe_index_of_column(without_alias(key).try_as_col()?)
    };
    let is_text = |at: &usize| node.schema().field(*at).data_type() == &DataType::Utf8;
    let mut index = index_in(key, node).filter(is_text)?;
    loop {
        let mut side = 0;
        index = match node {
            LogicalPlan::TableScan(scan) if scan.fetch.is_none() => {
                return Some(End {
                    path,
                    events: Events::of(scan)?,
                    column: scan.projected_schema.field(index).name().clone(),
                    scan: scan.clone(),
                });
            }
            LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => index,
            LogicalPlan::Projection(all) => index_in(&all.expr[index], &all.input)?,
            LogicalPlan::Aggregate(all) => index_in(all.group_expr.get(index)?, &all.input)?,
            LogicalPlan::Join(join) => {
                let is_right = matches!(
                    join.join_type,
                    JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark
                );
                let before = if is_right {
                    0
                } else {
                    join.left.schema().fields().len()
                };
                side = usize::from(index >= before);
                index - side * before
            }
            _ => return None,
        };
        node = node.inputs()[side];
        path.push(side);
    }
}
