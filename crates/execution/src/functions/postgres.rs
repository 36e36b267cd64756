//! A function of `watershed-pgtypes` in a plan. Only the statements of PostgreSQL's clients have them.

use std::sync::LazyLock;

use arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, exec_datafusion_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use watershed_pgtypes::{Function, TimeZone};

use crate::runtime::{counted, width};

/// It keeps the rules for DataFusion's functions away from these.
pub(crate) const PREFIX: &str = "pg_";

static SIGNATURE: LazyLock<Signature> =
    LazyLock::new(|| Signature::variadic_any(Volatility::Immutable));

#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Call {
    pub function: Function,
    zone: TimeZone,
    name: String,
}

impl Call {
    pub fn new(function: Function, zone: TimeZone) -> Self {
        let name = match function.name() {
            "::" => format!("{PREFIX}{}", function.result().name()),
            name => format!("{PREFIX}{name}"),
        };
        Self {
            function,
            zone,
            name,
        }
    }

    /// The function that an expression calls, and its arguments.
    pub fn of(expr: &Expr) -> Option<(Function, &[Expr])> {
        let Expr::ScalarFunction(call) = expr else {
            return None;
        };
        Some((
            call.func.inner().downcast_ref::<Self>()?.function,
            &call.args,
        ))
    }

    pub fn with(self, arguments: Vec<Expr>) -> Expr {
        ScalarUDF::from(self).call(arguments)
    }

    pub fn compute(&self, arguments: &[ColumnarValue]) -> Result<ColumnarValue> {
        let arrays = arguments.iter().map(|values| match values {
            ColumnarValue::Array(values) => Ok(std::sync::Arc::clone(values)),
            ColumnarValue::Scalar(value) => value.to_array(),
        });
        let arrays = arrays.collect::<Result<Vec<_>>>()?;
        let rows = arrays.iter().map(|values| values.len()).max().unwrap_or(1);
        let bytes = arrays.iter().map(|values| width::of_array(values)).sum();
        let result = counted::call(self.function.name(), rows, bytes, || {
            self.function.call(&arrays, self.zone)
        })?;
        let result = result.map_err(|error| exec_datafusion_err!("{error}"))?;
        Ok(
            match arguments
                .iter()
                .all(|values| matches!(values, ColumnarValue::Scalar(_)))
            {
                true => ScalarValue::try_from_array(&result, 0)?.into(),
                false => result.into(),
            },
        )
    }
}

impl ScalarUDFImpl for Call {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &SIGNATURE
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.function.result().arrow())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.compute(&call.args)
    }
}
