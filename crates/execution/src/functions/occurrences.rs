//! `_occurrences`, which joins packed [reports](super::error_reports) into failures and counts these.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::num::NonZeroU64;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, AsArray as _, Int64Builder, ListArray, ListBuilder, StringBuilder, StructArray,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::DataType::{self, Binary, Int64, Struct, Utf8};
use arrow::datatypes::{Field, Fields};
use datafusion::common::{Result, ScalarValue, exec_datafusion_err, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use foldhash::fast::RandomState;
use serde::Deserialize;
use watershed_grouping::{Failures, Report};

use super::error_reports::{Entry, hash, unpack};
use crate::runtime::{Scope, check_cancelled};

const NAME: &str = "_occurrences";
/// The reports between two checks for cancellation.
const CHECKED_REPORTS: usize = 1024;
/// The working memory for each packed byte.
const MEMORY_FACTOR: usize = 2;

/// The parts of a request that its cached states do not depend on.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Options {
    /// The group of each merged fingerprint.
    merged: BTreeMap<String, String>,
    /// Keeps only the failures that have a report of this group.
    wanted: Option<String>,
    /// Whether a failure takes the texts that its leading report lacks from its most complete one.
    is_filled: bool,
    /// Failures are counted together within buckets of this origin and width.
    origin_us: i64,
    width_us: i64,
}

/// Takes the reports, and [`Options`] as JSON. Returns a list of [`fields`].
pub(super) fn function() -> ScalarUDF {
    let returns = DataType::new_list(Struct(fields()), true);
    create_udf(
        NAME,
        vec![Binary, Utf8],
        returns,
        Volatility::Immutable,
        Arc::new(invoke),
    )
}

/// The description of the leading reports of `n` failures, with their group, and the newest message.
fn fields() -> Fields {
    let all = [
        ("description", DataType::new_list(Utf8, true)),
        ("message", Utf8),
        ("n", Int64),
        ("first_us", Int64),
        ("last_us", Int64),
    ];
    all.into_iter()
        .map(|(name, kind)| Field::new(name, kind, true))
        .collect()
}

fn invoke(arguments: &[ColumnarValue]) -> Result<ColumnarValue> {
    let [
        packed,
        ColumnarValue::Scalar(ScalarValue::Utf8(Some(options))),
    ] = arguments
    else {
        return exec_err!("{NAME}: the options must be a constant");
    };
    let options: Options =
        serde_json::from_str(options).map_err(|error| exec_datafusion_err!("{NAME}: {error}"))?;
    let (packed, scope) = (packed.to_array(1)?, Scope::current());
    let (mut lists, mut messages) = (ListBuilder::new(StringBuilder::new()), StringBuilder::new());
    let mut numbers: [Int64Builder; 3] = Default::default();
    let (mut lengths, mut bytes) = (Vec::new(), 0);
    for row in packed.as_binary::<i32>() {
        let _memory = scope.reserve(MEMORY_FACTOR * row.map_or(0, <[u8]>::len))?;
        let (texts, mut entries) = row.map(unpack).transpose()?.unwrap_or_default();
        let descriptions = describe(&texts, &entries, &options)?;
        let counts = count(&texts, &descriptions, &mut entries, &options)?;
        lengths.push(counts.len());
        for ((sources, _), count) in counts {
            let [own, other] = sources.map(|at| &descriptions[&at]);
            let filled_bytes = if options.is_filled { other.bytes } else { 0 };
            bytes += own.bytes + filled_bytes + count.message.map_or(0, str::len);
            scope.allow_result(NAME, 1, bytes)?;
            let values = own.values.iter().zip(&other.values);
            lists.append_value(values.map(|(own, other)| own.as_deref().or(other.as_deref())));
            messages.append_option(count.message);
            for (column, number) in
                numbers
                    .iter_mut()
                    .zip([count.failures, count.first_us, count.last_us])
            {
                column.append_value(number);
            }
        }
    }
    let mut columns: Vec<ArrayRef> = vec![Arc::new(lists.finish()), Arc::new(messages.finish())];
    columns.extend(numbers.map(|mut column| Arc::new(column.finish()) as ArrayRef));
    let rows = Arc::new(StructArray::try_new(fields(), columns, None)?);
    let field = Arc::new(Field::new_list_field(Struct(fields()), true));
    let lists = ListArray::try_new(field, OffsetBuffer::from_lengths(lengths), rows, None)?;
    Ok(ColumnarValue::Array(Arc::new(lists)))
}

/// The texts that many reports share.
struct Description {
    /// At least four, with the group in place of the fingerprint.
    values: Vec<Option<String>>,
    bytes: usize,
    report: Report,
    is_wanted: bool,
}

type Descriptions = HashMap<u32, Description, RandomState>;

