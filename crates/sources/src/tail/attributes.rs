//! The attributes of a streamed span, which are a list of names and values.

use std::borrow::Cow;

use serde_json::value::RawValue;

use crate::attributes::{Attributes, without_secrets};
use crate::json::{self, Loose as _, Object, quoted};

pub(super) fn add<'a>(list: &'a RawValue, to: &mut Attributes<'a>) {
    for (name, value) in json::array(list.get())
        .into_iter()
        .flatten()
        .filter_map(pair)
    {
        to.put(name, value);
    }
}

/// The JSON of a list of attributes without credentials; `None` for any other value.
pub(super) fn kept(list: &RawValue) -> Option<String> {
    let kept = json::array(list.get())?
        .into_iter()
        .map(|raw| match pair(raw) {
            Some((name, value)) => format!(
                r#"{{"name":{},"value":{}}}"#,
                quoted(&name),
                without_secrets(&name, value)
            ),
            None => raw.get().to_owned(),
        });
    Some(format!("[{}]", Vec::from_iter(kept).join(",")))
}

fn pair(attribute: &RawValue) -> Option<(Cow<'_, str>, &str)> {
    let attribute = Object::of(attribute)?;
    Some((
        attribute.text("name").or_absent()?,
        attribute.raw("value")?.get(),
    ))
}
