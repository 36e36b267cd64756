//! The time at which rules see an event, and the condition that it is in a window.
//!
//! The condition is one call, so that it reaches a scan in a form that pruning and cached states recognise.

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray as _, BooleanArray, Int64Array};
use arrow::datatypes::{DataType, Int64Type, TimeUnit, TimestampMicrosecondType};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use watershed_schema::arrow::UTC;
use watershed_schema::{Column, seen};

/// The first arguments of both functions.
pub const COLUMNS: [Column; 3] = [Column::Timestamp, Column::IngestedAt, Column::WorkflowId];

/// Takes [`COLUMNS`], and the microseconds by which an event may be late and still count at its own time.
pub static SEEN_AT: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function("_seen_at", 1, DataType::Int64, |columns| {
        Arc::new(times(columns).collect::<Int64Array>())
    })
});

/// Takes the same, and then the inclusive bounds of the window in microseconds.
pub static IS_SEEN: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function("_is_seen", 3, DataType::Boolean, |columns| {
        let [from, to] = [4, 5].map(|at| columns[at].as_primitive::<Int64Type>());
        let within = (times(columns).zip(from).zip(to))
            .map(|((at, from), to)| Some((from?..=to?).contains(&at?)));
        Arc::new(within.collect::<BooleanArray>())
    })
});

/// The window of a call of [`IS_SEEN`].
#[derive(Clone, Copy, Debug)]
pub struct Window {
    pub offset_us: i64,
    pub from_us: i64,
    pub to_us: i64,
}

impl Window {
    /// That of a call, if it has the usual columns and constants.
    pub fn of<'a, T>(
        name: &str,
        arguments: &'a [T],
        column: impl Fn(&'a T) -> Option<&'a str>,
        constant: impl Fn(&'a T) -> Option<&'a ScalarValue>,
    ) -> Option<Self> {
        let (columns, [offset, from, to]) = arguments.split_last_chunk()?;
        let number = |argument| match constant(argument)? {
            ScalarValue::Int64(number) => *number,
            _ => None,
        };
        let names = COLUMNS.map(|one| Some(one.name()));
        (name == IS_SEEN.name() && columns.iter().map(column).eq(names)).then_some(())?;
        Some(Self {
            offset_us: number(offset).filter(|us| *us >= 0)?,
            from_us: number(from)?,
            to_us: number(to)?,
        })
    }

    /// The arguments after the columns.
    #[must_use]
    pub fn constants(self) -> [i64; 3] {
        [self.offset_us, self.from_us, self.to_us]
    }
}

fn function(
    name: &str,
    numbers: usize,
    returns: DataType,
    compute: fn(&[ArrayRef]) -> ArrayRef,
) -> Arc<ScalarUDF> {
    let time = DataType::Timestamp(TimeUnit::Microsecond, Some(UTC.into()));
    let mut takes = vec![time.clone(), time, DataType::Utf8];
    takes.resize(COLUMNS.len() + numbers, DataType::Int64);
    let invoke = move |arguments: &[ColumnarValue]| -> Result<_> {
        Ok(compute(&ColumnarValue::values_to_arrays(arguments)?).into())
    };
    let invoke = Arc::new(invoke);
    Arc::new(create_udf(
        name,
        takes,
        returns,
        Volatility::Immutable,
        invoke,
    ))
}

fn times(columns: &[ArrayRef]) -> impl Iterator<Item = Option<i64>> {
    let [own, arrivals] = [0, 1].map(|at| columns[at].as_primitive::<TimestampMicrosecondType>());
    let offsets = columns[3].as_primitive::<Int64Type>();
    let rows = own.iter().zip(arrivals).zip(columns[2].as_string::<i32>());
    rows.zip(offsets)
        .map(|(((own, arrival), workflow), offset)| {
            let arrival = arrival
                .zip(offset)
                .map(|(us, offset)| us.saturating_sub(offset));
            Some(seen::at_us(
                own?,
                arrival,
                workflow.is_some_and(seen::is_import),
            ))
        })
}
