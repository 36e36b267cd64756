//! The message of an event: <https://develop.sentry.dev/sdk/data-model/event-payloads/message/>.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::value::RawValue;

use super::{inner, list};
use crate::json::{self, Loose as _, Object};

/// Further placeholders stay as they are.
const PLACEHOLDERS_MAX: usize = 1000;
/// A template can name one value many times. Values are inserted up to this multiple of their size.
const REPETITIONS_MAX: usize = 8;

/// `%s` and `%(name)s` of Python and PHP, `{}` of Java, and `{0}` of .NET.
static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
    let percent = r"%(?:\((?<name>(?-u:[\w.-]){1,64})\))?[-+#0-9.]{0,8}[adefgirsx]";
    Regex::new(&format!(r"%%|{percent}|\{{(?<index>[0-9]{{1,3}})?\}}"))
        .expect("invariant: it is valid")
});

/// Ruby's SDK gives each exception an empty message, which counts as none.
pub(super) fn of<'a>(event: &Object<'a>) -> Option<Cow<'a, str>> {
    let text = |object: &Object<'a>, name| {
        let text = object.text(name).or_absent();
        text.filter(|text| !text.is_empty())
    };
    let of_entry = |name| {
        let entry = inner(event, name);
        text(&entry, "formatted").or_else(|| {
            let template = text(&entry, "message")?;
            Some(match entry.raw("params") {
                Some(params) => formatted(&template, params).into(),
                None => template,
            })
        })
    };
    of_entry("logentry")
        .or_else(|| of_entry("message"))
        .or_else(|| text(event, "message"))
}

/// A placeholder without a value stays. Widths and precisions are ignored.
fn formatted(template: &str, params: &RawValue) -> String {
    let object = Object::of(params);
    let by_name: HashMap<_, _> = object.iter().flat_map(Object::members).collect();
    // Python passes a single dictionary without a list around it.
    let by_index = match object {
        Some(_) => vec![params],
        None => Vec::from_iter(list::items(Some(params)).take(PLACEHOLDERS_MAX)),
    };
    if by_index.is_empty() {
        return template.to_owned();
    }
    let (mut in_order, mut bytes_left) = (by_index.iter(), REPETITIONS_MAX * params.get().len());
    let mut value = |found: &Captures<'_>| {
        let raw = match (found.name("name"), found.name("index")) {
            _ if &found[0] == "%%" => return Some("%".to_owned()),
            (Some(name), _) => by_name.get(name.as_str())?,
            (_, Some(index)) => by_index.get(index.as_str().parse::<usize>().ok()?)?,
            _ => in_order.next()?,
        };
        bytes_left = bytes_left.checked_sub(raw.get().len())?;
        Some(json::string(raw.get()).map_or_else(|| raw.get().to_owned(), Cow::into_owned))
    };
    let replace = |found: &Captures<'_>| value(found).unwrap_or_else(|| found[0].to_owned());
    PLACEHOLDER
        .replacen(template, PLACEHOLDERS_MAX, replace)
        .into_owned()
}
