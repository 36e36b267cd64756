//! The latest value of each key of JSON objects, as an aggregate and for the notes of a timeline.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, Field, FieldRef, Int64Type, TimestampMicrosecondType};
use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};
use serde_json::value::RawValue;

use crate::functions::arena::Texts;
use crate::packs::members;

/// The memory of one trait besides its key and value.
const TRAIT_BYTES: usize = 96;

/// The traits that a request reads; only those are held in memory.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum Keys {
    All,
    /// Keys that begin with one of these words, in any case.
    Starting(Vec<String>),
}

impl Default for Keys {
    fn default() -> Self {
        Self::Starting(Vec::new())
    }
}

impl Keys {
    pub fn add(&mut self, word: &str) {
        if let Self::Starting(words) = self
            && !words.iter().any(|known| known == word)
        {
            words.push(word.to_owned());
        }
    }

    pub fn has(&self, key: &str) -> bool {
        let Self::Starting(words) = self else {
            return true;
        };
        let starts = |word: &String| {
            (key.get(..word.len())).is_some_and(|start| start.eq_ignore_ascii_case(word))
        };
        words.iter().any(starts)
    }
}

/// Takes an object, its time and its position in the log. Returns null if there is no trait.
pub fn latest_traits(keys: Keys) -> AggregateUDF {
    LatestTraits(Arc::new(keys)).into()
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct LatestTraits(pub(crate) Arc<Keys>);

impl AggregateUDFImpl for LatestTraits {
    fn name(&self) -> &'static str {
        "latest_traits"
    }

    fn signature(&self) -> &Signature {
        static THREE: LazyLock<Signature> =
            LazyLock::new(|| Signature::any(3, Volatility::Immutable));
        &THREE
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let name = format!("{}[traits]", args.name);
        Ok(vec![Arc::new(Field::new(name, DataType::Utf8, true))])
    }

    fn accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Traits::new(&self.0)))
    }
}

/// An event's time and position.
type Order = (i64, i64);

#[derive(Debug)]
struct Traits {
    keys: Arc<Keys>,
    values: BTreeMap<String, (Order, Box<RawValue>)>,
    bytes: usize,
}

/// The traits that one query reads, with a number for each key and for each pair of a key and a value.
#[derive(Debug, Default)]
pub struct TraitTexts {
    wanted: Keys,
    keys: Texts,
    /// As in a JSON object.
    pairs: Texts,
    /// The memory of the last results.
    text: Vec<u8>,
    sent: Vec<Sent>,
}

/// A trait of one call.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    pub key: u32,
    pub pair: u32,
    pub order: Order,
}

impl TraitTexts {
    #[must_use]
    pub fn new(wanted: Keys) -> Self {
        Self {
            wanted,
            ..Self::default()
        }
    }

    /// The numbers of the key and of the pair, if the query reads that key.
    pub fn add(&mut self, key: &str, value: &str) -> Result<Option<(u32, u32)>> {
        if !self.wanted.has(key) {
            return Ok(None);
        }
        self.text.clear();
        serde_json::to_writer(&mut self.text, key).map_err(failed)?;
        self.text.push(b':');
        self.text.extend_from_slice(value.as_bytes());
        let pair = self.pairs.add(&String::from_utf8_lossy(&self.text));
        Ok(Some((self.keys.add(key), pair)))
    }

    /// Sets `pairs` to the latest of each key, in the order of the keys.
    pub fn latest(&mut self, sent: impl Iterator<Item = Sent>, pairs: &mut Vec<u32>) {
        let all = &mut self.sent;
        all.clear();
        all.extend(sent);
        all.sort_unstable_by(|one, other| {
            ((other.key, other.order).cmp(&(one.key, one.order)))
                .then_with(|| self.pairs.text(other.pair).cmp(&self.pairs.text(one.pair)))
        });
        all.dedup_by_key(|one| one.key);
        all.sort_unstable_by_key(|one| self.keys.text(one.key));
        pairs.clear();
        pairs.extend(all.iter().map(|one| one.pair));
    }

    /// The object of these pairs, if there are any.
    #[must_use]
    pub fn json(&self, pairs: &[u32]) -> Option<String> {
        let texts = Vec::from_iter(pairs.iter().filter_map(|pair| self.pairs.text(*pair)));
        (!texts.is_empty()).then(|| ["{", &texts.join(","), "}"].concat())
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.keys.size() + self.pairs.size() + self.sent.capacity() * size_of::<Sent>()
    }
}

impl Traits {
    fn new(keys: &Arc<Keys>) -> Self {
        Self {
            keys: Arc::clone(keys),
            values: BTreeMap::new(),
            bytes: 0,
        }
    }

    fn add(&mut self, json: &str, order: Order) {
        for (key, value) in members(json) {
            if self.keys.has(&key) {
                self.take(&key, order, value);
            }
        }
    }

    fn json(&self) -> Result<Option<String>> {
        let values = self.values.iter().map(|(key, (_, value))| (key, value));
        self.text(&BTreeMap::from_iter(values))
    }

    fn take(&mut self, key: &str, order: Order, value: &RawValue) {
        let known = self.values.get(key);
        if known.is_some_and(|(at, known)| (*at, known.get()) >= (order, value.get())) {
            return;
        }
        let bytes = |value: &RawValue| TRAIT_BYTES + key.len() + value.get().len();
        self.bytes = self.bytes + bytes(value) - known.map_or(0, |(_, known)| bytes(known));
        self.values
            .insert(key.to_owned(), (order, value.to_owned()));
    }

    fn text(&self, value: &impl serde::Serialize) -> Result<Option<String>> {
        let text = (!self.values.is_empty()).then(|| serde_json::to_string(value));
        text.transpose().map_err(failed)
    }
}

fn failed(error: serde_json::Error) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

impl Accumulator for Traits {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let times = columns[1].as_primitive::<TimestampMicrosecondType>();
        let orders = times.iter().zip(columns[2].as_primitive::<Int64Type>());
        for (json, (at_us, seq)) in columns[0].as_string::<i32>().iter().zip(orders) {
            let order = (at_us.unwrap_or(i64::MIN), seq.unwrap_or_default());
            if let Some(json) = json {
                self.add(json, order);
            }
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for state in states[0].as_string::<i32>().iter().flatten() {
            let values: BTreeMap<String, (Order, &RawValue)> =
                serde_json::from_str(state).map_err(failed)?;
            for (key, (order, value)) in values {
                self.take(&key, order, value);
            }
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![ScalarValue::Utf8(self.text(&self.values)?)])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.json().map(ScalarValue::Utf8)
    }

    fn size(&self) -> usize {
        // The first node of the map has space for eleven entries.
        size_of::<Self>() + self.bytes + if self.values.is_empty() { 0 } else { 600 }
    }
}
