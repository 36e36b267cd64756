//! Access from web pages.

use serde::{Deserialize, Serialize};
use url::{Host, Url};

use super::{ConfigError, range};

/// Access from web pages. Sending events is not restricted by these settings.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HttpConfig {
    /// Origins whose pages may query and subscribe, such as `https://app.example.com`; `*` allows all. The node's own origin is always allowed, and loopback origins are while it listens on loopback.
    pub allowed_origins: Vec<String>,
    /// Host names under which a node that listens on loopback may be read, such as that of a reverse proxy; `*` allows all. IP addresses and `localhost` are always allowed.
    pub allowed_hosts: Vec<String>,
}

impl HttpConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let is_origin = |text: &str| {
            Url::parse(text).is_ok_and(|url| {
                url.has_host() && matches!(&url[url::Position::BeforePath..], "" | "/")
            })
        };
        for text in self.allowed_origins.iter().filter(|text| *text != "*") {
            if text.contains('*') || !is_origin(text) {
                let reason = format!(
                    "`{text}` is not an origin; write scheme://host[:port] without a path or wildcard, such as https://app.example.com"
                );
                return range("http.allowed_origins", &reason);
            }
        }
        for text in self.allowed_hosts.iter().filter(|text| *text != "*") {
            if text.contains('*') || Host::parse(text).is_err() {
                let reason = format!(
                    "`{text}` is not a host name; write it without a scheme, port or wildcard, such as events.example.com"
                );
                return range("http.allowed_hosts", &reason);
            }
        }
        Ok(())
    }
}
