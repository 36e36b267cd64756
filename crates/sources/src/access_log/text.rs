//! Access logs in text: the common and the combined log format, and the default format of Envoy.

use std::net::IpAddr;

use watershed_schema::Column;

use super::fields::{ABSENT, Fields};

/// The request begins within so many bytes.
const HEADER_BYTES_MAX: usize = 512;
/// More than any format has from its request on.
const WORDS_MAX: usize = 14;
/// `0` is any digit, and `?` any character.
const COMMON_TIME: &str = "00/???/0000:00:00:00 ?0000";
const ENVOY_TIME: &str = "0000-00-00T00:00:00.000Z";

pub(super) fn find(line: &str) -> Option<Fields<'_>> {
    let start = &line.as_bytes()[..line.len().min(HEADER_BYTES_MAX)];
    let (header, rest) = line.split_at(memchr::memchr(b'"', start)?);
    let (client, time) = header.strip_suffix("] ")?.rsplit_once('[')?;
    let is_envoy = client.is_empty() && has_shape(time, ENVOY_TIME);
    if !(is_envoy || has_shape(time, COMMON_TIME) && is_client(client.strip_suffix(' ')?)) {
        return None;
    }
    let words = words(rest.trim_ascii_end());
    let [request, status, others @ ..] = &words[..] else {
        return None;
    };
    let mut raw = vec![(Column::HttpStatus, *status)];
    raw.extend(request_line(unquoted(request)?).into_iter().flatten());
    let others = if is_envoy {
        envoy(others)
    } else {
        common(others)?
    };
    let others = others.into_iter();
    raw.extend(others.filter_map(|(column, word)| Some((column, word?))));
    Some(Fields {
        raw,
        is_json: false,
        units_per_ms: 1.0,
    })
}

fn has_shape(text: &str, shape: &str) -> bool {
    let fits = |(byte, wanted): (u8, u8)| match wanted {
        b'0' => byte.is_ascii_digit(),
        _ => wanted == b'?' || byte == wanted,
    };
    text.len() == shape.len() && text.bytes().zip(shape.bytes()).all(fits)
}

/// The host, the identity and the user, possibly after a virtual host. A message that quotes a line has more.
fn is_client(text: &str) -> bool {
    let is_site = |word: &str| {
        let name = word.trim_end_matches(|last: char| last.is_ascii_digit());
        name.contains('.') && !word.ends_with(':') || name.ends_with(':') && name != word
    };
    match Vec::from_iter(text.splitn(5, ' '))[..] {
        [_, _, _] => true,
        // The name of a user can have spaces.
        [address, ABSENT, _, ..] if address.parse::<IpAddr>().is_ok() => true,
        [site, _, ABSENT, _] => is_site(site),
        _ => false,
    }
}

/// Divides a text at the spaces outside quotes.
fn words(mut rest: &str) -> Vec<&str> {
    let mut words = Vec::with_capacity(WORDS_MAX);
    while !rest.is_empty() && words.len() < WORDS_MAX {
        let (bytes, mut from) = (rest.as_bytes(), 0);
        if bytes[0] == b'"' {
            // Apache escapes a quote with a backslash, and Envoy does not escape it.
            let mut is_escaped = false;
            let mut ends = |at: &usize| {
                let is_quote = bytes[*at] == b'"' && !is_escaped;
                is_escaped = bytes[*at] == b'\\' && !is_escaped;
                is_quote && bytes.get(at + 1).is_none_or(|next| *next == b' ')
            };
            from = (1..bytes.len()).find(&mut ends).unwrap_or(bytes.len());
        }
        let end = memchr::memchr(b' ', &bytes[from..]).map_or(bytes.len(), |at| from + at);
        words.push(&rest[..end]);
        rest = rest.get(end + 1..).unwrap_or_default();
    }
    words
}

fn unquoted(word: &str) -> Option<&str> {
    word.strip_prefix('"')?.strip_suffix('"')
}

fn number(word: &str) -> Option<&str> {
    let is_digits = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
    (is_digits || word == ABSENT).then_some(word)
}

/// `None` if the client has sent something else, which a server logs with a status too.
fn request_line(text: &str) -> Option<[(Column, &str); 3]> {
    let (method, rest) = text.split_once(' ')?;
    let (target, protocol) = rest.rsplit_once(' ')?;
    let is_method = (method.bytes()).all(|byte| byte.is_ascii_uppercase() || byte == b'-');
    (is_method && (protocol.starts_with("HTTP/") || protocol == ABSENT)).then_some([
        (Column::HttpMethod, method),
        (Column::HttpPath, target),
        (Column::HttpProtocol, protocol),
    ])
}

type Others<'a> = Vec<(Column, Option<&'a str>)>;

/// The fields after the status.
fn common<'a>(words: &[&'a str]) -> Option<Others<'a>> {
    let mut fields = vec![(Column::HttpResponseSize, Some(number(words.first()?)?))];
    if let [_, referrer, agent, more @ ..] = words
        && let Some((referrer, agent)) = unquoted(referrer).zip(unquoted(agent))
    {
        fields.push((Column::HttpReferrer, Some(referrer)));
        fields.push((Column::HttpUserAgent, Some(agent)));
        // Traefik adds the number of the request, the router, the server and the duration.
        if let [_, _, _, duration] = more {
            let ms = duration.strip_suffix("ms").and_then(number);
            fields.push((Column::DurationMs, ms));
        }
    }
    Some(fields)
}

/// The fields after the status. A format that only begins like the default has none that are certain.
fn envoy<'a>(words: &[&'a str]) -> Others<'a> {
    let [_, received, sent, duration, _, _, agent, _, host, _] = words else {
        return Vec::new();
    };
    vec![
        (Column::HttpRequestSize, number(received)),
        (Column::HttpResponseSize, number(sent)),
        (Column::DurationMs, number(duration)),
        (Column::HttpUserAgent, unquoted(agent)),
        (Column::HttpHost, unquoted(host)),
    ]
}
