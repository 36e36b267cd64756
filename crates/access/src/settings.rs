//! The access settings of a node, with the admin key loaded.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use watershed_schema::proto::ApiKey;

use crate::marker::Marker;
use crate::rate::Rate;
use crate::sign_in::SignIn;
use crate::token::{self, Hash};

const ADMIN_KEY_CHARS_MIN: usize = 16;
/// The placeholder in `deploy/k8s`.
const EXAMPLE_ADMIN_KEY: &str = "replace-me-this-admin-key-is-public";

/// Whether requests need an API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AuthMode {
    /// Once the first key, an admin key or a provider of sign-in exists.
    Auto,
    /// Always.
    On,
    /// Never; keys are ignored.
    Off,
}

/// The key in a node's settings, which has all rights.
pub struct AdminKey(pub(crate) Hash);

impl AdminKey {
    /// Checks a key, and hides it in the log from now on. `setting` names it in the error.
    pub fn new(setting: &str, key: &str) -> anyhow::Result<Self> {
        let key = key.trim();
        anyhow::ensure!(
            key.len() >= ADMIN_KEY_CHARS_MIN && key.bytes().all(|byte| byte.is_ascii_graphic()),
            "{setting}: must be at least {ADMIN_KEY_CHARS_MIN} printable ASCII characters without spaces; generate one with `openssl rand -hex 32`"
        );
        token::hide(key);
        Ok(Self(token::hash(key)))
    }
}

/// The access settings of a node.
pub struct AuthSettings {
    pub mode: AuthMode,
    pub admin_key: Option<AdminKey>,
    /// The provider from which people get keys. It is the only access setting that a reload changes.
    pub sign_in: watch::Sender<Option<Arc<SignIn>>>,
    /// The default rate limit of a secret key.
    pub key_rate: Rate,
    /// The default rate limit of a public key.
    pub public_key_rate: Rate,
    pub burst: Duration,
    pub marker: Marker,
    /// A client address that is not loopback.
    pub exposed: Option<SocketAddr>,
}

impl AuthSettings {
    /// The rate limits of a key: its own, or else the defaults.
    pub(crate) fn rate_of(&self, key: &ApiKey) -> Rate {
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

    pub(crate) fn is_off(&self) -> bool {
        self.mode == AuthMode::Off
    }

    /// Whether requests need no key. All decisions about that are made here, and none is kept.
    #[must_use]
    pub fn is_open(&self, has_keys: bool) -> bool {
        self.is_open_with(has_keys, self.has_sign_in())
    }

    pub(crate) fn is_open_with(&self, has_keys: bool, has_sign_in: bool) -> bool {
        match self.mode {
            AuthMode::Auto => !has_keys && self.admin_key.is_none() && !has_sign_in,
            AuthMode::On => false,
            AuthMode::Off => true,
        }
    }

    fn has_sign_in(&self) -> bool {
        self.sign_in.borrow().is_some()
    }

    /// A message for the operator while the node is open to the network or closed to all clients.
    #[must_use]
    pub fn warning(&self, has_keys: bool) -> Option<String> {
        if !self.is_open(has_keys) {
            let example = token::hash(EXAMPLE_ADMIN_KEY);
            let is_example = |key: &AdminKey| token::matches(&key.0, example.as_ref());
            if self.admin_key.as_ref().is_some_and(is_example) {
                return Some("the admin key is the public example value; replace it".to_owned());
            }
            let locked =
                "auth is on but no key exists, so all requests are refused; set admin_key_file";
            let has_way_in = has_keys || self.admin_key.is_some() || self.has_sign_in();
            return (!has_way_in).then(|| locked.to_owned());
        }
        let remedy = if self.is_off() {
            "remove auth = \"off\""
        } else {
            "set admin_key_file or run `watershed keys create --tenant '*' --scope admin`"
        };
        Some(format!(
            "open without authentication: any client that reaches {} can read, write and delete all data; {remedy}",
            self.exposed?
        ))
    }
}
