//! Reads series in the notation of Prometheus's tests, such as `up{job="a"} 0+10x5 _ stale`.

use std::collections::BTreeMap;

use watershed_promql::{
    CUSTOM_SCHEMA, Histogram, Labels, NAME, ResetHint, STALE_BITS, Samples, Series, parse_selector,
};

fn number(text: &str) -> f64 {
    text.parse()
        .unwrap_or_else(|_| panic!("{text:?} is not a number"))
}

pub(crate) fn samples<T>(pairs: impl IntoIterator<Item = (i64, T)>) -> Samples<T> {
    let (times, values): (Vec<_>, _) = pairs.into_iter().unzip();
    Samples {
        times: times.into(),
        values,
    }
}

/// Splits at the first space outside braces and strings.
fn word(text: &str) -> (&str, &str) {
    let (mut depth, mut is_quoted, mut is_escaped) = (0, false, false);
    let end = text.find(|next: char| {
        match next {
            _ if std::mem::take(&mut is_escaped) => {}
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            '{' if !is_quoted => depth += 1,
            '}' if !is_quoted => depth -= 1,
            _ => {}
        }
        depth == 0 && next.is_whitespace()
    });
    let (word, rest) = text.split_at(end.unwrap_or(text.len()));
    (word, rest.trim_start())
}

fn labels(text: &str) -> Labels {
    let (name, rest) = text.split_once('{').unwrap_or((text, "}"));
    let matchers = parse_selector(&format!("{{__any__=\"1\",{rest}")).expect(text);
    let listed = matchers[1..]
        .iter()
        .map(|matcher| (matcher.name(), matcher.equals().expect(text)));
    [(NAME, name)].into_iter().chain(listed).collect()
}

/// A line without labels is a scalar.
pub(crate) fn series(line: &str, start_ms: i64, step_ms: i64) -> Series {
    let (mut head, mut rest) = word(line.trim());
    let joined;
    if head.parse::<f64>().is_ok() {
        (head, rest) = ("", line.trim());
    } else if rest.starts_with('{') && !rest.starts_with("{{") {
        joined = format!("{head}{}", word(rest).0);
        (head, rest) = (&joined, word(rest).1);
    }
    let (mut floats, mut histograms, mut time) = (Vec::new(), Vec::new(), start_ms);
    while !rest.is_empty() && !rest.starts_with('#') {
        let item;
        (item, rest) = word(rest);
        let (item, repeats) = match item.rsplit_once('x') {
            Some((item, count)) => (
                item,
                count.parse::<u32>().expect(line) + u32::from(item != "_"),
            ),
            None => (item, 1),
        };
        let times = (0..repeats).map(|at| time + step_ms * i64::from(at));
        match item {
            "_" => {}
            "stale" => floats.push((time, f64::from_bits(STALE_BITS))),
            _ if item.starts_with("{{") => histograms.extend(times.zip(histogram_run(item))),
            _ => floats.extend(times.zip(float_run(item))),
        }
        time += step_ms * i64::from(repeats);
    }
    Series {
        labels: labels(head),
        floats: samples(floats),
        histograms: samples(histograms),
        is_delta: false,
        started_ms: None,
        writers: Vec::new(),
    }
}

fn float_run(item: &str) -> impl Iterator<Item = f64> {
    let mut signs = item.match_indices(['+', '-']).map(|(at, _)| at);
    let sign = signs.find(|&at| at > 0 && !item[..at].ends_with(['e', 'E']));
    let (first, step) = sign.map_or((item, "0"), |at| item.split_at(at));
    let step = number(step);
    std::iter::successors(Some(number(first)), move |value| Some(value + step))
}

