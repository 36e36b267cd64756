//! The aggregate behind the service figures. Its state and its result are JSON of [`Tallies`].

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::DataType::{Boolean, Float64, Int64, Utf8};
use datafusion::common::{Result, ScalarValue, exec_datafusion_err};
use datafusion::logical_expr::{Accumulator, AggregateUDF, Volatility, create_udaf};
use watershed_traces::figures::AGGREGATE;
use watershed_traces::{Spans, Tallies};

pub(super) fn function() -> AggregateUDF {
    create_udaf(
        AGGREGATE,
        vec![Utf8, Utf8, Utf8, Int64, Float64, Boolean, Boolean, Utf8],
        Arc::new(Utf8),
        Volatility::Immutable,
        Arc::new(|_| Ok(Box::<Counter>::default())),
        Arc::new(vec![Utf8]),
    )
}

#[derive(Debug, Default)]
struct Counter(Tallies);

impl Accumulator for Counter {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.0.add(&Spans {
            group: [0, 1, 2].map(|at| columns[at].as_string()),
            step: columns[3].as_primitive(),
            duration_ms: columns[4].as_primitive(),
            is_failed: columns[5].as_boolean(),
            is_root: columns[6].as_boolean(),
            data: columns[7].as_string(),
        });
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for state in states[0].as_string::<i32>().iter().flatten() {
            let other = serde_json::from_str(state);
            (self.0).merge(&other.map_err(|error| exec_datafusion_err!("{AGGREGATE}: {error}"))?);
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let json = serde_json::to_string(&self.0);
        Ok((json.map_err(|error| exec_datafusion_err!("{AGGREGATE}: {error}"))?).into())
    }

    fn size(&self) -> usize {
        // The JSON exists beside the lists.
        size_of::<Self>() + 2 * self.0.bytes()
    }
}
