//! The address under which a client reached this node, perhaps through a proxy.

use http::header::HOST;
use http::request::Parts;
use http::uri::Authority;
use watershed_service::Refusal;

const PREFIX_BYTES_MAX: usize = 256;

pub(super) struct Address {
    /// Whether the request shows that the client uses HTTPS.
    pub(super) is_secure: bool,
    pub(super) host_and_prefix: String,
}

impl Address {
    pub(super) fn of(request: &Parts) -> Result<Self, Refusal> {
        let header = |name: &str| {
            let values = request.headers.get(name)?.to_str().ok()?;
            values.split(',').next().map(str::trim)
        };
        let host = header("x-forwarded-host")
            .or(header(HOST.as_str()))
            .or(request.uri.authority().map(Authority::as_str))
            .unwrap_or_default();
        let prefix = path_prefix(header("x-forwarded-prefix").unwrap_or_default())?;
        // A browser does not let an HTTPS page send requests over HTTP.
        let schemes = [
            header("x-forwarded-proto"),
            request.uri.scheme_str(),
            header("origin"),
        ];
        Ok(Self {
            is_secure: schemes
                .into_iter()
                .flatten()
                .any(|value| value.starts_with("https")),
            host_and_prefix: format!("{host}{prefix}"),
        })
    }
}

/// The path under which a proxy serves this node, without a final slash.
fn path_prefix(header: &str) -> Result<&str, Refusal> {
    let prefix = header.strip_suffix('/').unwrap_or(header);
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let is_segment = |text: &str| !["", ".", ".."].contains(&text) && text.bytes().all(is_plain);
    let mut segments = prefix.split('/');
    if prefix.len() <= PREFIX_BYTES_MAX && segments.next() == Some("") && segments.all(is_segment) {
        return Ok(prefix);
    }
    Err(Refusal::Invalid(format!(
        "header x-forwarded-prefix: `{header:.100}` is not a path such as /watershed, of at most {PREFIX_BYTES_MAX} letters, digits and `/-._~`"
    )))
}
