//! Reads `metric_buckets` and `metric_quantiles`. A text that is not what ingest writes gives `None`.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use watershed_promql::{CUSTOM_SCHEMA, Histogram, ResetHint};

const SCHEMAS: std::ops::RangeInclusive<i32> = -4..=8;
/// The width of the zero bucket that Prometheus gives to an exponential histogram.
const ZERO_THRESHOLD: f64 = 1e-128;
/// Integers with up to this many digits are exact as doubles.
const EXACT_DIGITS: usize = 15;

/// The series that a point belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Shape {
    /// One, of floats or native histograms.
    Single,
    /// `_bucket` for each bound, `_sum` and `_count`.
    Classic,
    /// One for each quantile, `_sum` and `_count`.
    Summary,
}

/// A number; those that JSON lacks are texts.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct Number(pub(crate) f64);

impl TryFrom<Value> for Number {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
        number.map(Self).ok_or("not a number")
    }
}

/// Calls `take` with each number of a JSON array.
fn numbers(array: &str, mut take: impl FnMut(f64)) -> Option<()> {
    let items = array.strip_prefix('[')?.strip_suffix(']')?;
    let (bytes, mut at) = (items.as_bytes(), 0);
    while at < bytes.len() {
        let (from, mut whole) = (at, 0_u64);
        while let Some(digit) = bytes.get(at).filter(|byte| byte.is_ascii_digit()) {
            whole = whole.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
            at += 1;
        }
        if (1..=EXACT_DIGITS).contains(&(at - from)) && matches!(bytes.get(at), None | Some(b',')) {
            take(whole.cast_signed() as f64);
        } else {
            at = items[at..]
                .find(',')
                .map_or(bytes.len(), |comma| at + comma);
            take(items[from..at].trim().trim_matches('"').parse().ok()?);
        }
        at += 1;
    }
    Some(())
}

/// Reads the points of a classic histogram or a summary. Their layout seldom changes.
#[derive(Debug, Default)]
pub(crate) struct Parts {
    /// The text before the counts, from which `layout` was read.
    head: String,
    /// The bounds or quantiles.
    pub(crate) layout: Vec<f64>,
    /// For each of them, the observations up to the bound, or the value of the quantile.
    pub(crate) values: Vec<f64>,
}

impl Parts {
    pub(crate) fn read(&mut self, shape: Shape, text: &str) -> Option<()> {
        self.values.clear();
        match shape {
            Shape::Classic => self.read_buckets(text),
            Shape::Summary => self.read_quantiles(text),
            Shape::Single => None,
        }
    }

    fn read_buckets(&mut self, text: &str) -> Option<()> {
        #[derive(Deserialize)]
        struct Buckets<'a> {
            bounds: Vec<Number>,
            #[serde(borrow)]
            counts: &'a RawValue,
        }
        let known = text
            .strip_prefix(&self.head)
            .and_then(|rest| rest.strip_suffix("]}"));
        let counts = match known {
            Some(rest) if !self.head.is_empty() => {
                &text[self.head.len()..=self.head.len() + rest.len()]
            }
            _ => {
                let buckets: Buckets<'_> = serde_json::from_str(text).ok()?;
                let counts = buckets.counts.get();
                let head = text
                    .strip_suffix('}')
                    .and_then(|rest| rest.strip_suffix(counts));
                self.head = head.unwrap_or_default().to_owned();
                // The series for all observations has this bound.
                let bounds = buckets.bounds.iter().map(|bound| bound.0);
                self.layout = bounds.take_while(|bound| *bound != f64::INFINITY).collect();
                counts
            }
        };
        let mut total = 0.0;
        numbers(counts, |count| {
            total += count;
            self.values.push(total);
        })?;
        let is_complete = self.values.len() >= self.layout.len();
        self.values.truncate(self.layout.len());
        is_complete.then_some(())
    }

    fn read_quantiles(&mut self, text: &str) -> Option<()> {
        #[derive(Deserialize)]
        struct Quantile {
            quantile: Number,
            value: Number,
        }
        let quantiles: Vec<Quantile> = serde_json::from_str(text).ok()?;
        self.layout = quantiles.iter().map(|one| one.quantile.0).collect();
        self.values.extend(quantiles.iter().map(|one| one.value.0));
        Some(())
    }
}

/// The bounds or quantiles of a point.
pub(crate) fn layout(shape: Shape, text: &str) -> Vec<f64> {
    let mut parts = Parts::default();
    parts
        .read(shape, text)
        .map(|()| parts.layout)
        .unwrap_or_default()
}

/// A native histogram, from OTLP's exponential one or from remote write.
pub(crate) fn native(text: &str, count: f64, sum: f64) -> Option<Histogram> {
    let histogram = if text.starts_with("{\"schema\"") {
        written(text)?
    } else {
        Histogram {
            count,
            ..exponential(text)?
        }
    };
    Some(Histogram { sum, ..histogram })
}

