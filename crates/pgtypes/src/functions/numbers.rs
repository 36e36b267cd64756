//! Arithmetic, rounding, and the parts of aggregates of numbers.

use super::Entry;
use crate::casts::fitted;
use crate::error::{Result, division_by_zero, fail, out_of_range};
use crate::numeric::Rounding::{self, Down, Nearest, ToZero, Up};
use crate::numeric::whole;
use crate::row::{Row, Value, ok};
use crate::{Numeric, Type};

const INTS: &str = "$int $int -> $int";
const FLOATS: &str = "$float $float -> $float";
const NUMERICS: &str = "numeric numeric -> numeric";
const NUMERIC: &str = "numeric -> numeric";
const DOUBLE: &str = "float8 -> float8";

#[rustfmt::skip]
pub(super) const ALL: &[Entry] = &[
    ("+ - * /", INTS, None),
    ("% mod", INTS, Some(|row| if row.int(1) == 0 { division_by_zero() } else { ok(row.int(0).wrapping_rem(row.int(1))) })),
    ("&", INTS, Some(|row| ok(row.int(0) & row.int(1)))),
    ("|", INTS, Some(|row| ok(row.int(0) | row.int(1)))),
    ("#", INTS, Some(|row| ok(row.int(0) ^ row.int(1)))),
    ("~", "$int -> $int", Some(|row| ok(!row.int(0)))),
    ("<<", "$int int4 -> $int", Some(|row| shifted(row, i64::wrapping_shl))),
    (">>", "$int int4 -> $int", Some(|row| shifted(row, i64::wrapping_shr))),
    ("-", "$int -> $int", Some(|row| checked(row.int(0).checked_neg()))),
    ("abs", "$int -> $int", Some(|row| checked(row.int(0).checked_abs()))),
    ("gcd lcm", "int4 int4 -> int4; int8 int8 -> int8", None),
    ("gcd lcm", NUMERICS, Some(|_| fail("gcd and lcm are supported only for integers"))),
    ("factorial", "int8 -> numeric", Some(factorial)),

    ("+", FLOATS, Some(|row| float(row, row.float(0) + row.float(1), true))),
    ("-", FLOATS, Some(|row| float(row, row.float(0) - row.float(1), true))),
    ("*", FLOATS, Some(|row| float(row, row.float(0) * row.float(1), row.float(0) == 0.0 || row.float(1) == 0.0))),
    ("/", FLOATS, Some(|row| match (row.float(0), row.float(1)) {
        (dividend, 0.0) if !dividend.is_nan() => division_by_zero(),
        (dividend, divisor) => float(row, dividend / divisor, dividend == 0.0 || divisor.is_infinite()),
    })),
    ("-", "$float -> $float", Some(|row| ok(-row.float(0)))),
    ("abs", "$float -> $float", Some(|row| ok(row.float(0).abs()))),
    ("^ power pow", "float8 float8 -> float8", Some(|row| {
        let (base, exponent) = (row.float(0), row.float(1));
        if base < 0.0 && exponent.is_finite() && exponent.fract() != 0.0 || base == 0.0 && exponent < 0.0 {
            return fail(format!("{base} to the power of {exponent} is not defined"));
        }
        float(row, base.powf(exponent), base == 0.0 || base.is_infinite() || exponent.is_infinite())
    })),
    ("round", DOUBLE, Some(|row| ok(row.float(0).round_ties_even()))),
    ("trunc", DOUBLE, Some(|row| ok(row.float(0).trunc()))),
    ("floor", DOUBLE, Some(|row| ok(row.float(0).floor()))),
    ("ceil ceiling", DOUBLE, Some(|row| ok(row.float(0).ceil()))),
    ("sign", DOUBLE, Some(|row| ok(f64::from(i8::from(row.float(0) > 0.0) - i8::from(row.float(0) < 0.0))))),
    ("exp", DOUBLE, Some(|row| float(row, row.float(0).exp(), row.float(0).is_infinite()))),
    ("sqrt", DOUBLE, Some(|row| defined(row, f64::sqrt))),
    ("cbrt", DOUBLE, Some(|row| defined(row, f64::cbrt))),
    ("ln", DOUBLE, Some(|row| defined(row, f64::ln))),
    ("log log10", DOUBLE, Some(|row| defined(row, f64::log10))),
    ("sin", DOUBLE, Some(|row| defined(row, f64::sin))),
    ("cos", DOUBLE, Some(|row| defined(row, f64::cos))),
    ("tan", DOUBLE, Some(|row| defined(row, f64::tan))),
    ("asin", DOUBLE, Some(|row| defined(row, f64::asin))),
    ("acos", DOUBLE, Some(|row| defined(row, f64::acos))),
    ("acosh", DOUBLE, Some(|row| defined(row, f64::acosh))),
    ("atanh", DOUBLE, Some(|row| if row.float(0).abs() == 1.0 { ok(row.float(0).atanh()) } else { defined(row, f64::atanh) })),
    ("cot", DOUBLE, Some(|row| if row.float(0) == 0.0 { ok(row.float(0).recip()) } else { defined(row, |x| x.tan().recip()) })),
    ("degrees", DOUBLE, Some(|row| defined(row, |x| x / 1_f64.to_radians()))),
    ("radians", DOUBLE, Some(|row| defined(row, f64::to_radians))),
    ("atan sinh cosh tanh asinh", DOUBLE, None),
    ("atan2", "float8 float8 -> float8", None),

    ("+", NUMERICS, Some(|row| ok(row.numeric(0)?.plus(&row.numeric(1)?)?))),
    ("-", NUMERICS, Some(|row| ok(row.numeric(0)?.plus(&row.numeric(1)?.negated())?))),
    ("*", NUMERICS, Some(|row| ok(row.numeric(0)?.times(&row.numeric(1)?)?))),
    ("/", NUMERICS, Some(|row| ok(row.numeric(0)?.over(&row.numeric(1)?)?))),
    ("% mod", NUMERICS, Some(|row| ok(row.numeric(0)?.remainder(&row.numeric(1)?)?))),
    ("div", NUMERICS, Some(|row| ok(row.numeric(0)?.over_at(&row.numeric(1)?, 0, ToZero)?))),
    ("^ power pow", NUMERICS, Some(|row| ok(row.numeric(0)?.power(&row.numeric(1)?)?))),
    ("-", NUMERIC, Some(|row| ok(row.numeric(0)?.negated()))),
    ("abs", NUMERIC, Some(|row| ok(row.numeric(0)?.absolute()))),
    ("sign", NUMERIC, Some(|row| ok(row.numeric(0)?.sign()))),
    ("round", "numeric -> numeric; numeric int4 -> numeric", Some(|row| rounded(row, Nearest))),
    ("trunc", "numeric -> numeric; numeric int4 -> numeric", Some(|row| rounded(row, ToZero))),
    ("floor", NUMERIC, Some(|row| rounded(row, Down))),
    ("ceil ceiling", NUMERIC, Some(|row| rounded(row, Up))),
    ("sqrt", NUMERIC, Some(|row| ok(row.numeric(0)?.root()?))),
    ("exp", NUMERIC, Some(|row| ok(row.numeric(0)?.exp()?))),
    ("ln", NUMERIC, Some(|row| ok(row.numeric(0)?.ln()?))),
    ("log log10", NUMERIC, Some(|row| ok(row.numeric(0)?.log(&Numeric::whole(10))?))),
    ("log", NUMERICS, Some(|row| ok(row.numeric(1)?.log(&row.numeric(0)?)?))),
    ("scale", "numeric -> int4", Some(|row| ok(row.numeric(0)?.scale()))),
    ("_modifiers", "numeric int4 int4 -> numeric", Some(|row| ok(row.numeric(0)?.fit(row.int(1), row.int(2))?))),
    ("_trimmed", NUMERIC, Some(|row| ok(row.numeric(0)?.trimmed()))),
    ("_key", "numeric -> text", Some(|row| match row.encoded(0) {
        Some(bytes) => ok(String::from_utf8_lossy(Numeric::key(bytes))),
        None => fail("a decimal has no key"),
    })),

    ("_summand", "numeric -> summand", Some(|row| Ok(Value::Summand(row.numeric(0)?.summand()?)))),
    // An integer in the order of the floats, with NaN last.
    ("_ordered", "float8 -> int8", Some(|row| ok(flipped(if row.float(0).is_nan() { f64::NAN } else { row.float(0) }.to_bits().cast_signed())))),
    ("_of_ordered", "int8 -> float8", Some(|row| ok(f64::from_bits(flipped(row.int(0)).cast_unsigned())))),
    // Of the count, the sum, the sum of squares, whether of a sample, and whether its root.
    ("_variance", "numeric numeric numeric bool bool -> numeric", Some(variance)),
    // The places of a percentile among so many sorted values, from 1.
    ("_discrete", "float8 int8 -> int8", Some(|row| ok(whole((fraction(row)? * row.int(1) as f64).ceil())?.max(1)))),
    ("_below", "float8 int8 -> int8", Some(|row| ok(whole(place(row)?.floor())? + 1))),
    ("_above", "float8 int8 -> int8", Some(|row| ok(whole(place(row)?.ceil())? + 1))),
    ("_between", "float8 int8 float8 float8 -> float8", Some(|row| match place(row)?.fract() {
        0.0 => ok(row.float(2)),
        share => ok(row.float(2) + share * (row.float(3) - row.float(2))),
    })),
    ("_between", "float8 int8 interval interval -> interval", Some(|row| {
        let (share, distance) = (place(row)?.fract(), row.interval(3).plus(row.interval(2).negated()?)?);
        ok(distance.scaled(|part| part * share)?.plus(row.interval(2))?)
    })),
];

