//! Upper bounds for the functions whose result or running time can far exceed their arguments.

use arrow::array::{Array, ArrayRef, AsArray as _};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, IntervalMonthDayNanoType};
use datafusion::common::Result;
use datafusion::logical_expr::ColumnarValue;

use crate::functions::postgres::PREFIX;
use crate::runtime::width;

const DAY_NS: i128 = 86_400_000_000_000;

/// The arguments of a call for one row. Constants are arrays of one value.
struct Row<'a> {
    args: &'a [ArrayRef],
    row: usize,
}

impl Row<'_> {
    /// The array and the position of an argument that is present and not NULL.
    fn value(&self, index: usize) -> Option<(&ArrayRef, usize)> {
        let values = self.args.get(index)?;
        let row = self.row.min(values.len().checked_sub(1)?);
        values.is_valid(row).then_some((values, row))
    }

    fn bytes(&self, index: usize) -> i128 {
        self.value(index).map_or(4, |(values, row)| {
            width::of_rows(values, row..row + 1) as i128
        })
    }

    /// The bytes of a text.
    fn length(&self, index: usize) -> i128 {
        (self.bytes(index) - 4).max(0)
    }

    fn text(&self, index: usize) -> Option<&str> {
        let (values, row) = self.value(index)?;
        let view = || Some(values.as_string_view_opt()?.value(row));
        values
            .as_string_opt::<i32>()
            .map(|texts| texts.value(row))
            .or_else(view)
    }

    /// The number of elements of a list, at most.
    fn elements(&self, index: usize) -> i128 {
        let exact = self.value(index).and_then(|(values, row)| {
            let list = values
                .as_list_opt::<i32>()
                .filter(|list| !list.value_type().is_nested())?;
            Some(i128::from(list.value_length(row)))
        });
        exact.unwrap_or_else(|| self.bytes(index))
    }

    /// An integer; dates, timestamps and intervals in nanoseconds.
    fn number(&self, index: usize) -> Option<i128> {
        let (values, row) = self.value(index)?;
        if let Some(integers) = values.as_primitive_opt::<Int64Type>() {
            return Some(integers.value(row).into());
        }
        if let Some(intervals) = values.as_primitive_opt::<IntervalMonthDayNanoType>() {
            let interval = intervals.value(row);
            let parts = [
                i128::from(interval.months) * 28 * DAY_NS,
                i128::from(interval.days) * DAY_NS,
                interval.nanoseconds.into(),
            ];
            // Parts with different signs may cancel out.
            let is_mixed = parts.iter().any(|part| *part < 0) && parts.iter().any(|part| *part > 0);
            return Some(if is_mixed { 1 } else { parts.iter().sum() });
        }
        let unit_ns = match values.data_type() {
            DataType::Date32 => DAY_NS,
            DataType::Date64 => 1_000_000,
            DataType::Timestamp(unit, _) => 1_000_000_000 / 1_000_i128.pow(*unit as u32),
            _ => 1,
        };
        let integer = cast(&values.slice(row, 1), &DataType::Int64).ok()?;
        let integer = integer
            .as_primitive::<Int64Type>()
            .iter()
            .next()?
            .unwrap_or(i64::MAX);
        Some(i128::from(integer) * unit_ns)
    }

    fn count(&self, index: usize) -> i128 {
        self.number(index).unwrap_or(0).max(0)
    }

    fn series_bytes(&self) -> i128 {
        let distance = match self.args.len() {
            1 => self.number(0),
            _ => self
                .number(1)
                .zip(self.number(0))
                .map(|(end, start)| end - start),
        };
        let steps = distance.and_then(|distance| distance.checked_div(self.number(2).unwrap_or(1)));
        8 * steps.unwrap_or(0).abs()
    }

    fn replace_bytes(&self) -> i128 {
        let growth = (self.length(2) - self.length(1)).max(0);
        let matches = match (self.text(0), self.text(1)) {
            (Some(text), Some(from)) if growth > 2 => text.matches(from).count() as i128,
            _ => self.length(0) + 1,
        };
        self.length(0) + matches * growth
    }

    fn regexp_replace_bytes(&self) -> i128 {
        let is_global = self.args.len() > 3 && self.text(3).is_none_or(|flags| flags.contains('g'));
        let matches = if is_global { self.length(0) + 1 } else { 1 };
        let references = self.text(2).map_or(self.length(2), |text| {
            text.matches(['\\', '$']).count() as i128
        });
        self.length(0) * (1 + references) + matches * self.length(2)
    }

    fn regexp_match_bytes(&self) -> i128 {
        self.bytes(0)
            * self.text(1).map_or(self.length(1), |pattern| {
                pattern.matches('(').count() as i128
            })
    }
}

