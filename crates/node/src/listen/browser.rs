//! Keeps web pages of other origins from reading a node through their visitor's browser.
//!
//! `Origin` is checked on the server, because CORS neither covers WebSockets nor keeps a simple
//! request from running. On loopback `Host` is checked too: after DNS rebinding, a foreign page
//! has the same origin as the node and sends GET requests without `Origin`.

use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use http::header::{self, HOST, ORIGIN};
use http::{HeaderValue, Method, StatusCode};
use url::{Host, Url};

use super::paths;
use super::problem::{Encoding, Problem};
use crate::config::HttpConfig;

pub(super) struct BrowserPolicy {
    origins: Vec<Url>,
    hosts: Vec<Host>,
    allows_any_origin: bool,
    allows_any_host: bool,
}

impl BrowserPolicy {
    pub(super) fn new(config: &HttpConfig) -> Self {
        let origins: Vec<Url> = config
            .allowed_origins
            .iter()
            .filter_map(|text| text.parse().ok())
            .collect();
        let names = config
            .allowed_hosts
            .iter()
            .map(String::as_str)
            .chain(origins.iter().filter_map(Url::host_str));
        Self {
            hosts: names.filter_map(|name| Host::parse(name).ok()).collect(),
            origins,
            allows_any_origin: config.allowed_origins.iter().any(|text| text == "*"),
            allows_any_host: config.allowed_hosts.iter().any(|text| text == "*"),
        }
    }

    /// Returns the origin of the page that may read the response, if the request has one.
    pub(super) fn check(
        &self,
        request: &Request,
        is_loopback: bool,
    ) -> Result<Option<HeaderValue>, Problem> {
        let host = match request.headers().get(HOST) {
            Some(value) => Some(value.to_str().unwrap_or_default()),
            None => request.uri().authority().map(http::uri::Authority::as_str),
        };
        if let Some(host) = host.filter(|host| is_loopback && !self.allows_host(host)) {
            let message = format!(
                "header host: `{host:.100}` is not allowed while the node listens on loopback; use localhost or an IP address, or add the name to the setting http.allowed_hosts"
            );
            return Err(Problem::new(StatusCode::FORBIDDEN, message));
        }
        let Some(value) = request.headers().get(ORIGIN) else {
            return Ok(None);
        };
        let text = value.to_str().unwrap_or_default();
        // Pages cannot set this header. It also holds behind a proxy that rewrites `Host`.
        let is_own = request
            .headers()
            .get("sec-fetch-site")
            .is_some_and(|site| site == "same-origin");
        // The first key of an open node locks out all other clients, so no wildcard covers keys.
        let takes_wildcards = !paths::manages_keys(request.uri().path());
        let is_allowed = |origin: Url| {
            // A proxy may terminate TLS, so the node does not know its own scheme.
            let own =
                host.and_then(|host| Url::parse(&format!("{}://{host}", origin.scheme())).ok());
            self.origins
                .iter()
                .chain(&own)
                .any(|allowed| is_same_origin(allowed, &origin))
                || (takes_wildcards
                    && is_loopback
                    && origin.host().is_some_and(|host| is_local(&host)))
        };
        if (takes_wildcards && self.allows_any_origin)
            || is_own
            || Url::parse(text).is_ok_and(is_allowed)
        {
            return Ok(Some(value.clone()));
        }
        let message = format!(
            "header origin: pages of `{text:.100}` may not read from this node; add the origin to the setting http.allowed_origins, or make your proxy pass on the header host"
        );
        Err(Problem::new(StatusCode::FORBIDDEN, message))
    }

    fn allows_host(&self, authority: &str) -> bool {
        let url = Url::parse(&format!("http://{authority}")).ok();
        self.allows_any_host
            || url.as_ref().and_then(Url::host).is_some_and(|host| {
                !matches!(host, Host::Domain(_))
                    || is_local(&host)
                    || self.hosts.iter().any(|allowed| *allowed == host)
            })
    }
}

fn is_same_origin(one: &Url, other: &Url) -> bool {
    one.scheme() == other.scheme() && one.host() == other.host() && one.port() == other.port()
}

fn is_local(host: &Host<&str>) -> bool {
    match host {
        Host::Domain(name) => name.trim_end_matches('.').rsplit('.').next() == Some("localhost"),
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.to_canonical().is_loopback(),
    }
}

/// Answers the requests of an allowed page that reach no handler: preflights, and SQL that was sent
/// in a way that avoids a preflight.
pub(super) fn intercept(request: &Request, encoding: Encoding) -> Option<Response> {
    if request.method() == Method::OPTIONS {
        let allowed = [
            (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, DELETE"),
            (header::ACCESS_CONTROL_MAX_AGE, "600"),
        ];
        let mut response = allowed.into_response();
        if let Some(names) = request
            .headers()
            .get(header::ACCESS_CONTROL_REQUEST_HEADERS)
        {
            response
                .headers_mut()
                .insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
        }
        return Some(response);
    }
    let is_sql = request.method() == Method::POST && paths::takes_sql(request.uri().path());
    (is_sql && encoding != Encoding::Json).then(|| {
        let message = "header content-type: must be application/json in a query from a web page";
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, message).into_response(encoding)
    })
}

/// Lets pages of `origin` read a response.
pub(super) fn allow(response: &mut Response, origin: HeaderValue) {
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static("*"),
    );
    headers.append(header::VARY, HeaderValue::from_static("origin"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_address_allows_any_host_but_no_loopback_origin() {
        let policy = BrowserPolicy::new(&HttpConfig::default());
        for (origin, is_allowed) in [
            ("https://events.example", true),
            ("https://events.example:8443", false),
            ("http://localhost:3000", false),
        ] {
            let request = Request::get("/v1/stream")
                .header(HOST, "Events.example:443")
                .header(ORIGIN, origin);
            let request = request.body(axum::body::Body::empty()).unwrap();
            assert_eq!(
                policy.check(&request, false).is_ok(),
                is_allowed,
                "{origin}"
            );
        }
    }
}
