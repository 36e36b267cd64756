//! The outcome of an invocation as a value of the `outcome` column.

use std::borrow::Cow;

/// `ok` and `exception` get the names that all sources use. The others, including future ones,
/// are converted to snake case.
pub(super) fn normalized(outcome: &str) -> Cow<'static, str> {
    match outcome {
        "ok" => Cow::Borrowed("success"),
        "exception" => Cow::Borrowed("error"),
        "" => Cow::Borrowed("unknown"),
        _ => {
            let (mut name, mut previous) = (String::with_capacity(outcome.len() + 4), ' ');
            for character in outcome.chars() {
                if character.is_ascii_uppercase() && previous.is_ascii_lowercase() {
                    name.push('_');
                }
                name.push(character.to_ascii_lowercase());
                previous = character;
            }
            Cow::Owned(name)
        }
    }
}
