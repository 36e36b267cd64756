//! The functions that searches are made of. They read a value as it is stored, and as lists show it.

use std::sync::{Arc, LazyLock};

use arrow::array::{Array as _, ArrayRef, AsArray as _, BooleanArray, StringArray};
use arrow::datatypes::DataType::{self, Boolean, Utf8};
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::logical_expr::{
    ColumnarValue, Operator, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use memchr::memmem::{self, Finder};
use watershed_lake::{is_in_word, json_path, shown};
use watershed_pgtypes::QUICK_POSITIONS_MAX;
use watershed_schema::Column;

use super::{contains, has_word, pattern, visitor};
use crate::runtime::check_cancelled;

/// `_shows(text, 'column mode pattern')`: whether a value of this column meets a `Test`. For `db_after`, a third
/// argument is `db_before`. A search has many calls, and each further constant would slow its planning.
pub const SHOWS: &str = "_shows";
/// The key of the value in a result of [`IN_ANY_CASE`].
pub const FOUND_KEY: &str = "v";
/// The bytes of decoded texts that are held at a time.
const DECODED_BYTES_MAX: usize = 256 << 10;
/// The objects that a name with dots leads through in any case.
const DEPTH_MAX: usize = 8;

/// A path as lists show it.
pub static SHOWN_PATH: LazyLock<Arc<ScalarUDF>> =
    LazyLock::new(|| visitor::function("_shown_path", 1, Utf8, shown_paths));
/// An object with the value that a JSON text has at a path in any case, or null.
pub static IN_ANY_CASE: LazyLock<Arc<ScalarUDF>> =
    LazyLock::new(|| visitor::function("_in_any_case", 2, Utf8, in_any_case));

/// A condition on the values of a column.
pub(crate) struct Test<'a> {
    pub(crate) column: Column,
    operator: Operator,
    pub(crate) pattern: &'a str,
    /// The words that must also be whole, in lower case.
    pub(crate) words: Vec<String>,
}

/// The first and the last word of a text, in lower case. Those between them are whole in any case.
#[must_use]
pub fn outer_words(text: &str) -> Vec<String> {
    let text = text.to_lowercase();
    let mut words = (text.split(|one| !is_in_word(one))).filter(|word| !word.is_empty());
    let ends = [words.next(), words.next_back()];
    ends.into_iter().flatten().map(str::to_owned).collect()
}

impl<'a> Test<'a> {
    /// The mode is `like`, `ilike`, or `word` for an `ilike` of a part that begins and ends with whole words.
    pub(crate) fn of(text: &'a str) -> Option<Self> {
        let (column, rest) = text.split_once(' ')?;
        let (mode, pattern) = rest.split_once(' ')?;
        let (operator, words) = match mode {
            "like" => (Operator::LikeMatch, Vec::new()),
            "ilike" => (Operator::ILikeMatch, Vec::new()),
            "word" => (Operator::ILikeMatch, outer_words(&contains::part(pattern)?)),
            _ => return None,
        };
        Some(Self {
            column: Column::from_name(column).filter(|it| shown::COLUMNS.contains(it))?,
            operator,
            pattern,
            words,
        })
    }

    /// Whether it may take so long that a long text is refused.
    pub(crate) fn is_slow(&self) -> bool {
        self.ascii_part().is_none()
            && pattern::positions(self.operator, &self.pattern.into()) > QUICK_POSITIONS_MAX
    }

    fn ascii_part(&self) -> Option<String> {
        let ignores_case = self.operator == Operator::ILikeMatch;
        contains::part(self.pattern).filter(|part| ignores_case && part.is_ascii())
    }

    fn like(&self, texts: &StringArray) -> Result<BooleanArray> {
        if let Some(part) = self.ascii_part() {
            return Ok(contains::search(texts, &part));
        }
        let pattern = ColumnarValue::Scalar(self.pattern.into());
        let texts = Arc::new(texts.clone()) as ArrayRef;
        let found = pattern::evaluate(self.operator, &texts, &pattern)?;
        Ok(found.as_boolean().clone())
    }

