//! The events of a transaction at `REPEATABLE READ`.
//!
//! Shards only append, so a snapshot is the end of each at one moment, and a condition on `_seq`. It
//! holds no files or rows. Deletions and retention therefore apply to it at once.

use std::sync::{Arc, OnceLock};

use datafusion::common::{Column as ColumnName, Result};
use datafusion::logical_expr::{Expr, Filter, LogicalPlan, lit};
use watershed_schema::Column;

use crate::HotRange;
use crate::plans::balanced;
use crate::scan::events::Events;

/// It is taken by the first statement that reads events. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Snapshot(Arc<OnceLock<Vec<HotRange>>>);

impl Snapshot {
    /// Leaves the later events out of a scan.
    pub(super) fn apply(&self, node: LogicalPlan) -> Result<LogicalPlan> {
        let LogicalPlan::TableScan(scan) = &node else {
            return Ok(node);
        };
        let Some(events) = Events::of(scan).filter(|events| !events.tails.is_empty()) else {
            return Ok(node);
        };
        let ends = self.0.get_or_init(|| events.tails.clone());
        let column = |column: Column| {
            Expr::Column(ColumnName::new(
                Some(scan.table_name.clone()),
                column.name(),
            ))
        };
        let is_later = |tail: &HotRange| {
            let end = ends
                .iter()
                .find(|end| end.shard == tail.shard)
                .map_or(0, |end| end.to.0.cast_signed());
            column(Column::Shard)
                .eq(lit(i64::from(tail.shard.0)))
                .and(column(Column::Sequence).gt_eq(lit(end)))
        };
        let is_later = balanced(events.tails.iter().map(is_later).collect(), &Expr::or);
        Filter::try_new(is_later.is_not_true(), Arc::new(node)).map(LogicalPlan::Filter)
    }
}
