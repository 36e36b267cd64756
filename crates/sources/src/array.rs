//! The text of an array in PostgreSQL: <https://www.postgresql.org/docs/current/arrays.html#ARRAYS-IO>.

/// The items of an array of one dimension as PostgreSQL writes it, such as `{a,"b c"}`, with their quotes.
pub(crate) fn items(array: &str) -> Option<Vec<&str>> {
    watershed_work::spend(array.len());
    let (mut rest, mut items) = (array.strip_prefix('{')?.strip_suffix('}')?, Vec::new());
    while !rest.is_empty() {
        let mut is_escaped = false;
        let ends_item = |next: char| {
            let is_end = next == '"' && !is_escaped;
            is_escaped = next == '\\' && !is_escaped;
            is_end
        };
        let end = match rest.strip_prefix('"') {
            Some(inner) => inner.find(ends_item)? + 2,
            None => rest.find([',', '"', '{', '}']).unwrap_or(rest.len()),
        };
        items.push(Some(&rest[..end]).filter(|item| !item.is_empty())?);
        rest = match &rest[end..] {
            "" => "",
            more => more.strip_prefix(',').filter(|more| !more.is_empty())?,
        };
    }
    Some(items)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(watershed_test_seed::properties(98, 256))]

        #[test]
        fn items_of_any_text_add_up_to_it(text in r#"\{[a"\\,{}ä]{0,8}\}"#) {
            if let Some(items) = items(&text) {
                prop_assert_eq!(format!("{{{}}}", items.join(",")), text);
            }
        }
    }
}
