//! Runs some aggregates with only their plain accumulator.
//!
//! DataFusion reverses an order to share a sort, and then forgets that for `DISTINCT`
//! (apache/datafusion#26440) or refuses the other orders of `string_agg`. Its accumulators for many
//! groups lose the digits of `corr` (#24953), and fail for `bit_xor(DISTINCT …)` (#24989).

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Expr, Signature};

/// Wraps such an aggregate.
pub fn correct(expr: &mut Expr) {
    let Expr::AggregateFunction(call) = expr else {
        return;
    };
    let is_ordered = !call.params.order_by.is_empty();
    let is_affected = match call.func.name() {
        "array_agg" => is_ordered && call.params.distinct,
        "string_agg" => is_ordered,
        "bit_xor" => call.params.distinct,
        name => name == "corr",
    };
    if is_affected && !call.func.inner().is::<Plain>() {
        call.func = Arc::new(Plain(Arc::clone(&call.func)).into());
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Plain(pub(crate) Arc<AggregateUDF>);

impl AggregateUDFImpl for Plain {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.0.return_type(types)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        self.0.state_fields(args)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.0.accumulator(args)
    }

    /// The accumulators sort their values themselves.
    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Beneficial
    }

    fn with_beneficial_ordering(
        self: Arc<Self>,
        _: bool,
    ) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        Ok(Some(self))
    }
}