fn checked<'a>(value: Option<i64>) -> Result<Value<'a>> {
    ok(value.ok_or_else(|| out_of_range("int8"))?)
}

/// As in C on x86: the count is taken modulo the width, and bits that leave the type are lost.
fn shifted<'a>(row: &Row<'a>, shift: fn(i64, u32) -> i64) -> Result<Value<'a>> {
    let (width, unused) = match row.result {
        Type::Int2 => (32, 48),
        Type::Int4 => (32, 32),
        _ => (64, 0),
    };
    let count = u32::try_from(row.int(1).rem_euclid(width)).unwrap_or(0);
    ok(shift(row.int(0), count) << unused >> unused)
}

/// A result must not overflow, and must not underflow to zero.
fn float<'a>(row: &Row<'a>, value: f64, may_be_zero: bool) -> Result<Value<'a>> {
    let has_infinity = || (0..row.types.len()).any(|at| row.float(at).is_infinite());
    if value.is_infinite() && !has_infinity() || value == 0.0 && !may_be_zero {
        return Err(out_of_range(&row.result.name()));
    }
    ok(fitted(value, row.result)?)
}

fn defined<'a>(row: &Row<'a>, function: fn(f64) -> f64) -> Result<Value<'a>> {
    let (argument, value) = (row.float(0), function(row.float(0)));
    if value.is_nan() && !argument.is_nan() || value.is_infinite() && argument.is_finite() {
        return Err(out_of_range(&format!("this function: {argument}")));
    }
    ok(value)
}

