//! The aggregate `_error_reports`, which packs exceptions for [`super::occurrences`].
//!
//! The reports of one failure can be in any files, so the state of a file cannot count failures. It
//! has each distinct text once, and an [`Entry`] of hashes and times for each report.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, StringArray};
use arrow::datatypes::DataType::{self, Binary, Int64, Utf8};
use arrow::datatypes::Int64Type;
use datafusion::common::{Result, ScalarValue, exec_datafusion_err, resources_datafusion_err};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, Volatility, create_udaf};
use foldhash::fast::RandomState;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The memory of a text besides its characters.
const TEXT_BYTES: usize = 64;
/// The offsets of an array have 31 bits.
pub(super) const PACKED_BYTES_MAX: usize = 1 << 30;
/// The position of a null text.
pub(super) const ABSENT: u32 = u32::MAX;

/// One report.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    /// Its trace and service.
    pub(super) scope: u64,
    pub(super) id: u64,
    pub(super) reporter: u64,
    pub(super) span: u64,
    pub(super) start_us: i64,
    pub(super) end_us: i64,
    /// The positions of two texts.
    pub(super) message: u32,
    pub(super) description: u32,
}

/// Both the state and the result.
pub(super) type Packed<'a> = (Vec<&'a str>, Vec<Entry>);

pub(super) fn unpack(bytes: &[u8]) -> Result<Packed<'_>> {
    bincode::deserialize(bytes)
        .map_err(|error| exec_datafusion_err!("not a result of _error_reports: {error}"))
}

/// It is 0 for null and for the empty text.
pub(super) fn hash(text: Option<&str>) -> u64 {
    text.filter(|text| !text.is_empty())
        .map_or(0, |text| xxh3_64(text.as_bytes()))
}

/// A hash that keeps the order of the ids of one request, which differ only at their end.
fn ordered_hash(id: &str) -> u64 {
    let (start, end) = id.as_bytes().split_at(id.len().saturating_sub(3));
    end.iter()
        .fold(xxh3_64(start), |hash, byte| (hash << 8) | u64::from(*byte))
}

/// Takes the fields of an [`Entry`]. The description is a list: the fingerprint, the kind of a span,
/// the culprit, the precedence, and any further texts. Rows without a fingerprint are left out.
/// `_all_error_reports` joins its results into one.
pub(super) fn functions() -> [AggregateUDF; 2] {
    let takes = vec![
        Utf8,
        Utf8,
        Utf8,
        Utf8,
        Int64,
        Int64,
        Utf8,
        DataType::new_list(Utf8, true),
    ];
    let start = |_: AccumulatorArgs<'_>| Ok(Box::<Reports>::default() as Box<dyn Accumulator>);
    [
        ("_error_reports", takes),
        ("_all_error_reports", vec![Binary]),
    ]
    .map(|(name, takes)| {
        let (returns, state) = (Arc::new(Binary), Arc::new(vec![Binary]));
        create_udaf(
            name,
            takes,
            returns,
            Volatility::Immutable,
            Arc::new(start),
            state,
        )
    })
}

/// Distinct texts, numbered in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct Texts {
    positions: HashMap<Box<str>, u32, RandomState>,
    pub(super) bytes: usize,
}

impl Texts {
    pub(super) fn position(&mut self, text: &str) -> u32 {
        if let Some(known) = self.positions.get(text) {
            return *known;
        }
        // So many texts exceed the limit of the result.
        let next = u32::try_from(self.positions.len()).unwrap_or(ABSENT);
        self.bytes += TEXT_BYTES + text.len();
        self.positions.insert(text.into(), next);
        next
    }

    /// Adds the texts of another state, and returns the new position for each of its own.
    pub(super) fn merge(&mut self, texts: Vec<&str>) -> impl Fn(u32) -> u32 + use<> {
        let positions = Vec::from_iter(texts.into_iter().map(|text| self.position(text)));
        move |at| positions.get(at as usize).copied().unwrap_or(ABSENT)
    }

    pub(super) fn in_order(&self) -> Vec<&str> {
        let mut texts = vec![""; self.positions.len()];
        (self.positions.iter()).for_each(|(text, at)| texts[*at as usize] = text);
        texts
    }
}

#[derive(Debug, Default)]
struct Reports {
    texts: Texts,
    entries: Vec<Entry>,
}

impl Reports {
    fn bytes(&self) -> usize {
        self.texts.bytes + size_of_val(&self.entries[..])
    }
}

pub(super) fn text(texts: &StringArray, row: usize) -> Option<&str> {
    texts.is_valid(row).then(|| texts.value(row))
}

impl Accumulator for Reports {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        if columns.len() == 1 {
            return self.merge_batch(columns);
        }
        let [scopes, ids, reporters, spans, messages] =
            [0, 1, 2, 3, 6].map(|at| columns[at].as_string::<i32>());
        let [starts, ends] = [4, 5].map(|at| columns[at].as_primitive::<Int64Type>());
        for (row, list) in columns[7].as_list::<i32>().iter().enumerate() {
            let values = Vec::from_iter(list.iter().flat_map(|list| list.as_string::<i32>()));
            if !matches!(values[..], [Some(_), ..]) {
                continue;
            }
            let description = serde_json::to_string(&values).map_err(std::io::Error::from)?;
            let entry = Entry {
                scope: hash(text(scopes, row)),
                id: ordered_hash(text(ids, row).unwrap_or_default()),
                reporter: hash(text(reporters, row)),
                span: hash(text(spans, row)),
                start_us: starts.value(row),
                end_us: ends.value(row),
                message: text(messages, row).map_or(ABSENT, |message| self.texts.position(message)),
                description: self.texts.position(&description),
            };
            self.entries.push(entry);
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for state in states[0].as_binary::<i32>().iter().flatten() {
            let (texts, entries) = unpack(state)?;
            let moved = self.texts.merge(texts);
            self.entries.extend(entries.into_iter().map(|entry| Entry {
                message: moved(entry.message),
                description: moved(entry.description),
                ..entry
            }));
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        if self.bytes() > PACKED_BYTES_MAX {
            return Err(resources_datafusion_err!(
                "the exceptions exceed {PACKED_BYTES_MAX} bytes"
            ));
        }
        let texts = self.texts.in_order();
        let packed = bincode::serialize(&(texts, &self.entries)).map_err(std::io::Error::other)?;
        Ok(ScalarValue::Binary(Some(packed)))
    }

    fn size(&self) -> usize {
        // The result exists beside them.
        size_of::<Self>() + 2 * self.bytes()
    }
}
