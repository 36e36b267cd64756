//! The host, the route and the parameters of a URL. Any text is accepted.

use std::borrow::Cow;
use std::ops::Range;

use percent_encoding::percent_decode_str;

/// The host in lower case, without credentials and port. A text without `//` has none.
#[must_use]
pub fn host(url: &str) -> Option<Cow<'_, str>> {
    let (scheme, rest) = url.trim().split_once("//")?;
    if !scheme.is_empty() && (!scheme.ends_with(':') || scheme.contains(['/', '?', '#'])) {
        return None;
    }
    let authority = rest
        .split(['/', '?', '#', '\\'])
        .next()?
        .rsplit('@')
        .next()?;
    let host = match authority.strip_prefix('[') {
        Some(address) => address.split(']').next()?,
        None => authority.split(':').next()?,
    };
    if host.bytes().any(|byte| byte.is_ascii_uppercase()) {
        Some(host.to_ascii_lowercase().into())
    } else {
        (!host.is_empty()).then_some(host.into())
    }
}

/// The path of a URL, or a path, with `:id` in place of each segment that names one record. The path of a
/// hash router, such as `#/orders`, is a part of it.
#[must_use]
pub fn route(url: &str) -> String {
    let (url, fragment) = url.split_once('#').unwrap_or((url, ""));
    let [url, fragment] = [url, fragment].map(|part| part.split('?').next().unwrap_or(part));
    let after_scheme = url
        .split_once("://")
        .filter(|(scheme, _)| !scheme.contains('/'));
    let path = after_scheme.map_or(url, |(_, rest)| {
        rest.find('/').map_or("/", |at| &rest[at..])
    });
    let masked = |path: &str| {
        let segments =
            (path.split('/')).map(|segment| if is_id(segment) { ":id" } else { segment });
        Vec::from_iter(segments).join("/")
    };
    match fragment.trim_start_matches('!').starts_with('/') {
        true => format!("{}#{}", masked(path), masked(fragment)),
        false => masked(path),
    }
}

/// The numbers that are read as a year in a slug. The range is short, because an id in it goes unmasked.
const YEARS: Range<&str> = "1990".."2040";

/// A number, also with a prefix or a slug, a UUID, a hash, a random token or an e-mail address. A year
/// in a slug is none, unless the slug is all capitals, like the key of a ticket.
fn is_id(segment: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_random = |word: &str| {
        let pairs = word.as_bytes().windows(2);
        let changes = pairs.filter(|pair| pair[0].is_ascii_digit() != pair[1].is_ascii_digit());
        let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());
        word.len() >= 8 && !word.contains('%') && changes.count() >= if is_hex { 1 } else { 3 }
    };
    let stem = segment.split('.').next().unwrap_or(segment);
    let is_slug = stem.contains(|any: char| any.is_lowercase() || any == '%' || !any.is_ascii());
    let is_year = |word: &str| is_slug && word.len() == 4 && YEARS.contains(&word);
    let mut words = stem.split(['-', '_']);
    is_number(stem)
        || words.any(|word| word.len() >= 3 && is_number(word) && !is_year(word) || is_random(word))
        || segment.contains('.') && (segment.contains("%40") || segment.find('@') > Some(0))
}

/// The first value of a parameter in a URL, or in a query that starts with `?`. It is decoded.
#[must_use]
pub fn parameter<'a>(url: &'a str, name: &str) -> Option<Cow<'a, str>> {
    let (_, value) = pairs(url).find(|(key, _)| decoded(key) == name)?;
    Some(decoded(value))
}

/// The parameters that [`campaign`] reads.
pub const CAMPAIGN: [&str; 6] = [
    "utm_campaign",
    "utm_source",
    "utm_medium",
    "utm_term",
    "utm_content",
    "utm_id",
];

/// The values of [`CAMPAIGN`] that are not empty, or `None` if the URL has no such parameter.
#[must_use]
pub fn campaign(url: &str) -> Option<[Option<Cow<'_, str>>; 6]> {
    let mut found = None;
    for (key, value) in pairs(url).filter(|(_, value)| !value.is_empty()) {
        if let Some(place) = CAMPAIGN
            .iter()
            .position(|name| name.eq_ignore_ascii_case(key))
        {
            let values: &mut [Option<_>; 6] = found.get_or_insert_default();
            values[place].get_or_insert_with(|| decoded(value));
        }
    }
    found
}

