//! `ILIKE '%text%'` for ASCII text as a substring search. Arrow compiles a regular expression for
//! every batch.

use std::sync::Arc;

use arrow::array::{Array as _, AsArray as _, BooleanArray, BooleanBufferBuilder, StringArray};
use arrow::datatypes::{ArrowNativeType as _, DataType};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::ColumnarValue;
use memchr::memmem::{self, Finder};

use super::internal::map_values;

/// The only other characters that equal an ASCII one when case is ignored.
const KELVIN_SIGN: &str = "\u{212a}";
const LONG_S: &str = "\u{17f}";

/// The text that a pattern searches for, if that is all it does.
pub(super) fn part(pattern: &str) -> Option<String> {
    let mut characters = pattern.strip_prefix('%')?.strip_suffix('%')?.chars();
    let literals = std::iter::from_fn(|| {
        Some(match characters.next()? {
            '%' | '_' => None,
            '\\' => (characters.next()).filter(|one| matches!(one, '%' | '_' | '\\')),
            other => Some(other),
        })
    });
    literals.collect()
}

/// The same of a constant, if the text is ASCII.
pub(crate) fn substring(pattern: &ScalarValue) -> Option<String> {
    part(pattern.try_as_str()??).filter(|text| text.is_ascii())
}

pub(super) fn invoke(arguments: &[ColumnarValue]) -> Result<ColumnarValue> {
    if let [texts, ColumnarValue::Scalar(pattern)] = arguments
        && let Some(part) = substring(pattern)
    {
        let texts = texts.cast_to(&DataType::Utf8, None)?;
        return map_values(&texts, |texts| {
            Ok(Arc::new(search(texts.as_string(), &part)))
        });
    }
    internal_err!("ILIKE: the pattern is not a substring")
}

/// Searches the bytes of all rows at once, because most rows are short and few match.
pub(super) fn search(texts: &StringArray, part: &str) -> BooleanArray {
    let part = part.to_ascii_lowercase();
    let (finder, offsets) = (Finder::new(&part), texts.value_offsets());
    let (first, last) = (offsets[0].as_usize(), offsets[texts.len()].as_usize());
    let all = &texts.value_data()[first..last];
    let has = |sign: &str| memmem::find(all, sign.as_bytes()).is_some();
    if part.is_empty() || !all.is_ascii() && (has(KELVIN_SIGN) || has(LONG_S)) {
        return BooleanArray::from_unary(texts, |text| {
            let plain = text.replace(KELVIN_SIGN, "k").replace(LONG_S, "s");
            plain.to_ascii_lowercase().contains(&part)
        });
    }
    let (lower, mut found) = (
        all.to_ascii_lowercase(),
        BooleanBufferBuilder::new(texts.len()),
    );
    found.append_n(texts.len(), false);
    let (mut end, mut next_row) = (0, 0);
    while let Some(distance) = finder.find(&lower[end..]) {
        let start = end + distance;
        while end <= start {
            next_row += 1;
            end = offsets[next_row].as_usize() - first;
        }
        found.set_bit(next_row - 1, start + part.len() <= end);
    }
    BooleanArray::new(found.finish(), texts.nulls().cloned())
}

#[cfg(test)]
mod tests {
    use arrow::compute::kernels::comparison::ilike;

    use super::*;

    #[test]
    fn search_agrees_with_arrow() {
        let mut random = fastrand::Rng::with_seed(1);
        for alphabet in ["kKsSiI.\n\u{212a}\u{17f}İıß", "kKsSiI.\nİıß"] {
            let alphabet = Vec::from_iter(alphabet.chars());
            let texts = StringArray::from_iter((0..3_000).map(|row| {
                let letters = (0..row % 8).filter_map(|_| random.choice(&alphabet));
                (row % 11 > 0).then_some(String::from_iter(letters))
            }));
            let texts = texts.slice(5, 2_990);
            for part in ["", "k", "Ks", "ss", "sss", "i", "I.", "s\n"] {
                let pattern = StringArray::new_scalar(format!("%{part}%"));
                assert_eq!(
                    search(&texts, part),
                    ilike(&texts, &pattern).unwrap(),
                    "{part}"
                );
            }
        }
        for pattern in ["%", "a%", "%a", "%a_b%", "%a%b%", r"%a\%", "%ä%"] {
            assert_eq!(substring(&pattern.into()), None, "{pattern}");
        }
    }
}
