//! Reads the text of an array with one dimension, such as `{a,"b c",NULL}`.

use crate::error::{Error, fail};

const ELEMENTS_MAX: usize = 65_535;

/// The elements; `None` is NULL.
///
/// # Errors
/// If the text is malformed, or has too many elements.
pub fn parse(text: &str) -> Result<Vec<Option<String>>, Error> {
    let malformed = || {
        Error(format!(
            "expected an array with one dimension, such as {{a,\"b c\"}}, found {text:.60}"
        ))
    };
    let inner = text.trim().strip_prefix('{');
    let inner = inner.and_then(|rest| rest.strip_suffix('}'));
    let mut rest = inner.ok_or_else(malformed)?.trim_ascii();
    let mut elements = Vec::new();
    while !rest.is_empty() {
        let (element, after) = element(rest).ok_or_else(malformed)?;
        elements.push(element);
        if elements.len() > ELEMENTS_MAX {
            return fail(format!(
                "too complex: more than {ELEMENTS_MAX} elements in an array"
            ));
        }
        rest = match after.trim_ascii_start().strip_prefix(',') {
            Some(next) if !next.is_empty() => next.trim_ascii_start(),
            None if after.is_empty() => after,
            _ => return Err(malformed()),
        };
    }
    Ok(elements)
}

/// The first element, and the text after it.
fn element(text: &str) -> Option<(Option<String>, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (plain, rest) = text.split_at(text.find(',').unwrap_or(text.len()));
        let plain = plain.trim_ascii();
        let is_valid = !plain.is_empty() && !plain.contains(['{', '}', '"', '\\']);
        let value = (!plain.eq_ignore_ascii_case("NULL")).then(|| plain.to_owned());
        return is_valid.then_some((value, rest));
    };
    let (mut value, mut characters) = (String::new(), quoted.chars());
    loop {
        match characters.next()? {
            '"' => return Some((Some(value), characters.as_str())),
            '\\' => value.push(characters.next()?),
            other => value.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_arrays_are_read_back_and_other_texts_never_panic() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut text = || -> String {
            let pieces = ["{", "}", ",", "\"", "\\", " ", "NULL", "ü", "a"];
            (0..random.usize(..6))
                .filter_map(|_| random.choice(pieces))
                .collect()
        };
        for round in 0..5_000 {
            let elements: Vec<_> = (0..round % 5).map(|at| (at != 2).then(&mut text)).collect();
            let written = elements.iter().map(|element| match element {
                Some(text) => format!("{text:?}"),
                None => "null".to_owned(),
            });
            let written = format!("{{{}}}", written.collect::<Vec<_>>().join(" , "));
            assert_eq!(parse(&written).unwrap(), elements, "{written}");
            drop(parse(&format!("{{{}}}", text())));
        }
        for malformed in ["a", "{a,}", "{,a}", "{{a}}", "{\"a\"b}", "{\"a}"] {
            assert!(parse(malformed).is_err(), "{malformed}");
        }
    }
}