/// Routers of single-page applications put the query after `#`, so that one counts too.
fn pairs(url: &str) -> impl Iterator<Item = (&str, &str)> {
    let query = url.split_once('?').map_or("", |(_, query)| query);
    let query = query.split_once('#').map_or(query, |(query, _)| query);
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

fn decoded(text: &str) -> Cow<'_, str> {
    if text.contains('+') {
        let spaced = text.replace('+', " ");
        percent_decode_str(&spaced)
            .decode_utf8_lossy()
            .into_owned()
            .into()
    } else {
        percent_decode_str(text).decode_utf8_lossy()
    }
}

#[cfg(test)]
mod tests {
    use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn route_masks_ids_and_keeps_words() {
        let ids = "17 TKT-1042 123-green-tea 42.html 550e8400-e29b-41d4-a716-446655440000 64b7f0c2a1d3 \
            01ARZ3NDEKTSV4RRFFQ69G5FAV cus_N4fx9Q2kLm8 ann@example.com ann%40example.com";
        for id in ids.split_whitespace() {
            assert_eq!(route(&format!("/a/{id}/edit")), "/a/:id/edit");
        }
        for path in [
            "/",
            "/api/v2/oauth2",
            "/covid-19/utf-8/",
            "/sha256sum",
            "/defaced/index.html",
            "/caf%C3%A9s%C3%A9",
        ] {
            assert_eq!(route(path), path);
        }
        assert_eq!(route("https://a.test?next=/b/1"), "/");
        assert_eq!(
            route("https://a.test/app/?x=1#!/tickets/7?q=a/b"),
            "/app/#!/tickets/:id"
        );
        assert_eq!(route("/docs/7#part/2"), "/docs/:id");
    }

    #[test]
    fn route_keeps_a_year_in_a_slug() {
        let slugs = "roadmap-2026 2026-01-04-release-notes Rust-2018.html report_2019.pdf план-2026 \
            %D0%BF%D0%BB%D0%B0%D0%BD-2026";
        for slug in slugs.split_whitespace() {
            assert_eq!(route(&format!("/blog/{slug}")), format!("/blog/{slug}"));
        }
        let ids = "2026 2026-01-04 TKT-2026 inv-2026-0042 order-1989 order-2040 order-20260 order-202 \
            roadmap-2026-64b7f0c2a1d3 550e8400-2026-41d4-a716-446655440000";
        for id in ids.split_whitespace() {
            assert_eq!(route(&format!("/blog/{id}")), "/blog/:id", "{id}");
        }
    }

    proptest! {
        #![proptest_config(watershed_test_seed::properties(1, 256))]

        #[test]
        fn route_of_a_route_is_itself(path in "/[-_./@%#!?a-f0-9é]{0,30}") {
            prop_assert_eq!(route(&route(&path)), route(&path));
        }
    }

    #[test]
    fn host_drops_everything_else() {
        for (url, expected) in [
            (
                "https://me:pw@News.Example.com:8443/a@b?c#d",
                Some("news.example.com"),
            ),
            ("//example.com?x", Some("example.com")),
            ("android-app://com.example.mail/", Some("com.example.mail")),
            ("http://[::1]:80/", Some("::1")),
            ("/login?next=https://example.com", None),
            ("file:///tmp", None),
            ("-", None),
        ] {
            assert_eq!(host(url).as_deref(), expected, "{url}");
        }
    }

    proptest! {
        #![proptest_config(watershed_test_seed::properties(1, 256))]

        #[test]
        fn encoded_values_come_back(value in "\\PC{1,12}", has_plus: bool) {
            let encoded = utf8_percent_encode(&value, NON_ALPHANUMERIC).to_string();
            let encoded = encoded.replace("%20", if has_plus { "+" } else { "%20" });
            let url = format!("https://a.example/?x_utm_id=1&utm_term=&utm_id={encoded}&utm_id=2#utm_source=3");
            prop_assert_eq!(parameter(&url, "utm_id"), Some(value.as_str().into()));
            prop_assert_eq!(campaign(&url), Some([None, None, None, None, None, Some(value.into())]));
        }
    }
}