fn exponential(text: &str) -> Option<Histogram> {
    #[derive(Deserialize)]
    struct Side<'a> {
        offset: i32,
        #[serde(borrow)]
        counts: &'a RawValue,
    }
    #[derive(Deserialize)]
    struct Exponential<'a> {
        scale: i32,
        #[serde(default)]
        zero_count: f64,
        #[serde(default)]
        zero_threshold: Number,
        #[serde(borrow)]
        positive: Option<Side<'a>>,
        #[serde(borrow)]
        negative: Option<Side<'a>>,
    }
    let stored: Exponential<'_> = serde_json::from_str(text).ok()?;
    // OTLP numbers a bucket by its lower bound, Prometheus by its upper one.
    let buckets = |side: Option<Side<'_>>| {
        let Some(Side { offset, counts }) = side else {
            return Some(Vec::new());
        };
        let commas = counts.get().bytes().filter(|byte| *byte == b',').count();
        offset.checked_add(i32::try_from(commas + 1).ok()?)?;
        let (mut index, mut buckets) = (offset, Vec::with_capacity(commas + 1));
        numbers(counts.get(), |count| {
            index += 1;
            if count != 0.0 {
                buckets.push((index, count));
            }
        })?;
        Some(buckets)
    };
    let mut histogram = Histogram {
        schema: stored.scale,
        zero_threshold: stored.zero_threshold.0.max(ZERO_THRESHOLD),
        zero_count: stored.zero_count,
        positive: buckets(stored.positive)?,
        negative: buckets(stored.negative)?,
        ..Histogram::default()
    };
    if (*SCHEMAS.end() + 1..=32).contains(&histogram.schema) {
        histogram.reduce_to(*SCHEMAS.end());
    }
    SCHEMAS.contains(&histogram.schema).then_some(histogram)
}

fn written(text: &str) -> Option<Histogram> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Written<'a> {
        schema: i32,
        count: Number,
        zero_count: Number,
        zero_threshold: Number,
        reset: &'a str,
        positive: Vec<(i32, Number)>,
        negative: Vec<(i32, Number)>,
        bounds: Vec<Number>,
    }
    let stored: Written<'_> = serde_json::from_str(text).ok()?;
    let buckets = |side: Vec<(i32, Number)>| {
        let is_sorted = side.is_sorted_by(|a, b| a.0 < b.0);
        is_sorted.then(|| {
            side.into_iter()
                .map(|(index, count)| (index, count.0))
                .collect()
        })
    };
    let mut histogram = Histogram {
        schema: stored.schema,
        zero_threshold: stored.zero_threshold.0,
        zero_count: stored.zero_count.0,
        count: stored.count.0,
        sum: 0.0,
        positive: buckets(stored.positive)?,
        negative: buckets(stored.negative)?,
        bounds: stored.bounds.iter().map(|bound| bound.0).collect(),
        reset: match stored.reset {
            "yes" => ResetHint::Reset,
            "no" => ResetHint::NotReset,
            "gauge" => ResetHint::Gauge,
            _ => ResetHint::Unknown,
        },
    };
    if (*SCHEMAS.end() + 1..=32).contains(&histogram.schema) {
        histogram.reduce_to(*SCHEMAS.end());
    }
    (SCHEMAS.contains(&histogram.schema) || histogram.schema == CUSTOM_SCHEMA).then_some(histogram)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_as_a_json_parser_reads_them() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2_000 {
            let number = |_| match random.u8(..4) {
                0 => random.u64(..100).to_string(),
                1 => random.u64(..).to_string(),
                2 => format!(" {:?}", (random.f64() - 0.5) * 1e-7),
                _ => "\"inf\"".to_owned(),
            };
            let text = format!("[{}]", Vec::from_iter((0..5).map(number)).join(","));
            let expected: Vec<Number> = serde_json::from_str(&text).unwrap();
            let mut found = Vec::new();
            numbers(&text, |number| found.push(number)).unwrap();
            assert_eq!(
                found,
                Vec::from_iter(expected.iter().map(|number| number.0))
            );
        }
    }

    #[test]
    fn damaged_texts_are_read_or_refused_whatever_came_before() {
        let texts = [
            r#"{"bounds":[0.5,1.0],"counts":[1,20,3]}"#,
            r#"{"scale":20,"zero_count":1,"positive":{"offset":2147483640,"counts":[1,0,2]}}"#,
            r#"{"schema":-53,"count":2.5,"positive":[[0,1],[1,1.5]],"bounds":[1]}"#,
            r#"[{"quantile":0.5,"value":"NaN"}]"#,
        ];
        let (mut random, mut used) = (fastrand::Rng::with_seed(2), Parts::default());
        for _ in 0..20_000 {
            let mut text = texts[random.usize(..texts.len())].to_owned();
            let at = random.usize(..text.len());
            let with = random
                .choice(["", "9", "-", ",", "]", "}", "é", "\""])
                .unwrap();
            text.replace_range(at..at + random.usize(..2), with);
            native(&text, 1.0, 1.0);
            layout(Shape::Summary, &text);
            let mut fresh = Parts::default();
            let is_read = used.read(Shape::Classic, &text).is_some();
            if fresh.read(Shape::Classic, &text).is_some() {
                assert!(
                    is_read && used.values == fresh.values && used.layout == fresh.layout,
                    "{text}"
                );
            }
        }
    }

    #[test]
    fn exponential_buckets_are_numbered_by_their_upper_bound() {
        let text = r#"{"scale":9,"zero_count":1,"zero_threshold":0.0,"positive":{"offset":-1,"counts":[1,2,3,0]}}"#;
        let histogram = native(text, 7.0, 6.0).unwrap();
        assert_eq!((histogram.schema, histogram.count), (8, 7.0));
        assert_eq!(histogram.positive, [(0, 1.0), (1, 5.0)]);
    }
}
