//! Reads Sentry's lists item by item, so that only the items that are stored take memory.

use std::collections::VecDeque;

use serde_json::value::RawValue;

use crate::json::Object;

/// The items of an array. Any other value has none.
pub(super) fn items(list: Option<&RawValue>) -> impl Iterator<Item = &RawValue> {
    let mut rest = list
        .and_then(|list| list.get().strip_prefix('['))
        .unwrap_or_default();
    std::iter::from_fn(move || {
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<&RawValue>();
        let item = values.next()?.ok()?;
        let after = rest[values.byte_offset()..].trim_ascii_start();
        watershed_work::spend(item.get().len());
        rest = after.strip_prefix(',').unwrap_or_default();
        Some(item)
    })
}

/// The items of a list, or of the member `values` of an object. SDKs write both forms.
pub(super) fn values<'a>(
    record: &Object<'a>,
    name: &str,
) -> impl Iterator<Item = &'a RawValue> + use<'a> {
    let member = record.raw(name);
    let wrapped = member.and_then(|raw| Object::of(raw)?.raw("values"));
    items(wrapped.or(member))
}

/// The last `max` items, and the number of those before them.
pub(super) fn last<T>(items: impl Iterator<Item = T>, max: usize) -> (Vec<T>, usize) {
    let (mut kept, mut skipped) = (VecDeque::new(), 0);
    for item in items {
        if kept.len() == max {
            kept.pop_front();
            skipped += 1;
        }
        kept.push_back(item);
    }
    (kept.into(), skipped)
}
