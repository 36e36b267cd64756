//! The functions of PromQL, by name.

use std::f64::consts::PI;

use chrono::{DateTime, Datelike as _, Timelike as _, Utc};

use super::pattern::Patterns;
use crate::error::{Result, invalid, unsupported};
use crate::number::{greatest, least, seconds, truncate};
use crate::plan::{Binary, Node, Op, Operator, Over, Relabel, Statistic};
use crate::{Labels, Matcher, NAME, STALE_BITS, Steps};

pub(super) fn node(op: Op, args: Vec<Node>) -> Node {
    Node { op, args }
}

pub(super) fn arithmetic(binary: Binary) -> Op {
    Op::WithScalar {
        operator: Operator {
            binary,
            is_bool: false,
        },
        is_scalar_left: false,
    }
}

pub(super) fn label_name(label: &str, function: &str) -> Result<String> {
    if label.is_empty() {
        return invalid(format!("`{function}` got an empty label name"));
    }
    Ok(label.to_owned())
}

/// Plans a call whose arguments have the right number and types.
pub(super) fn plan(
    name: &str,
    mut args: Vec<Node>,
    strings: Vec<String>,
    whole: Steps,
    patterns: &mut Patterns,
) -> Result<Node> {
    let op = match (name, strings.as_slice()) {
        ("vector", _) => return Ok(args.remove(0)),
        ("scalar", _) => Op::Scalar,
        ("time", _) => Op::Time,
        ("timestamp", _) => Op::Timestamp,
        ("pi", _) => Op::Number(PI),
        ("start", _) => Op::Number(seconds(whole.start_ms)),
        ("end", _) => Op::Number(seconds(whole.end_ms)),
        ("step", _) => Op::Number(seconds(whole.step_ms)),
        ("range", _) => Op::Number(seconds(whole.end_ms - whole.start_ms)),
        ("min_of", _) => arithmetic(Binary::Least),
        ("max_of", _) => arithmetic(Binary::Greatest),
        ("absent", _) => Op::Absent(absent_labels(&args[0])),
        ("absent_over_time", _) => {
            let labels = absent_labels(&args[0]);
            args = vec![node(Op::Over(Over::Present), args)];
            Op::Absent(labels)
        }
        ("histogram_quantile", _) => Op::HistogramQuantile,
        ("histogram_fraction", _) => Op::HistogramFraction,
        ("histogram_count", _) => Op::OfHistogram(|histogram| histogram.count),
        ("histogram_sum", _) => Op::OfHistogram(|histogram| histogram.sum),
        ("histogram_avg", _) => Op::OfHistogram(|histogram| histogram.sum / histogram.count),
        ("histogram_stdvar", _) => Op::OfHistogram(|histogram| histogram.variance()),
        ("histogram_stddev", _) => Op::OfHistogram(|histogram| histogram.variance().sqrt()),
        ("sort" | "sort_desc" | "sort_by_label" | "sort_by_label_desc", _) => Op::Sort {
            labels: name.contains("label").then_some(strings),
            is_descending: name.ends_with("desc"),
        },
        ("label_replace", [target, text, source, pattern]) => Op::Relabel(Relabel {
            target: label_name(target, name)?,
            sources: vec![source.clone()],
            text: text.clone(),
            pattern: Some(patterns.compile(pattern)?),
        }),
        ("label_join", [target, text, sources @ ..]) => {
            let sources = sources.iter().map(|source| label_name(source, name));
            Op::Relabel(Relabel {
                target: label_name(target, name)?,
                sources: sources.collect::<Result<_>>()?,
                text: text.clone(),
                pattern: None,
            })
        }
        _ => match over(name).map(Op::Over).or(map(name).map(Op::Map)) {
            Some(op) => op,
            None => return unsupported(&format!("the function `{name}`")),
        },
    };
    match (&op, args.len()) {
        (Op::Map(_), 0) => args.push(node(Op::Time, Vec::new())),
        (Op::Map(_), 1) if name == "round" => args.push(node(Op::Number(1.0), Vec::new())),
        _ => {}
    }
    Ok(node(op, args))
}

/// The labels that a selector fixes.
fn absent_labels(node: &Node) -> Labels {
    let Op::Select(select) = &node.op else {
        return Labels::default();
    };
    let matchers = select.matchers.iter().enumerate();
    let named = matchers.filter(|(_, matcher)| matcher.name() != NAME);
    let labels = named.map(|(at, matcher)| {
        let fixes = |other: &Matcher| other.name() == matcher.name() && other.equals().is_some();
        let is_repeated = select.matchers[..at].iter().any(fixes);
        let value = matcher.equals().filter(|_| !is_repeated);
        (matcher.name(), value.unwrap_or(""))
    });
    labels.collect()
}

