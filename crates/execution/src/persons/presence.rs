//! Tests whether an event has a person without looking the person up.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

use super::PersonOf;

/// Replaces `person_id IS NOT NULL` in conditions, which every analysis by person has, and `IS NULL`.
#[derive(Debug)]
pub struct PersonPresence;

impl OptimizerRule for PersonPresence {
    fn name(&self) -> &'static str {
        "person_presence"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::TopDown)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        if !matches!(plan, LogicalPlan::Filter(_) | LogicalPlan::TableScan(_)) {
            return Ok(Transformed::no(plan));
        }
        plan.map_expressions(|condition| {
            condition.transform_down(|expr| {
                Ok(without_lookup(&expr).map_or(Transformed::no(expr), Transformed::yes))
            })
        })
    }
}

fn without_lookup(expr: &Expr) -> Option<Expr> {
    let (Expr::IsNotNull(tested) | Expr::IsNull(tested)) = expr else {
        return None;
    };
    let Expr::ScalarFunction(call) = &**tested else {
        return None;
    };
    let PersonOf(links) = call.func.inner().downcast_ref()?;
    let function = ScalarUDF::from(HasPerson(PersonOf(Arc::clone(links))));
    let has = function.call(call.args.clone());
    Some(if matches!(expr, Expr::IsNull(_)) {
        !has
    } else {
        has
    })
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HasPerson(pub(crate) PersonOf);

impl Hash for HasPerson {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl ScalarUDFImpl for HasPerson {
    fn name(&self) -> &'static str {
        "has_person"
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [users, devices] = [0, 1].map(|at| call.args[at].to_array(call.number_rows));
        let (users, devices) = (users?, devices?);
        let mut ids = users
            .as_string::<i32>()
            .iter()
            .zip(devices.as_string::<i32>());
        let placeholders = self.0.links()?.placeholders();
        let has = BooleanBuffer::collect_bool(call.number_rows, |_| {
            let (user, device) = ids.next().unwrap_or_default();
            placeholders.real(user).is_some() || placeholders.real(device).is_some()
        });
        Ok(ColumnarValue::Array(Arc::new(BooleanArray::new(has, None))))
    }
}
