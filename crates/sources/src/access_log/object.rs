//! Access logs in JSON: those of Traefik and Caddy, and any line inside the object of a shipper.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use serde_json::value::RawValue;
use watershed_schema::Column;

use super::fields::Fields;
use crate::json::{self, Object};

const TRAEFIK_STATUS: &str = "DownstreamStatus";
const TRAEFIK: &[(Column, &str)] = &[
    (Column::HttpStatus, TRAEFIK_STATUS),
    (Column::HttpMethod, "RequestMethod"),
    (Column::HttpHost, "RequestHost"),
    (Column::HttpPath, "RequestPath"),
    (Column::HttpProtocol, "RequestProtocol"),
    (Column::HttpRequestSize, "RequestContentSize"),
    (Column::HttpResponseSize, "DownstreamContentSize"),
    (Column::DurationMs, "Duration"),
    (Column::HttpReferrer, "request_Referer"),
    (Column::HttpUserAgent, "request_User-Agent"),
];
const CADDY_LOGGER: &str = "http.log.access";
const CADDY: &[(Column, &str)] = &[
    (Column::HttpStatus, "status"),
    (Column::HttpRequestSize, "bytes_read"),
    (Column::HttpResponseSize, "size"),
    (Column::DurationMs, "duration"),
];
const CADDY_REQUEST: &[(Column, &str)] = &[
    (Column::HttpMethod, "method"),
    (Column::HttpHost, "host"),
    (Column::HttpPath, "uri"),
    (Column::HttpProtocol, "proto"),
];
const CADDY_HEADERS: &[(Column, &str)] = &[
    (Column::HttpReferrer, "Referer"),
    (Column::HttpUserAgent, "User-Agent"),
];
/// Docker and Fluent Bit have the program's line in the first, and the journal in the second.
const WRAPPERS: [&str; 2] = ["log", "MESSAGE"];

pub(super) enum Found<'a> {
    Fields(Fields<'a>),
    /// A string of JSON that may be the line.
    Wrapped(&'a str),
}

pub(super) fn find(line: &str) -> Option<Found<'_>> {
    // Other lines are not parsed. The last sign is the start of the request in a wrapped line of text.
    static SIGNS: LazyLock<[Finder<'_>; 3]> =
        LazyLock::new(|| [TRAEFIK_STATUS, CADDY_LOGGER, r#"] \""#].map(Finder::new));
    SIGNS.iter().find_map(|sign| sign.find(line.as_bytes()))?;
    let object = Object::parse(line)?;
    let fields = traefik(&object).or_else(|| caddy(&object));
    fields.map(Found::Fields).or_else(|| {
        let inner = WRAPPERS.iter().find_map(|name| object.raw(name))?;
        Some(Found::Wrapped(inner.get()))
    })
}

fn members<'a>(
    object: &Object<'a>,
    names: &'static [(Column, &str)],
) -> impl Iterator<Item = (Column, &'a RawValue)> {
    (names.iter()).filter_map(|(column, name)| Some((*column, object.raw(name)?)))
}

fn fields<'a>(
    members: impl Iterator<Item = (Column, &'a RawValue)>,
    units_per_ms: f64,
) -> Fields<'a> {
    Fields {
        raw: Vec::from_iter(members.map(|(column, raw)| (column, raw.get()))),
        is_json: true,
        units_per_ms,
    }
}

fn traefik<'a>(object: &Object<'a>) -> Option<Fields<'a>> {
    let has_request = || object.has("RequestMethod") || object.has("RequestPath");
    (object.has(TRAEFIK_STATUS) && has_request()).then(|| fields(members(object, TRAEFIK), 1e6))
}

fn caddy<'a>(object: &Object<'a>) -> Option<Fields<'a>> {
    json::string(object.raw("logger")?.get()).filter(|name| name.starts_with(CADDY_LOGGER))?;
    let request = Object::of(object.raw("request")?)?;
    let headers = request.raw("headers").and_then(Object::of);
    let headers = headers.unwrap_or_default();
    let firsts = members(&headers, CADDY_HEADERS)
        .filter_map(|(column, list)| Some((column, *json::array(list.get())?.first()?)));
    let own = members(object, CADDY).chain(members(&request, CADDY_REQUEST));
    Some(fields(own.chain(firsts), 1e-3))
}
