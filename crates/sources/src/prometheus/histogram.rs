//! A native histogram, and its text in `metric_buckets`: Prometheus's indexes with absolute counts.

use std::fmt::Write as _;

use prost::Message;

use crate::Fault;
use crate::json::double;

/// A count can take one byte in the request, and takes more than twenty as text.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
const CUSTOM_SCHEMA: i32 = -53;
/// Prometheus uses -4 to 8, and reserves these for exponential buckets.
const SCHEMAS: std::ops::RangeInclusive<i32> = -9..=52;

#[derive(Message)]
struct Span {
    #[prost(sint32, tag = "1")]
    offset: i32,
    #[prost(uint32, tag = "2")]
    length: u32,
}

/// Counts are either integers or doubles.
#[derive(Message)]
pub(super) struct Histogram {
    #[prost(uint64, tag = "1")]
    count_int: u64,
    #[prost(double, optional, tag = "2")]
    count_float: Option<f64>,
    #[prost(double, tag = "3")]
    pub(super) sum: f64,
    #[prost(sint32, tag = "4")]
    schema: i32,
    #[prost(double, tag = "5")]
    zero_threshold: f64,
    #[prost(uint64, tag = "6")]
    zero_count_int: u64,
    #[prost(double, optional, tag = "7")]
    zero_count_float: Option<f64>,
    #[prost(message, repeated, tag = "8")]
    negative_spans: Vec<Span>,
    #[prost(sint64, repeated, tag = "9")]
    negative_deltas: Vec<i64>,
    #[prost(double, repeated, tag = "10")]
    negative_counts: Vec<f64>,
    #[prost(message, repeated, tag = "11")]
    positive_spans: Vec<Span>,
    #[prost(sint64, repeated, tag = "12")]
    positive_deltas: Vec<i64>,
    #[prost(double, repeated, tag = "13")]
    positive_counts: Vec<f64>,
    #[prost(int32, tag = "14")]
    reset_hint: i32,
    #[prost(int64, tag = "15")]
    pub(super) time_ms: i64,
    #[prost(double, repeated, tag = "16")]
    custom_values: Vec<f64>,
    #[prost(int64, tag = "17")]
    pub(super) start_ms: i64,
}

fn fault<T>(reason: String) -> Result<T, Fault> {
    Err(("histograms", reason))
}

impl Histogram {
    pub(super) fn of(message: &[u8]) -> Result<Self, Fault> {
        match message.len() {
            ..=MESSAGE_BYTES_MAX => Self::decode(message).or_else(|error| fault(error.to_string())),
            bytes => fault(format!("has {bytes} bytes, limit {MESSAGE_BYTES_MAX}")),
        }
    }

    /// The value of `metric_count`.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "it saturates; the text is exact"
    )]
    pub(super) fn rounded_count(&self) -> i64 {
        let whole = i64::try_from(self.count_int).unwrap_or(i64::MAX);
        self.count_float.map_or(whole, |count| count.round() as i64)
    }

    pub(super) fn buckets(&self) -> Result<String, Fault> {
        self.check_schema()?;
        let count = |float: Option<f64>, int: u64| float.map_or_else(|| int.to_string(), double);
        let mut text = format!(
            "{{\"schema\":{},\"count\":{},\"zero_count\":{},\"zero_threshold\":{}",
            self.schema,
            count(self.count_float, self.count_int),
            count(self.zero_count_float, self.zero_count_int),
            double(self.zero_threshold),
        );
        text += match self.reset_hint {
            1 => ",\"reset\":\"yes\"",
            2 => ",\"reset\":\"no\"",
            3 => ",\"reset\":\"gauge\"",
            _ => "",
        };
        let sides = [
            (
                "positive",
                &self.positive_spans,
                &self.positive_deltas,
                &self.positive_counts,
            ),
            (
                "negative",
                &self.negative_spans,
                &self.negative_deltas,
                &self.negative_counts,
            ),
        ];
        for (side, spans, deltas, counts) in sides {
            write_side(side, spans, deltas, counts, &mut text)?;
        }
        if self.schema == CUSTOM_SCHEMA {
            let bounds = Vec::from_iter(self.custom_values.iter().copied().map(double));
            text = [&text, ",\"bounds\":[", &bounds.join(","), "]"].concat();
        }
        Ok(text + "}")
    }

    fn check_schema(&self) -> Result<(), Fault> {
        let (schema, bounds) = (self.schema, &self.custom_values);
        if SCHEMAS.contains(&schema) {
            return Ok(());
        }
        if schema != CUSTOM_SCHEMA {
            let (min, max) = SCHEMAS.into_inner();
            return fault(format!(
                "schema {schema} is neither {CUSTOM_SCHEMA} nor from {min} to {max}"
            ));
        }
        if !bounds.is_sorted_by(|a, b| a < b) || bounds.iter().any(|bound| bound.is_nan()) {
            return fault("custom_values do not ascend".to_owned());
        }
        let ends = self
            .positive_spans
            .iter()
            .map(|span| i64::from(span.offset) + i64::from(span.length));
        let (end, max) = (ends.sum::<i64>(), bounds.len() + 1);
        if !self.negative_spans.is_empty()
            || self.positive_spans.iter().any(|span| span.offset < 0)
            || usize::try_from(end).is_ok_and(|end| end > max)
        {
            return fault(format!(
                "spans are outside the {max} buckets of custom_values"
            ));
        }
        Ok(())
    }
}

/// Empty buckets are left out.
fn write_side(
    side: &str,
    spans: &[Span],
    deltas: &[i64],
    counts: &[f64],
    text: &mut String,
) -> Result<(), Fault> {
    let expected: u64 = spans.iter().map(|span| u64::from(span.length)).sum();
    let sent = deltas.len().max(counts.len());
    if expected != sent as u64 || !(deltas.is_empty() || counts.is_empty()) {
        let sent = deltas.len() + counts.len();
        return fault(format!(
            "{side}_spans have {expected} buckets, but {sent} counts were sent"
        ));
    }
    if let Some(span) = spans.iter().skip(1).find(|span| span.offset < 0) {
        return fault(format!(
            "{side}_spans overlap: offset {} is below 0",
            span.offset
        ));
    }
    let indexes = spans.iter().scan(0, |end, span| {
        let start = *end + i64::from(span.offset);
        *end = start + i64::from(span.length);
        Some(start..*end)
    });
    text.extend([",\"", side, "\":["]);
    let mut whole = 0_i128;
    for (place, index) in indexes.flatten().enumerate() {
        whole += i128::from(deltas.get(place).copied().unwrap_or(0));
        let count = counts.get(place).copied().unwrap_or(whole as f64);
        if count < 0.0 || i32::try_from(index).is_err() {
            return fault(format!(
                "{side} bucket {index} has the count {count}; indexes have 32 bits and counts start at 0"
            ));
        }
        match (count == 0.0, counts.is_empty()) {
            (true, _) => Ok(()),
            (_, true) => write!(text, "[{index},{whole}],"),
            (_, false) => write!(text, "[{index},{}],", double(count)),
        }
        .expect("invariant: a string takes everything");
    }
    text.truncate(text.trim_end_matches(',').len());
    text.push(']');
    Ok(())
}