fn describe(texts: &[&str], entries: &[Entry], options: &Options) -> Result<Descriptions> {
    let read = |at: u32| {
        let json = texts.get(at as usize)?;
        let mut values: Vec<Option<String>> = serde_json::from_str(json).ok()?;
        let [Some(group), kind, culprit, _precedence, ..] = &mut values[..] else {
            return None;
        };
        if let Some(other) = options.merged.get(group) {
            // All fingerprints have the same length.
            group.clone_from((other.len() == group.len()).then_some(other)?);
        }
        Some(Description {
            report: Report {
                group: NonZeroU64::new(hash(Some(group))),
                kind: NonZeroU64::new(hash(kind.as_deref())),
                is_call: kind.as_deref() == Some("client"),
                culprit: NonZeroU64::new(hash(culprit.as_deref())),
                ..Report::default()
            },
            is_wanted: options.wanted.as_ref().is_none_or(|wanted| wanted == group),
            bytes: json.len(),
            values,
        })
    };
    let mut all = Descriptions::default();
    for entry in entries {
        if let std::collections::hash_map::Entry::Vacant(place) = all.entry(entry.description) {
            let description = read(entry.description);
            place.insert(
                description
                    .ok_or_else(|| exec_datafusion_err!("{NAME}: a description is invalid"))?,
            );
        }
    }
    Ok(all)
}

/// Some failures.
#[derive(Clone, Copy)]
struct Count<'a> {
    failures: i64,
    first_us: i64,
    last_us: i64,
    message: Option<&'a str>,
}

impl Count<'_> {
    fn add(&mut self, other: Self) {
        (self.last_us, self.message) =
            (self.last_us, self.message).max((other.last_us, other.message));
        self.first_us = self.first_us.min(other.first_us);
        self.failures += other.failures;
    }
}

/// The descriptions of a failure's leading report and of the one that fills it, and its bucket.
type Key = ([u32; 2], i64);

fn count<'a>(
    texts: &[&'a str],
    descriptions: &Descriptions,
    entries: &mut Vec<Entry>,
    options: &Options,
) -> Result<BTreeMap<Key, Count<'a>>> {
    let described = |entry: &Entry| &descriptions[&entry.description];
    let message = |entry: &Entry| texts.get(entry.message as usize).copied();
    let identity = |entry: &Entry| {
        let Report { group, kind, .. } = described(entry).report;
        (entry.start_us, entry.id, group, kind)
    };
    if options.wanted.is_some() {
        let wanted = entries.iter().filter(|entry| described(entry).is_wanted);
        let scopes: HashSet<_, RandomState> = wanted.map(|entry| entry.scope).collect();
        entries.retain(|entry| scopes.contains(&entry.scope));
    }
    // An event that was stored twice is one report.
    entries.sort_unstable_by(|a, b| {
        let rest = || (identity(a), b.end_us).cmp(&(identity(b), a.end_us));
        a.scope.cmp(&b.scope).then_with(rest)
    });
    entries.dedup_by(|a, b| a.scope == b.scope && identity(a) == identity(b));
    let (mut counts, mut numbered, mut seen) = (
        HashMap::<_, Count<'a>, RandomState>::default(),
        Vec::new(),
        0_usize,
    );
    for scope in entries.chunk_by_mut(|a, b| a.scope == b.scope) {
        scope.sort_by_key(|entry| (entry.end_us, Reverse(entry.start_us), entry.id));
        let mut failures = Failures::default();
        numbered.clear();
        for entry in &*scope {
            seen += 1;
            if seen.is_multiple_of(CHECKED_REPORTS) {
                check_cancelled()?;
            }
            if scope.len() == 1 {
                numbered.push((0, entry));
                break;
            }
            let report = Report {
                span: NonZeroU64::new(entry.span),
                reporter: NonZeroU64::new(entry.reporter),
                // Equal texts have one position.
                message: message(entry)
                    .filter(|text| !text.is_empty())
                    .and(NonZeroU64::new(u64::from(entry.message) + 1)),
                start_us: entry.start_us,
                end_us: entry.end_us,
                ..described(entry).report
            };
            numbered.push((failures.number(report), entry));
        }
        // The leading report of each failure comes first.
        numbered.sort_by_key(|(number, entry)| {
            let values = &described(entry).values;
            (*number, Reverse((&values[3], entry.end_us)), &values[0])
        });
        for failure in numbered.chunk_by(|a, b| a.0 == b.0) {
            let (leader, reports) = (failure[0].1, || failure.iter().map(|(_, entry)| *entry));
            if !reports().any(|entry| described(entry).is_wanted) {
                continue;
            }
            let times = || reports().map(|entry| entry.start_us);
            let one = Count {
                failures: 1,
                first_us: times().fold(i64::MAX, i64::min),
                last_us: times().fold(i64::MIN, i64::max),
                message: message(leader).or_else(|| reports().filter_map(message).max()),
            };
            let bucket = one
                .last_us
                .saturating_sub(options.origin_us)
                .div_euclid(options.width_us.max(1));
            let filler = (reports().filter(|_| options.is_filled))
                .max_by_key(|entry| described(entry).values[4..].iter().flatten().count());
            counts
                .entry((
                    [leader, filler.unwrap_or(leader)].map(|it| it.description),
                    bucket,
                ))
                .and_modify(|all| all.add(one))
                .or_insert(one);
        }
    }
    Ok(counts.into_iter().collect())
}
