//! The request that a worker served, and what Cloudflare knows of its sender (`cf`).
//!
//! <https://developers.cloudflare.com/workers/runtime-apis/request/#incomingrequestcfproperties>

use std::borrow::Cow;

use url::Url;
use watershed_schema::Column;

use crate::json::{Loose as _, Members, Object, quoted};
use crate::normalize::UrlParts;
use crate::rows::Row;
use crate::secrets;

pub(super) struct Request<'a> {
    request: Object<'a>,
    headers: Object<'a>,
    cf: Object<'a>,
    /// The name of `cf` in the request.
    cf_name: &'static str,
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
            cf_name: "cf",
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
            cf_name: "cfJson",
        }
    }

    /// Without credentials.
    pub(super) fn url(&self) -> Option<String> {
        self.request
            .text("url")
            .or_absent()
            .map(|url| secrets::url(&url))
    }

    /// The method and the application's `pattern` or else the path, as in `GET /carts/:id`.
    pub(super) fn route(&self, pattern: Option<&str>) -> Option<String> {
        let url = self.url()?;
        let is_version = |part: &str| {
            part.strip_prefix('v')
                .is_some_and(|number| number.parse::<u8>().is_ok())
        };
        let is_id = |part: &str| {
            part.contains("REDACTED")
                || part.contains(|any: char| any.is_ascii_digit() || any == '@')
                    && !is_version(part)
        };
        let parts = UrlParts::of(&url).path?.split('/');
        let path = Vec::from_iter(parts.map(|part| if is_id(part) { ":id" } else { part }));
        let method = self.request.text("method").or_absent();
        Some(format!(
            "{} {}",
            method.as_deref().unwrap_or("HTTP"),
            pattern.unwrap_or(&path.join("/"))
        ))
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

    /// The request as it was sent, without credentials and the client's address.
    pub(super) fn kept(&self) -> Option<String> {
        let mut headers = Members::default();
        for (name, value) in self.headers.members() {
            let is_secret = secrets::is_secret_header(name);
            headers.raw(
                name,
                if is_secret {
                    secrets::REMOVED
                } else {
                    value.get()
                },
            );
        }
        let mut request = Members::default();
        for (name, value) in self.request.members() {
            match (name, crate::json::string(value.get())) {
                ("headers", _) => {}
                ("url", Some(url)) => request.raw(name, &quoted(&secrets::url(&url))),
                _ if name == self.cf_name && self.cf.has("clientIp") => {
                    let cf = Object::of(value).and_then(|cf| cf.rest(&["clientIp"]).finish());
                    request.maybe(name, cf);
                }
                _ => request.raw(name, value.get()),
            }
        }
        request.maybe("headers", headers.finish());
        request.finish()
    }
}
