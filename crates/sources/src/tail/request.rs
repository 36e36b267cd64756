//! The request that a worker served, and what Cloudflare knows of its sender (`cf`).
//!
//! <https://developers.cloudflare.com/workers/runtime-apis/request/#incomingrequestcfproperties>

use std::borrow::Cow;

use url::Url;
use watershed_schema::Column;

use crate::json::{Loose as _, Members, Object};
use crate::rows::Row;

/// Headers with credentials.
const SECRET: [&str; 4] = [
    "authorization",
    "proxy-authorization",
    "cookie",
    "set-cookie",
];
const REMOVED: &str = "\"[removed]\"";

pub(super) struct Request<'a> {
    request: Object<'a>,
    headers: Object<'a>,
    cf: Object<'a>,
}

impl<'a> Request<'a> {
    pub(super) fn of(event: &Object<'a>) -> Self {
        let level = |object: &Object<'a>, name| object.object(name).or_absent().unwrap_or_default();
        let request = level(event, "request");
        let (headers, cf) = (level(&request, "headers"), level(&request, "cf"));
        Self {
            request,
            headers,
            cf,
        }
    }

    /// The request of a streaming event, whose headers are a list of names and values.
    pub(super) fn streamed(info: &Object<'a>) -> Self {
        let mut headers = info.object("headers").or_absent().unwrap_or_default();
        for header in info
            .list("headers")
            .or_absent()
            .into_iter()
            .flatten()
            .filter_map(Object::of)
        {
            if let Some((name, value)) = header.text("name").or_absent().zip(header.raw("value")) {
                headers.push(name, value);
            }
        }
        Self {
            request: info.clone(),
            headers,
            cf: info.object("cfJson").or_absent().unwrap_or_default(),
        }
    }

    pub(super) fn url(&self) -> Option<Cow<'a, str>> {
        self.request.text("url").or_absent()
    }

    /// Header names are usually lower case, but that is not guaranteed.
    pub(super) fn header(&self, name: &str) -> Option<Cow<'a, str>> {
        let value = self
            .headers
            .members()
            .find(|(own, _)| own.eq_ignore_ascii_case(name))
            .map(|(_, value)| value)?;
        crate::json::string(value.get())
    }

    pub(super) fn write(&self, row: &mut Row<'_, '_>) {
        row.text(Column::HttpMethod, self.request.text("method").or_absent());
        if let Some(url) = self.url() {
            row.parsed_url(&url, Url::parse(&url).ok().as_ref());
        }
        row.text(
            Column::HttpProtocol,
            self.cf.text("httpProtocol").or_absent(),
        );
        row.text(Column::HttpUserAgent, self.header("user-agent"));
        row.text(Column::HttpReferrer, self.header("referer"));
        row.text(Column::HttpContentType, self.header("content-type"));
        self.write_place(row);
        self.write_bot(row);
    }

    fn write_place(&self, row: &mut Row<'_, '_>) {
        for (column, name) in [
            (Column::GeoCountry, "country"),
            (Column::GeoRegion, "region"),
            (Column::GeoCity, "city"),
            (Column::GeoColo, "colo"),
            (Column::GeoTimezone, "timezone"),
            (Column::GeoAsOrg, "asOrganization"),
            (Column::GeoPostal, "postalCode"),
        ] {
            row.text(column, self.cf.text(name).or_absent());
        }
        row.float(Column::GeoLatitude, self.degrees("latitude"));
        row.float(Column::GeoLongitude, self.degrees("longitude"));
        row.int(Column::GeoAsn, self.cf.int("asn").or_absent());
    }

    /// Cloudflare sends degrees as text.
    fn degrees(&self, name: &'static str) -> Option<f64> {
        let degrees: f64 = self.cf.id(name).or_absent()?.parse().ok()?;
        degrees.is_finite().then_some(degrees)
    }

    fn write_bot(&self, row: &mut Row<'_, '_>) {
        let bot = self
            .cf
            .object("botManagement")
            .or_absent()
            .unwrap_or_default();
        row.int(Column::BotScore, bot.int("score").or_absent());
        row.bool(Column::BotVerified, bot.bool("verifiedBot").or_absent());
    }

    /// The request as it was sent, without credentials in headers.
    pub(super) fn kept(&self) -> Option<String> {
        let mut headers = Members::default();
        for (name, value) in self.headers.members() {
            let secret = SECRET
                .iter()
                .any(|secret| name.eq_ignore_ascii_case(secret));
            headers.raw(name, if secret { REMOVED } else { value.get() });
        }
        let mut request = self.request.rest(&["headers"]);
        request.maybe("headers", headers.finish());
        request.finish()
    }
}
