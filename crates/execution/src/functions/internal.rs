//! Functions that the analyzer puts into plans. SQL cannot call them, and column names hide them.

use std::sync::{Arc, LazyLock};

use arrow::array::{
    ArrayRef, AsArray as _, Decimal128Array, Float64Array, Int64Array, StringArray,
};
use arrow::compute::kernels::numeric;
use arrow::datatypes::{
    DataType, Field, FieldRef, Float64Type, Int64Type, IntervalMonthDayNanoType,
};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{
    ColumnarValue, Expr, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};
use datafusion::physical_expr_common::datum::apply;

use crate::runtime::{check_cancelled, width};

/// The steps of a term besides its rows. It may compile a pattern.
const TERM_STEPS: usize = 4 << 10;
const NANOSECONDS: DataType = DataType::Decimal128(38, 0);

static SIGNATURE: LazyLock<Signature> =
    LazyLock::new(|| Signature::variadic_any(Volatility::Immutable));

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum Internal {
    /// Its first argument, which the optimizer cannot combine with the expression around it.
    Opaque,
    /// Its first argument as an array, even if it is the same in all rows of a batch.
    PerRow,
    /// Its argument, the result of `||`, whose size is to be checked.
    Concatenation,
    /// A double with only one zero and one NaN.
    Canonical,
    /// The same in `count(DISTINCT …)`, which is optimized only if it keeps its name.
    DistinctValue,
    /// The nanoseconds of a duration or an interval, with months of 30 days.
    IntervalLength,
    /// A double, or NULL for NaN and infinity.
    Finite,
    /// A number. In place of a negative one, an integer is 0 and a float is NaN.
    NotNegative,
    /// The finite double that a text spells, or NULL.
    Number,
    /// `+`, `-` or `*` of integers that fails on overflow.
    Checked(#[serde(with = "by_name")] Operator),
    /// The regular expression for a `SIMILAR TO` pattern with this escape character.
    SimilarPattern(char),
    /// `LIKE` or `~` that can be cancelled.
    Match(#[serde(with = "by_name")] Operator),
    /// `ILIKE '%text%'`.
    Contains,
    /// Its argument, whose bytes count as work. A condition can be interrupted there.
    Counted,
    /// Like `Opaque`, but nullable and with a name of its own.
    Unknown,
    /// A time, rounded down to a multiple of this many of its units.
    Floor(i64),
    /// The seconds of a duration or an interval beyond its minutes, in units of this many nanoseconds.
    Seconds(i64),
}

mod by_name {
    use datafusion::logical_expr::Operator;
    use datafusion_proto::logical_plan::from_proto::from_proto_binary_op;
    use serde::{Deserialize as _, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(operator: &Operator, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&format!("{operator:?}"))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Operator, D::Error> {
        from_proto_binary_op(&String::deserialize(from)?).map_err(de::Error::custom)
    }
}

impl Internal {
    pub fn call(self, args: Vec<Expr>) -> Expr {
        ScalarUDF::from(self).call(args)
    }

    pub fn of(self, argument: Expr) -> Expr {
        self.call(vec![argument])
    }
}

impl ScalarUDFImpl for Internal {
    fn name(&self) -> &'static str {
        match self {
            Self::Opaque => "opaque",
            Self::Unknown => "unknown",
            Self::PerRow => "per_row",
            Self::Counted => "counted",
            Self::Concatenation => "concatenation",
            Self::Canonical | Self::DistinctValue => "canonical",
            Self::Finite => "finite",
            Self::Floor(_) => "floor_time",
            Self::Seconds(_) => "seconds",
            Self::Number => "number",
            Self::NotNegative => "not_negative",
            Self::IntervalLength => "interval_length",
            Self::Checked(Operator::Plus) => "checked_add",
            Self::Checked(Operator::Minus) => "checked_subtract",
            Self::Checked(_) => "checked_multiply",
            Self::SimilarPattern(_) => "similar_pattern",
            Self::Match(_) => "match",
            Self::Contains => "contains_ignoring_case",
        }
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        Ok(match self {
            Self::Checked(operator) | Self::Match(operator) => format!(
                "{} {operator} {}",
                args[0].schema_name(),
                args[1].schema_name()
            ),
            Self::Contains => format!("{} ILIKE {}", args[0].schema_name(), args[1].schema_name()),
            // As join keys, these are projected next to their argument.
            Self::Seconds(unit_ns) => format!("seconds({}, {unit_ns})", args[0].schema_name()),
            Self::Canonical | Self::IntervalLength | Self::Number | Self::Unknown => {
                format!("{}({})", self.name(), args[0].schema_name())
            }
            _ => args[0].schema_name().to_string(),
        })
    }

    fn signature(&self) -> &Signature {
        &SIGNATURE
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(match self {
            Self::SimilarPattern(_) => DataType::Utf8,
            Self::Match(_) | Self::Contains => DataType::Boolean,
            Self::Number => DataType::Float64,
            Self::IntervalLength => NANOSECONDS,
            Self::Seconds(_) => DataType::Int64,
            _ => types[0].clone(),
        })
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let data_type = self.return_type(std::slice::from_ref(args.arg_fields[0].data_type()))?;
        let is_nullable = matches!(self, Self::Finite | Self::Number | Self::Unknown)
            || args.arg_fields.iter().any(|field| field.is_nullable());
        Ok(Arc::new(Field::new(self.name(), data_type, is_nullable)))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let first = &call.args[0];
        match self {
            Self::Opaque | Self::Unknown | Self::Concatenation => Ok(first.clone()),
            Self::PerRow => Ok(first.to_array(call.number_rows)?.into()),
            Self::Counted => {
                check_cancelled()?;
                if let ColumnarValue::Array(values) = first {
                    watershed_work::spend(TERM_STEPS + width::of_array(values));
                }
                Ok(first.clone())
            }
            Self::Match(operator) => super::pattern::invoke(*operator, &call),
            Self::Contains => super::contains::invoke(&call.args),
            Self::Checked(Operator::Plus) => apply(first, &call.args[1], numeric::add),
            Self::Checked(Operator::Minus) => apply(first, &call.args[1], numeric::sub),
            Self::Checked(_) => apply(first, &call.args[1], numeric::mul),
            Self::Canonical | Self::DistinctValue => map_values(first, |values| {
                let canonical = |value: f64| {
                    if value.is_nan() {
                        f64::NAN
                    } else {
                        value + 0.0
                    }
                };
                let values: Float64Array = values.as_primitive::<Float64Type>().unary(canonical);
                Ok(Arc::new(values))
            }),
            Self::Number => map_values(first, |texts| {
                let texts = texts.as_string::<i32>().iter();
                let numbers = texts.map(|text| super::json_get::parse_number(text?));
                Ok(Arc::new(numbers.collect::<Float64Array>()))
            }),
            Self::Floor(ticks) => map_values(first, |times| floor(times, *ticks)),
            Self::Seconds(unit_ns) => map_values(first, |lengths| seconds(lengths, *unit_ns)),
            Self::NotNegative => map_values(first, not_negative),
            Self::IntervalLength => map_values(first, interval_lengths),
            Self::Finite => map_values(first, |values| {
                let doubles = values.as_primitive::<Float64Type>();
                if doubles
                    .values()
                    .iter()
                    .fold(true, |all, value| all & value.is_finite())
                {
                    return Ok(Arc::clone(values));
                }
                let finite: Float64Array =
                    doubles.unary_opt(|value| value.is_finite().then_some(value));
                Ok(Arc::new(finite))
            }),
            Self::SimilarPattern(escape) => {
                map_values(&first.cast_to(&DataType::Utf8, None)?, |patterns| {
                    let patterns = patterns.as_string::<i32>().iter();
                    let regexes: StringArray = patterns
                        .map(|pattern| Some(similar_regex(pattern?, *escape)))
                        .collect();
                    Ok(Arc::new(regexes))
                })
            }
        }
    }
}

/// Applies a function of arrays; a constant stays a constant.
pub fn map_values(
    values: &ColumnarValue,
    function: impl FnOnce(&ArrayRef) -> Result<ArrayRef>,
) -> Result<ColumnarValue> {
    Ok(match values {
        ColumnarValue::Array(array) => function(array)?.into(),
        ColumnarValue::Scalar(value) => {
            ScalarValue::try_from_array(&function(&value.to_array()?)?, 0)?.into()
        }
    })
}

fn not_negative(values: &ArrayRef) -> Result<ArrayRef> {
    if let Some(integers) = values.as_primitive_opt::<Int64Type>() {
        return Ok(Arc::new(
            integers.unary::<_, Int64Type>(|value| value.max(0)),
        ));
    }
    let doubles = arrow::compute::cast(values, &DataType::Float64)?;
    let or_nan = |value: f64| if value < 0.0 { f64::NAN } else { value };
    let doubles: Float64Array = doubles.as_primitive::<Float64Type>().unary(or_nan);
    Ok(arrow::compute::cast(&doubles, values.data_type())?)
}

fn floor(times: &ArrayRef, ticks: i64) -> Result<ArrayRef> {
    let counts = arrow::compute::cast(times, &DataType::Int64)?;
    let down = |count: i64| count.saturating_sub(count.rem_euclid(ticks));
    let counts = (counts.as_primitive::<Int64Type>()).unary::<_, Int64Type>(down);
    Ok(arrow::compute::cast(&counts, times.data_type())?)
}

fn seconds(lengths: &ArrayRef, unit_ns: i64) -> Result<ArrayRef> {
    const MINUTE_NS: i64 = 60_000_000_000;
    let seconds: Int64Array = if let DataType::Duration(unit) = lengths.data_type() {
        let tick_ns = 1_000_000_000 / 1_000_i64.pow(*unit as u32);
        let ticks = arrow::compute::cast(lengths, &DataType::Int64)?;
        let of = |ticks: i64| ticks % (MINUTE_NS / tick_ns) * tick_ns / unit_ns;
        ticks.as_primitive::<Int64Type>().unary(of)
    } else {
        let intervals = lengths.as_primitive::<IntervalMonthDayNanoType>();
        intervals.unary(|interval| interval.nanoseconds % MINUTE_NS / unit_ns)
    };
    Ok(Arc::new(seconds))
}

fn interval_lengths(values: &ArrayRef) -> Result<ArrayRef> {
    let lengths: Decimal128Array = if let DataType::Duration(unit) = values.data_type() {
        let unit_ns = 1_000_000_000 / 1_000_i128.pow(*unit as u32);
        let counts = arrow::compute::cast(values, &DataType::Int64)?;
        counts
            .as_primitive::<Int64Type>()
            .unary(|count| i128::from(count) * unit_ns)
    } else {
        values
            .as_primitive::<IntervalMonthDayNanoType>()
            .unary(|interval| {
                let days = 30 * i128::from(interval.months) + i128::from(interval.days);
                days * 86_400_000_000_000 + i128::from(interval.nanoseconds)
            })
    };
    Ok(Arc::new(lengths.with_data_type(NANOSECONDS)))
}

/// As in the SQL standard: the whole text must match, `%` and `_` are wildcards, `.` is not.
fn similar_regex(pattern: &str, escape: char) -> String {
    let (mut regex, mut is_in_class) = (String::new(), false);
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        match character {
            _ if character == escape => regex.extend(['\\', characters.next().unwrap_or(escape)]),
            '\\' => regex.push_str(r"\\"),
            '[' | ']' => {
                is_in_class = character == '[';
                regex.push(character);
            }
            _ if is_in_class => regex.push(character),
            '%' => regex.push_str(".*"),
            '_' => regex.push('.'),
            '.' | '^' | '$' => regex.extend(['\\', character]),
            _ => regex.push(character),
        }
    }
    format!("(?s)^(?:{regex})$")
}
