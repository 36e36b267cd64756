//! Takes a field out of a longer text.

use watershed_schema::Column;
use watershed_work::spend;

use crate::access_log;
use crate::normalize::UrlParts;

const REMOVED: &str = "[removed]";

/// Where a field is in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Cut {
    Host,
    Path,
    Query,
    Parameter(&'static str),
    /// The end of a span's name, as in `GET /carts/:id`.
    Route,
    /// Wherever its value is, other than inside a word.
    Words,
    /// The field of this column in a line of an access log.
    Logged(Column),
}

impl Cut {
    /// `None` if the text does not have the field. Only [`Self::Words`] needs its value.
    pub(super) fn apply(self, text: &str, value: &str) -> Option<String> {
        spend(text.len());
        let url = UrlParts::of(text);
        let without = |part: Option<&str>| {
            // A URL without a path has a constant one.
            let start = part?.as_ptr().addr().checked_sub(text.as_ptr().addr())?;
            Some([text.get(..start)?, text.get(start + part?.len()..)?].concat())
        };
        let left = match self {
            Self::Host => without(url.authority),
            Self::Path => without(url.path),
            Self::Query => without(url.query),
            Self::Parameter(name) => without_parameter(text, name),
            Self::Route => text.split_once(" /").map(|(method, _)| method.to_owned()),
            Self::Words => without_words(text, value),
            Self::Logged(column) => access_log::without(text, column),
        };
        left.filter(|left| left != text)
    }
}

fn without_parameter(url: &str, name: &str) -> Option<String> {
    let (location, rest) = url.split_at(url.find('?').map_or(0, |at| at + 1));
    let (query, fragment) = rest.split_at(rest.find('#').unwrap_or(rest.len()));
    let is_other = |pair: &&str| {
        !pair
            .split_once('=')
            .is_some_and(|(key, _)| key.eq_ignore_ascii_case(name))
    };
    let others = Vec::from_iter(query.split('&').filter(is_other));
    Some([location, &others.join("&"), fragment].concat())
}

fn without_words(text: &str, value: &str) -> Option<String> {
    let is_word = char::is_alphanumeric;
    let (mut out, mut copied) = (String::new(), 0);
    for (start, _) in text.match_indices(Some(value).filter(|value| !value.is_empty())?) {
        let end = start + value.len();
        let is_inside = text[..start].ends_with(is_word) && value.starts_with(is_word)
            || text[end..].starts_with(is_word) && value.ends_with(is_word);
        if !is_inside {
            out.extend([&text[copied..start], REMOVED]);
            copied = end;
        }
    }
    Some(out + &text[copied..])
}