fn over(name: &str) -> Option<Over> {
    Some(match name {
        "rate" => Over::Rate,
        "increase" => Over::Increase,
        "delta" => Over::Delta,
        "irate" => Over::Irate,
        "idelta" => Over::Idelta,
        "resets" => Over::Resets,
        "changes" => Over::Changes,
        "count_over_time" => Over::Count,
        "present_over_time" => Over::Present,
        "first_over_time" => Over::First,
        "last_over_time" => Over::Last,
        "ts_of_first_over_time" => Over::FirstTime,
        "ts_of_last_over_time" => Over::LastTime,
        "sum_over_time" => Over::Sum,
        "avg_over_time" => Over::Avg,
        "min_over_time" => Over::Floats(Statistic::Min),
        "max_over_time" => Over::Floats(Statistic::Max),
        "ts_of_min_over_time" => Over::Floats(Statistic::MinTime),
        "ts_of_max_over_time" => Over::Floats(Statistic::MaxTime),
        "stddev_over_time" => Over::Floats(Statistic::Stddev),
        "stdvar_over_time" => Over::Floats(Statistic::Stdvar),
        "quantile_over_time" => Over::Floats(Statistic::Quantile),
        "mad_over_time" => Over::Floats(Statistic::Mad),
        "deriv" => Over::Floats(Statistic::Deriv),
        "predict_linear" => Over::Floats(Statistic::Predict),
        "double_exponential_smoothing" => Over::Floats(Statistic::Smooth),
        _ => return None,
    })
}

fn map(name: &str) -> Option<fn(f64, f64, f64) -> f64> {
    Some(match name {
        "abs" => |x, _, _| x.abs(),
        "ceil" => |x, _, _| x.ceil(),
        "floor" => |x, _, _| x.floor(),
        "round" => |x, unit, _| (x * unit.recip() + 0.5).floor() / unit.recip(),
        "sgn" => |x, _, _| if x == 0.0 { x } else { x.signum() },
        "sqrt" => |x, _, _| x.sqrt(),
        "exp" => |x, _, _| x.exp(),
        "ln" => |x, _, _| x.ln(),
        "log2" => |x, _, _| x.log2(),
        "log10" => |x, _, _| x.log10(),
        "sin" => |x, _, _| x.sin(),
        "cos" => |x, _, _| x.cos(),
        "tan" => |x, _, _| x.tan(),
        "asin" => |x, _, _| x.asin(),
        "acos" => |x, _, _| x.acos(),
        "atan" => |x, _, _| x.atan(),
        "sinh" => |x, _, _| x.sinh(),
        "cosh" => |x, _, _| x.cosh(),
        "tanh" => |x, _, _| x.tanh(),
        "asinh" => |x, _, _| x.asinh(),
        "acosh" => |x, _, _| x.acosh(),
        "atanh" => |x, _, _| x.atanh(),
        "rad" => |x, _, _| x * PI / 180.0,
        "deg" => |x, _, _| x * 180.0 / PI,
        "clamp_min" => |x, min, _| greatest(x, min),
        "clamp_max" => |x, max, _| least(x, max),
        "clamp" => |x, min, max| {
            if max < min {
                f64::from_bits(STALE_BITS)
            } else {
                greatest(least(x, max), min)
            }
        },
        "minute" => |x, _, _| date(x, |date| date.minute().into()),
        "hour" => |x, _, _| date(x, |date| date.hour().into()),
        "day_of_week" => |x, _, _| date(x, |date| date.weekday().num_days_from_sunday().into()),
        "day_of_month" => |x, _, _| date(x, |date| date.day().into()),
        "day_of_year" => |x, _, _| date(x, |date| date.ordinal().into()),
        "days_in_month" => |x, _, _| date(x, |date| date.num_days_in_month().into()),
        "month" => |x, _, _| date(x, |date| date.month().into()),
        "year" => |x, _, _| date(x, |date| date.year().into()),
        _ => return None,
    })
}

fn date(seconds: f64, part: fn(DateTime<Utc>) -> f64) -> f64 {
    let date = DateTime::from_timestamp(truncate(seconds), 0);
    date.filter(|_| !seconds.is_nan()).map_or(f64::NAN, part)
}