/// The size of the result for `rows` rows; 0 for functions that are only checked afterwards.
pub(super) fn result_bytes(function: &str, args: &[ColumnarValue], rows: usize) -> Result<usize> {
    let total = |value: &ColumnarValue| match value {
        ColumnarValue::Array(values) => width::of_array(values),
        ColumnarValue::Scalar(_) => widest(value) * rows,
    };
    let of_row: fn(&Row<'_>) -> i128 = match function.trim_start_matches(PREFIX) {
        "repeat" => |row| row.length(0).max(1) * row.count(1),
        "lpad" | "rpad" => |row| row.length(0) + row.count(1) * row.length(2).clamp(1, 4),
        "array_repeat" => |row| row.bytes(0).max(8) * row.count(1),
        "array_resize" => |row| row.bytes(0) + row.bytes(2).max(16) * row.count(1),
        "range" | "generate_series" => |row| row.series_bytes(),
        "replace" => |row| row.replace_bytes(),
        "regexp_replace" => |row| row.regexp_replace_bytes(),
        "regexp_match" => |row| row.regexp_match_bytes(),
        "array_to_string" => {
            |row| 3 * row.bytes(0) + row.elements(0) * (row.length(1) + row.length(2))
        }
        "array_replace_all" | "array_replace_n" => {
            |row| row.bytes(0) + row.elements(0) * row.bytes(2)
        }
        "string_to_array" | "translate" | "encode" | "quote_ident" | "parse_ident" => {
            return Ok(4 * args.first().map_or(0, total));
        }
        "to_char" => return Ok(16 * args.last().map_or(0, total)),
        "concat" | "make_array" | "array_concat" | "struct" | "named_struct" => {
            return Ok(args.iter().map(total).sum());
        }
        "_array" => return Ok(16 * args.first().map_or(0, total)),
        "arrays_zip" => return Ok(args.iter().map(total).max().unwrap_or(0) * args.len()),
        "concat_ws" => {
            return Ok(
                args.iter().map(total).sum::<usize>() + args.first().map_or(0, total) * args.len()
            );
        }
        _ => return Ok(0),
    };
    let args = args
        .iter()
        .map(|value| value.to_array(1))
        .collect::<Result<Vec<_>>>()?;
    let bytes = (0..rows)
        .map(|row| of_row(&Row { args: &args, row }))
        .fold(0, i128::saturating_add);
    Ok(usize::try_from(bytes).unwrap_or(usize::MAX))
}

/// The steps for the largest row of a function that compares each part of one argument with each
/// part of another; 0 for other functions.
pub(super) fn row_steps(function: &str, args: &[ColumnarValue]) -> usize {
    let part_bytes = match function {
        "levenshtein" | "btrim" | "ltrim" | "rtrim" | "strpos" => 1,
        "array_has_all" | "array_has_any" => 4,
        // Nearly all patterns take linear time, and each slice compiles the pattern again.
        _ if function.trim_start_matches(PREFIX).starts_with("regexp_") => 4,
        "pg_substring" => 4,
        _ => return 0,
    };
    match args {
        [first, second, ..] => {
            (widest(first) / part_bytes).saturating_mul(widest(second) / part_bytes)
        }
        _ => 0,
    }
}

fn widest(value: &ColumnarValue) -> usize {
    match value {
        ColumnarValue::Array(values) => width::of_widest(values),
        ColumnarValue::Scalar(value) => value.size() - size_of_val(value) + 4,
    }
}
