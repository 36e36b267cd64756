//! `^` is a power, as in PostgreSQL and DuckDB. To DataFusion it is the exclusive or.

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::functions::math::power;
use datafusion::logical_expr::cast;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::sql::sqlparser::ast::BinaryOperator;

#[derive(Debug)]
pub(crate) struct Power;

impl ExprPlanner for Power {
    fn plan_binary_op(
        &self,
        raw: RawBinaryExpr,
        _: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        Ok(match raw.op {
            BinaryOperator::BitwiseXor => {
                let operands = [raw.left, raw.right].map(|one| cast(one, DataType::Float64));
                PlannerResult::Planned(power().call(operands.into()))
            }
            _ => PlannerResult::Original(raw),
        })
    }
}
