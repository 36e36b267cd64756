//! `ILIKE '%text%'` for ASCII text as a substring search. Arrow compiles a regular expression for
//! every batch.

use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray, StringArray};
use arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::ColumnarValue;
use memchr::memmem::Finder;

use super::internal::map_values;

/// The only other characters that equal an ASCII one when case is ignored.
const KELVIN_SIGN: &str = "\u{212a}";
const LONG_S: &str = "\u{17f}";

/// The text that an `ILIKE` pattern searches for, if that is all it does.
pub(crate) fn substring(pattern: &ScalarValue) -> Option<&str> {
    let text = pattern
        .try_as_str()??
        .strip_prefix('%')?
        .strip_suffix('%')?;
    (text.is_ascii() && !text.contains(['%', '_', '\\'])).then_some(text)
}

pub(super) fn invoke(arguments: &[ColumnarValue]) -> Result<ColumnarValue> {
    if let [texts, ColumnarValue::Scalar(pattern)] = arguments
        && let Some(part) = substring(pattern)
    {
        let texts = texts.cast_to(&DataType::Utf8, None)?;
        return map_values(&texts, |texts| {
            Ok(Arc::new(search(texts.as_string(), part)))
        });
    }
    internal_err!("ILIKE: the pattern is not a substring")
}

fn search(texts: &StringArray, part: &str) -> BooleanArray {
    let part = part.to_ascii_lowercase();
    let (finder, mut lower) = (Finder::new(&part), String::new());
    BooleanArray::from_unary(texts, |text| {
        if text.len() < part.len() {
            return false;
        }
        if !text.is_ascii() && (text.contains(KELVIN_SIGN) || text.contains(LONG_S)) {
            lower = text.replace(KELVIN_SIGN, "k").replace(LONG_S, "s");
        } else {
            text.clone_into(&mut lower);
        }
        lower.make_ascii_lowercase();
        finder.find(lower.as_bytes()).is_some()
    })
}

#[cfg(test)]
mod tests {
    use arrow::compute::kernels::comparison::ilike;

    use super::*;

    #[test]
    fn search_agrees_with_arrow() {
        let mut random = fastrand::Rng::with_seed(1);
        let alphabet: Vec<_> = "kKsSiI.\n\u{212a}\u{17f}İıß".chars().collect();
        let texts: StringArray = (0..3_000)
            .map(|row| {
                Some(String::from_iter(
                    (0..row % 8).filter_map(|_| random.choice(&alphabet)),
                ))
            })
            .chain([None])
            .collect();
        for part in ["", "k", "Ks", "ss", "i", "I.", "s\n"] {
            let pattern = StringArray::new_scalar(format!("%{part}%"));
            assert_eq!(
                search(&texts, part),
                ilike(&texts, &pattern).unwrap(),
                "{part}"
            );
        }
        for pattern in ["%", "a%", "%a", "%a_b%", "%a%b%", r"%a\%", "%ä%"] {
            assert_eq!(substring(&pattern.into()), None, "{pattern}");
        }
    }
}