fn histogram_run(item: &str) -> impl Iterator<Item = Histogram> {
    let (first, step) = item.split_once("}}").expect(item);
    let sign = if step.starts_with('-') { -1.0 } else { 1.0 };
    let step = (!step.is_empty()).then(|| histogram(&step[1..]));
    std::iter::successors(Some(histogram(first)), move |before| {
        let mut next = before.clone();
        if let Some(mut step) = step.clone() {
            step.reduce_to(next.schema);
            next.count += sign * step.count;
            next.sum += sign * step.sum;
            next.zero_count += sign * step.zero_count;
            for (side, added) in [
                (&mut next.positive, step.positive),
                (&mut next.negative, step.negative),
            ] {
                let mut counts: BTreeMap<_, _> = side.drain(..).collect();
                for (index, count) in added {
                    *counts.entry(index).or_default() += sign * count;
                }
                side.extend(counts);
            }
        }
        Some(next)
    })
}

fn histogram(text: &str) -> Histogram {
    let mut fields = BTreeMap::new();
    let mut rest = text.trim_matches(['{', '}']);
    while let Some((name, after)) = rest.split_once(':') {
        let after = after.trim_start();
        let end = if after.starts_with('[') { ']' } else { ' ' };
        let value;
        (value, rest) = after.split_once(end).unwrap_or((after, ""));
        fields.insert(name.trim(), value.trim_start_matches('['));
    }
    let field = |name: &str| fields.get(name).copied();
    let float = |name| field(name).map_or(0.0, number);
    let integer = |name| field(name).map_or(0, |text| text.parse::<i32>().expect(text));
    let list = |name| field(name).unwrap_or("").split_whitespace().map(number);
    Histogram {
        schema: integer("schema"),
        zero_threshold: float("z_bucket_w"),
        zero_count: float("z_bucket"),
        count: float("count"),
        sum: float("sum"),
        positive: (integer("offset")..).zip(list("buckets")).collect(),
        negative: (integer("n_offset")..).zip(list("n_buckets")).collect(),
        bounds: list("custom_values").collect(),
        reset: match field("counter_reset_hint") {
            Some("gauge") => ResetHint::Gauge,
            Some("reset") => ResetHint::Reset,
            Some("not_reset") => ResetHint::NotReset,
            _ => ResetHint::Unknown,
        },
    }
}

/// The suffix, the bound and the value of a sample of a classic histogram.
type Part<'a> = (&'a str, f64, f64);

/// The classic histograms among some series, as native ones with custom bounds.
pub(crate) fn as_native(all: &[Series]) -> Vec<Series> {
    let mut found: BTreeMap<Labels, BTreeMap<i64, Vec<Part<'_>>>> = BTreeMap::new();
    for series in all {
        let Some((name, part)) = series.labels.get(NAME).rsplit_once('_') else {
            continue;
        };
        let bound = match (part, series.labels.get("le").parse()) {
            ("bucket", Ok(bound)) => bound,
            ("sum" | "count", _) => f64::INFINITY,
            _ => continue,
        };
        let times = found
            .entry(series.labels.with(NAME, name).with("le", ""))
            .or_default();
        for (time, value) in series.floats.times.iter().zip(&series.floats.values) {
            times.entry(*time).or_default().push((part, bound, *value));
        }
    }
    let native = found.into_iter().map(|(labels, times)| Series {
        labels,
        histograms: samples(
            times
                .into_iter()
                .map(|(time, parts)| (time, from_parts(parts))),
        ),
        ..Series::default()
    });
    native.collect()
}

fn from_parts(mut parts: Vec<Part<'_>>) -> Histogram {
    let value = |name| parts.iter().find(|part| part.0 == name).map(|part| part.2);
    let (sum, count) = (value("sum"), value("count"));
    parts.retain(|part| part.0 == "bucket");
    parts.sort_by(|a, b| a.1.total_cmp(&b.1));
    parts.dedup_by_key(|part| part.1);
    let count = count.or(parts.last().map(|part| part.2)).unwrap_or(0.0);
    parts.retain(|part| part.1 != f64::INFINITY);
    let mut below = 0.0;
    let cumulative = parts.iter().map(|part| part.2).chain([count]);
    let counts = cumulative.map(|through| through - std::mem::replace(&mut below, through));
    Histogram {
        schema: CUSTOM_SCHEMA,
        count,
        sum: sum.unwrap_or(0.0),
        positive: (0..).zip(counts).collect(),
        bounds: parts.iter().map(|part| part.1).collect(),
        ..Histogram::default()
    }
}
