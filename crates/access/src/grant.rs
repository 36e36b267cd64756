//! The expiry and the rates that a key may give to the keys that it creates or rotates.

use std::time::{Duration, UNIX_EPOCH};

use watershed_cluster::Key;
use watershed_schema::proto::ApiKey;

use crate::rate::Rate;
use crate::refusal::Refusal;
use crate::rights::{self, ALL, SIGN_IN};
use crate::settings::AuthSettings;

/// The limits of a caller. In all of them, 0 means none.
pub(crate) struct Grantor<'a> {
    settings: &'a AuthSettings,
    expires_at_ms: i64,
    rate: Rate,
}

impl<'a> Grantor<'a> {
    /// `caller` is `None` on an open node.
    pub(crate) fn new(caller: Option<&Key>, settings: &'a AuthSettings) -> Self {
        let caller = caller.map(|key| &key.record);
        let rate = match caller {
            None => Rate::default(),
            // The defaults do not bind the admins of the cluster, who make the exceptions to them.
            Some(key) if rights::has_tenant(key, ALL) => Rate {
                events: key.events_per_second,
                bytes: key.bytes_per_second,
            },
            Some(key) => settings.rate_of(key),
        };
        Self {
            settings,
            // The end of a person's session is no end of their rights.
            expires_at_ms: caller
                .filter(|key| key.created_by != SIGN_IN)
                .map_or(0, |key| key.expires_at_ms),
            rate,
        }
    }

    /// Gives a new key the caller's limits where the request has none and the default is higher.
    /// Returns a warning for each.
    pub(crate) fn fill_limits(&self, key: &mut ApiKey) -> Vec<String> {
        let (mut warnings, rates) = (Vec::new(), self.rates(key));
        if key.expires_at_ms == 0 {
            warnings.extend(self.limit_expiry(key));
        }
        let requested = [&mut key.events_per_second, &mut key.bytes_per_second];
        for (requested, (field, rate, own)) in requested.into_iter().zip(rates) {
            if *requested == 0 && exceeds(rate, own) {
                *requested = own;
                warnings.push(format!("{field} is {own}, the limit of the calling key"));
            }
        }
        warnings
    }

    /// Makes a key expire with the caller at the latest. Returns a warning if that changes it.
    pub(crate) fn limit_expiry(&self, key: &mut ApiKey) -> Option<String> {
        exceeds(key.expires_at_ms, self.expires_at_ms).then(|| {
            key.expires_at_ms = self.expires_at_ms;
            format!("the key expires with the calling key, at {}", self.expiry())
        })
    }

    /// Refuses a key that outlives the caller or may send more.
    pub(crate) fn check(&self, key: &ApiKey) -> Result<(), Refusal> {
        if exceeds(key.expires_at_ms, self.expires_at_ms) {
            return Err(Refusal::Forbidden(format!(
                "expires_in_ms: the calling key expires at {} and cannot create or rotate a key that is valid for longer",
                self.expiry()
            )));
        }
        let mut rates = self.rates(key).into_iter();
        let Some((field, rate, own)) = rates.find(|(_, rate, own)| exceeds(*rate, *own)) else {
            return Ok(());
        };
        let rate = match rate {
            0 => "no limit".to_owned(),
            rate => rate.to_string(),
        };
        Err(Refusal::Forbidden(format!(
            "{field}: the calling key is limited to {own} and cannot create or rotate a key with {rate}"
        )))
    }

    /// The field, the key's rate and the caller's, for events and for bytes.
    fn rates(&self, key: &ApiKey) -> [(&'static str, u64, u64); 2] {
        let rate = self.settings.rate_of(key);
        [
            ("events_per_second", rate.events, self.rate.events),
            ("bytes_per_second", rate.bytes, self.rate.bytes),
        ]
    }

    fn expiry(&self) -> String {
        let at = UNIX_EPOCH + Duration::from_millis(self.expires_at_ms.unsigned_abs());
        humantime::format_rfc3339_seconds(at).to_string()
    }
}

fn exceeds<T: Copy + Default + Ord>(limit: T, own: T) -> bool {
    own != T::default() && (limit == T::default() || limit > own)
}
