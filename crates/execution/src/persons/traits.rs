//! An aggregate of JSON objects: the latest value of each key.

use std::borrow::Cow;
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
        Ok(Box::new(Traits {
            keys: Arc::clone(&self.0),
            values: BTreeMap::new(),
            bytes: 0,
        }))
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

impl Traits {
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

    fn text(&self, value: &impl serde::Serialize) -> Result<ScalarValue> {
        let text = (!self.values.is_empty()).then(|| serde_json::to_string(value));
        Ok(ScalarValue::Utf8(text.transpose().map_err(failed)?))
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
            // Traits that are not an object have no keys.
            let object = json.and_then(|json| serde_json::from_str(json).ok());
            let object: BTreeMap<Cow<'_, str>, &RawValue> = object.unwrap_or_default();
            for (key, value) in object {
                if self.keys.has(&key) {
                    self.take(&key, order, value);
                }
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
        Ok(vec![self.text(&self.values)?])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let values = self.values.iter().map(|(key, (_, value))| (key, value));
        self.text(&BTreeMap::from_iter(values))
    }

    fn size(&self) -> usize {
        // The first node of the map has space for eleven entries.
        size_of::<Self>() + self.bytes + if self.values.is_empty() { 0 } else { 600 }
    }
}
