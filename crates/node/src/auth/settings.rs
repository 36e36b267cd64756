//! The access settings of a node, with the admin key loaded.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use watershed_schema::proto::ApiKey;

use super::lost_keys::{self, Marker};
use super::token::{self, Hash};
use crate::Config;
use crate::config::AuthMode;
use crate::rate::Rate;
use crate::tls::Tls;

const ADMIN_KEY_CHARS_MIN: usize = 16;
/// The placeholder in `deploy/k8s`.
const EXAMPLE_ADMIN_KEY: &str = "replace-me-this-admin-key-is-public";

pub(crate) struct AuthSettings {
    mode: AuthMode,
    pub(super) admin_key: Option<Hash>,
    pub(super) metrics_public: bool,
    key_rate: Rate,
    public_key_rate: Rate,
    pub(super) burst: Duration,
    pub(super) marker: Marker,
    /// A client address that is not loopback.
    exposed: Option<SocketAddr>,
}

impl AuthSettings {
    pub(crate) fn load(config: &Config) -> anyhow::Result<Self> {
        let limits = &config.limits;
        Ok(Self {
            mode: config.auth,
            admin_key: admin_key(config)?,
            metrics_public: config.metrics_public,
            key_rate: Rate {
                events: limits.key_events_per_second,
                bytes: limits.key_bytes_per_second.0 as u64,
            },
            public_key_rate: Rate {
                events: limits.public_key_events_per_second,
                bytes: limits.public_key_bytes_per_second.0 as u64,
            },
            burst: limits.burst.0,
            marker: Marker::of(&config.data_dir),
            exposed: [config.grpc_addr, config.http_addr]
                .into_iter()
                .find(|address| !address.ip().to_canonical().is_loopback()),
        })
    }

    /// The rate limits of a key: its own, or else the defaults.
    pub(super) fn rate_of(&self, key: &ApiKey) -> Rate {
        let default = if key.origins.is_empty() {
            self.key_rate
        } else {
            self.public_key_rate
        };
        let or_default = |own, default| if own == 0 { default } else { own };
        Rate {
            events: or_default(key.events_per_second, default.events),
            bytes: or_default(key.bytes_per_second, default.bytes),
        }
    }

    pub(super) fn is_off(&self) -> bool {
        self.mode == AuthMode::Off
    }

    pub(super) fn is_open(&self, has_keys: bool) -> bool {
        match self.mode {
            AuthMode::Auto => !has_keys && self.admin_key.is_none(),
            AuthMode::On => false,
            AuthMode::Off => true,
        }
    }

    pub(super) fn warning(&self, has_keys: bool) -> Option<String> {
        if !self.is_open(has_keys) {
            let is_example = |key| token::matches(&key, token::hash(EXAMPLE_ADMIN_KEY).as_ref());
            if self.admin_key.is_some_and(is_example) {
                return Some("the admin key is the public example value; replace it".to_owned());
            }
            let locked =
                "auth is on but no key exists, so all requests are refused; set admin_key_file";
            return (!has_keys && self.admin_key.is_none()).then(|| locked.to_owned());
        }
        let remedy = if self.is_off() {
            "remove auth = \"off\""
        } else {
            "set admin_key_file or run `watershed keys create`"
        };
        Some(format!(
            "open without authentication: any client that reaches {} can read, write and delete all data; {remedy}",
            self.exposed?
        ))
    }
}

fn admin_key(config: &Config) -> anyhow::Result<Option<Hash>> {
    let path = &config.admin_key_file;
    let (name, key) = match (config.admin_key.reveal(), path.as_os_str().is_empty()) {
        ("", true) => return Ok(None),
        (key, true) => ("admin_key".to_owned(), key.to_owned()),
        ("", false) => {
            let name = format!("admin_key_file {}", path.display());
            let key = std::fs::read_to_string(path).with_context(|| name.clone())?;
            (name, key)
        }
        _ => anyhow::bail!("admin_key and admin_key_file are both set; use one of them"),
    };
    let key = key.trim();
    anyhow::ensure!(
        key.len() >= ADMIN_KEY_CHARS_MIN && key.bytes().all(|byte| byte.is_ascii_graphic()),
        "{name}: must be at least {ADMIN_KEY_CHARS_MIN} printable ASCII characters without spaces; generate one with `openssl rand -hex 32`"
    );
    token::hide(key);
    Ok(Some(token::hash(key)))
}

/// Checks the admin key and the TLS files without starting a node, and returns warnings.
///
/// # Errors
/// When the node would not start with them.
pub fn check_access(config: &Config) -> anyhow::Result<Vec<String>> {
    let settings = AuthSettings::load(config)?;
    lost_keys::check_adoption(config, &settings)?;
    let has_tls = Tls::load(config)?.is_some();
    let has_keys = settings.marker.exists();
    let unencrypted = settings
        .exposed
        .filter(|_| !has_tls && !settings.is_open(has_keys))
        .map(|address| format!("API keys reach {address} unencrypted; set tls_cert_file unless a proxy terminates TLS"));
    Ok(settings
        .warning(has_keys)
        .into_iter()
        .chain(unencrypted)
        .collect())
}
