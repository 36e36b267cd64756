//! `_durations(duration_ms, weight)` packs durations, and `_percentile_of(percent, packed)` reads any number of those.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::DataType::{Binary, Float64};
use arrow::datatypes::Float64Type;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, Volatility, create_udaf};
use watershed_traces::Durations;

use crate::runtime::check_cancelled;

pub(super) fn functions() -> [AggregateUDF; 2] {
    let all = [
        ("_durations", Float64, Binary),
        ("_percentile_of", Binary, Float64),
    ];
    all.map(|(name, second, returns)| {
        let is_percentile = returns == Float64;
        let start = move |_: AccumulatorArgs<'_>| {
            Ok(Box::new(Bins {
                is_percentile,
                ..Bins::default()
            }) as Box<dyn Accumulator>)
        };
        let (returns, state) = (Arc::new(returns), Arc::new(vec![Float64, Binary]));
        create_udaf(
            name,
            vec![Float64, second],
            returns,
            Volatility::Immutable,
            Arc::new(start),
            state,
        )
    })
}

#[derive(Debug, Default)]
struct Bins {
    is_percentile: bool,
    percent: f64,
    durations: Durations,
}

impl Accumulator for Bins {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        if self.is_percentile {
            return self.merge_batch(columns);
        }
        self.durations
            .add(columns[0].as_primitive(), columns[1].as_primitive());
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let percents = states[0].as_primitive::<Float64Type>().iter();
        for row in percents.zip(states[1].as_binary::<i32>()) {
            if let (Some(percent), Some(bins)) = row {
                check_cancelled()?;
                self.percent = self.percent.max(percent);
                self.durations.join(bins);
            }
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        // The states of a summary are cached.
        let bins = self.durations.encode(!self.is_percentile);
        Ok(vec![self.percent.into(), ScalarValue::Binary(Some(bins))])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(match self.is_percentile {
            true => self.durations.percentile(self.percent).into(),
            false => ScalarValue::Binary(Some(self.durations.encode(false))),
        })
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.durations.bytes()
    }
}
