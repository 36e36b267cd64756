//! The window function `_failure_number`, which is [`Failures`] for SQL.
//!
//! Its arguments are the fields of a [`Report`]. Its order must be by scope, and then by the end.

use std::ops::Range;
use std::sync::{Arc, LazyLock};

use arrow::array::{Array as _, ArrayRef, AsArray as _};
use arrow::datatypes::DataType::{Int64, UInt64, Utf8};
use arrow::datatypes::{Field, FieldRef, Int64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{PartitionEvaluator, Signature, Volatility, WindowUDFImpl};
use watershed_grouping::{Failures, Report};

static SIGNATURE: LazyLock<Signature> = LazyLock::new(|| {
    let types = [vec![Utf8; 7], vec![Int64; 2]].concat();
    Signature::exact(types, Volatility::Immutable)
});

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct FailureNumber;

impl WindowUDFImpl for FailureNumber {
    fn name(&self) -> &'static str {
        "_failure_number"
    }

    fn signature(&self) -> &Signature {
        &SIGNATURE
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        Ok(Arc::new(Field::new(args.name(), UInt64, false)))
    }

    fn partition_evaluator(
        &self,
        _: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(Evaluator::default()))
    }
}

#[derive(Debug, Default)]
struct Evaluator(Failures);

impl PartitionEvaluator for Evaluator {
    fn is_causal(&self) -> bool {
        true
    }

    fn supports_bounded_execution(&self) -> bool {
        true
    }

    fn evaluate(&mut self, columns: &[ArrayRef], rows: &Range<usize>) -> Result<ScalarValue> {
        let value = |at: usize| columns.get(at).filter(|one| one.is_valid(rows.start));
        let text = |at| {
            let texts = value(at).and_then(|one| one.as_string_opt::<i32>());
            texts.map_or("", |texts| texts.value(rows.start))
        };
        let time = |at| {
            let times = value(at).and_then(|one| one.as_primitive_opt::<Int64Type>());
            times.map_or(0, |times| times.value(rows.start))
        };
        let report = Report {
            scope: text(0),
            kind: text(1),
            reporter: text(2),
            group: text(3),
            message: text(4),
            culprit: text(5),
            span: text(6),
            start_us: time(7),
            end_us: time(8),
        };
        Ok(self.0.number(&report).into())
    }
}
