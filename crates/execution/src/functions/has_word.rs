//! `has_word(text, 'word')`: whether a text contains a word that is not part of a longer one.

use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray};
use arrow::datatypes::DataType::{Boolean, Utf8};
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use memchr::memmem::Finder;
use watershed_lake::{after_colour_code, is_in_word};

use super::internal::map_values;

pub(super) fn function() -> ScalarUDF {
    create_udf(
        "has_word",
        vec![Utf8, Utf8],
        Boolean,
        Volatility::Immutable,
        Arc::new(invoke),
    )
}

fn invoke(arguments: &[ColumnarValue]) -> Result<ColumnarValue> {
    let [texts, ColumnarValue::Scalar(ScalarValue::Utf8(word))] = arguments else {
        return exec_err!("has_word: the second argument must be a constant");
    };
    let Some(word) = word else {
        return Ok(ScalarValue::Boolean(None).into());
    };
    if !is_word(word) {
        return exec_err!(
            "has_word: '{word:.40}' is not one word of letters, digits and _; use LIKE for other text"
        );
    }
    let finder = Finder::new(word);
    map_values(texts, |texts| {
        let found =
            BooleanArray::from_unary(texts.as_string::<i32>(), |text| contains(text, &finder));
        Ok(Arc::new(found))
    })
}

/// Whether the function accepts this as its second argument.
pub(crate) fn is_word(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_in_word)
}

pub(super) fn contains(text: &str, word: &Finder<'_>) -> bool {
    // Chinese and Japanese have no spaces, so their characters end an ASCII word.
    let is_ascii = word.needle().is_ascii();
    let joins = |next: char| is_in_word(next) && !(is_ascii && is_unspaced(next));
    let has_word = |text: &str| {
        word.find_iter(text.as_bytes()).any(|start| {
            !text[..start].ends_with(joins)
                && !text[start + word.needle().len()..].starts_with(joins)
        })
    };
    let mut coloured = text.split('\x1b').skip(1).filter_map(after_colour_code);
    has_word(text) || coloured.any(has_word)
}

/// Kana and Han characters.
fn is_unspaced(character: char) -> bool {
    matches!(character, '\u{3040}'..='\u{30ff}' | '\u{3400}'..='\u{9fff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colour_codes_and_chinese_characters_end_a_word() {
        let has = |text| contains(text, &Finder::new("timeout"));
        assert!(has("\x1b[1;31mtimeout\x1b[0m") && has("连接timeout错误"));
        assert!(!has("31mtimeout") && !has("\x1b[31mtimeouts") && !has("étimeout"));
    }

    #[test]
    fn search_agrees_with_splitting() {
        let mut random = fastrand::Rng::with_seed(1);
        for word in ["a", "aa", "aüa"].repeat(1_000) {
            let text: String = (0..9)
                .filter_map(|_| random.choice(['a', 'a', 'ü', ' ', '—']))
                .collect();
            let expected = text.split([' ', '—']).any(|part| part == word);
            assert_eq!(
                contains(&text, &Finder::new(word)),
                expected,
                "{word} in {text}"
            );
        }
    }
}