fn rounded<'a>(row: &Row<'a>, rounding: Rounding) -> Result<Value<'a>> {
    let scale = if row.types.len() > 1 { row.int(1) } else { 0 };
    ok(row.numeric(0)?.round(scale, rounding)?)
}

fn factorial<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    if row.int(0) < 0 {
        return fail("a negative number has no factorial");
    }
    ok(
        (2..=row.int(0)).try_fold(Numeric::whole(1), |product, next| {
            product.times(&Numeric::whole(next))
        })?,
    )
}

fn flipped(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

fn variance<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let (count, sum) = (row.numeric(0)?, row.numeric(1)?);
    let pairs = count.times(&count.plus(&Numeric::whole(-row.int(3)))?)?;
    let spread = count
        .times(&row.numeric(2)?)?
        .plus(&sum.times(&sum)?.negated())?;
    if pairs.sign() == 0 || spread.sign() <= 0 {
        return ok((pairs.sign() != 0).then_some(0));
    }
    let variance = spread.over(&pairs)?;
    ok(if row.int(4) == 0 {
        variance
    } else {
        variance.root_at(variance.scale())?
    })
}

fn fraction(row: &Row<'_>) -> Result<f64> {
    match row.float(0) {
        fraction @ 0.0..=1.0 => Ok(fraction),
        other => Err(out_of_range(&format!(
            "a percentile, which is from 0 to 1: {other}"
        ))),
    }
}

fn place(row: &Row<'_>) -> Result<f64> {
    Ok(fraction(row)? * (row.int(1) - 1).max(0) as f64)
}