    /// One of these is in each value that may match only as it is shown.
    fn signs(&self) -> Vec<&'static str> {
        let is_escaped = |one: char| one.is_control() || "\"/".contains(one);
        let has_escaped = self.pattern.contains(is_escaped) || self.pattern.contains(r"\\");
        let escape = if has_escaped { "\\" } else { r"\u" };
        match self.column {
            Column::LogMessage => vec![escape, "\x1b"],
            Column::HttpPath => vec!["%"],
            Column::DbAfter => vec![escape],
            _ => Vec::new(),
        }
    }

    /// The messages that may match as `name=value`: those with the pattern's longest word.
    fn with_pairs(&self, texts: &StringArray) -> Option<BooleanArray> {
        let words = self.pattern.split(|one: char| !one.is_ascii_alphanumeric());
        let word = words.max_by_key(|word| word.len())?;
        let is_pair = self.column == Column::LogMessage && self.pattern.contains('=');
        is_pair.then(|| contains::search(texts, word))
    }

    /// Adds the other texts that a value is shown as.
    fn decode(&self, text: &str, before: Option<&str>, all: &mut Vec<String>) {
        match self.column {
            Column::LogMessage => {
                shown::each_of_line(text, |one| all.push(one.to_owned()));
                all.extend(
                    self.pattern
                        .contains('=')
                        .then(|| shown::pairs(text))
                        .flatten(),
                );
            }
            Column::HttpPath => all.push(shown::path(text).into_owned()),
            _ => all.extend(before.and_then(|before| shown::changed_columns(before, text))),
        }
    }

    /// A colour code ends a word, and wrapped JSON is not decoded, so that all indexes of messages can be used.
    fn has_words(&self, text: &str, before: Option<&str>, words: &[Finder<'_>]) -> bool {
        let has_all = |text: &str| {
            let lower = text.to_lowercase();
            words.iter().all(|word| has_word::contains(&lower, word))
        };
        match self.column {
            Column::LogMessage if shown::is_object(text) && text.contains('\\') => {
                has_all(text) || has_all(&shown::unescaped(text))
            }
            Column::HttpPath => has_all(text) || has_all(&shown::path(text)),
            Column::DbAfter => {
                let names = before.and_then(|before| shown::changed_columns(before, text));
                names.is_some_and(|names| has_all(&names))
            }
            _ => has_all(text),
        }
    }

    fn matches(&self, texts: &StringArray, before: Option<&StringArray>) -> Result<BooleanArray> {
        let stored = self.like(texts)?;
        let signs = self.signs().into_iter().map(Finder::new);
        let signs = Vec::from_iter(signs.filter(|sign| sign.find(bytes_of(texts)).is_some()));
        let is_change = self.column == Column::DbAfter;
        let pairs = self.with_pairs(texts).filter(BooleanArray::has_true);
        let is_final = !stored.has_true() || self.words.is_empty() && !is_change;
        if signs.is_empty() && pairs.is_none() && is_final {
            return Ok(stored);
        }
        let before = |row| before.and_then(|all| all.is_valid(row).then(|| all.value(row)));
        let mut found = Vec::from_iter(stored.iter().map(|one| one == Some(true)));
        let (mut rows, mut decoded, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (row, text) in texts.iter().enumerate() {
            let has_sign = |text: &str| {
                pairs.as_ref().is_some_and(|pairs| pairs.value(row))
                    || signs.iter().any(|it| it.find(text.as_bytes()).is_some())
            };
            // Of a change, only the names of columns are shown.
            let is_open = |text: &&str| {
                if found[row] {
                    is_change
                } else {
                    has_sign(text)
                }
            };
            if let Some(text) = text.filter(is_open) {
                found[row] = false;
                self.decode(text, before(row), &mut decoded);
                rows.resize(decoded.len(), row);
                bytes += text.len();
            }
            if bytes >= DECODED_BYTES_MAX || bytes > 0 && row + 1 == texts.len() {
                check_cancelled()?;
                let more = self.like(&StringArray::from_iter_values(decoded.drain(..)))?;
                (more.values().set_indices()).for_each(|at| found[rows[at]] = true);
                rows.clear();
                bytes = 0;
            }
        }
        let words = Vec::from_iter(self.words.iter().map(Finder::new));
        let found = found.into_iter().enumerate().map(|(row, is_found)| {
            is_found && (words.is_empty() || self.has_words(texts.value(row), before(row), &words))
        });
        Ok(BooleanArray::new(found.collect(), texts.nulls().cloned()))
    }
}

fn bytes_of(texts: &StringArray) -> &[u8] {
    let offset = |at: usize| usize::try_from(texts.value_offsets()[at]).unwrap_or_default();
    &texts.value_data()[offset(0)..offset(texts.len())]
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Shows(Signature);

impl Default for Shows {
    fn default() -> Self {
        let texts = |count| datafusion::logical_expr::TypeSignature::Exact(vec![Utf8; count]);
        let any = vec![texts(2), texts(3)];
        Self(Signature::one_of(any, Volatility::Immutable))
    }
}

impl ScalarUDFImpl for Shows {
    fn name(&self) -> &'static str {
        SHOWS
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(Boolean)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let test = match &call.args[1] {
            ColumnarValue::Scalar(text) => text.try_as_str().flatten().and_then(Test::of),
            ColumnarValue::Array(_) => None,
        };
        let Some(test) = test else {
            return exec_err!("{SHOWS}: takes a column, a mode and a pattern as one constant");
        };
        let values = Vec::from_iter(call.args.iter().step_by(2).cloned());
        let values = ColumnarValue::values_to_arrays(&values)?;
        if values[0].null_count() == values[0].len() {
            return Ok(ScalarValue::Boolean(None).into());
        }
        let before = values.get(1).map(|all| all.as_string());
        let found = test.matches(values[0].as_string(), before)?;
        Ok(ColumnarValue::Array(Arc::new(found)))
    }
}

fn shown_paths(paths: &StringArray, _: &str) -> Result<ArrayRef> {
    if memmem::find(bytes_of(paths), b"%").is_none() {
        return Ok(Arc::new(paths.clone()));
    }
    let all = paths.iter().map(|path| path.map(shown::path));
    Ok(Arc::new(all.collect::<StringArray>()))
}

fn in_any_case(documents: &StringArray, path: &str) -> Result<ArrayRef> {
    let last = path.rsplit('.').next().unwrap_or(path);
    let has_name = last.is_ascii().then(|| contains::search(documents, last));
    let lower = path.to_lowercase();
    let found = documents.iter().enumerate().map(|(row, json)| {
        let json = json.filter(|_| has_name.as_ref().is_none_or(|has| has.value(row)))?;
        let value = json_path::find(json, path).or_else(|| member(json, &lower, DEPTH_MAX))?;
        Some(format!("{{\"{FOUND_KEY}\":{value}}}"))
    });
    Ok(Arc::new(found.collect::<StringArray>()))
}

/// The value at a path in lower case.
fn member<'j>(json: &'j str, path: &str, depth_max: usize) -> Option<&'j str> {
    let mut members = shown::members(json)?.into_iter();
    members.find_map(
        |(name, value)| match path.strip_prefix(&name.to_lowercase())? {
            "" => Some(value.get()),
            rest => member(
                value.get(),
                rest.strip_prefix('.')?,
                depth_max.checked_sub(1)?,
            ),
        },
    )
}
