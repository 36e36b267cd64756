//! The state of a connection that statements can read.

use super::time_zone::TimeZone;

/// The state of a connection.
#[derive(Clone, Debug)]
pub struct Variables {
    /// The name that the client gave.
    pub user: String,
    /// The tenant.
    pub database: String,
    /// The number of the session that the client was sent.
    pub process_id: i32,
    /// The setting `TimeZone`.
    pub zone: TimeZone,
    /// The names and values of all settings.
    pub settings: Vec<(&'static str, String)>,
}

impl Variables {
    pub(super) fn setting(&self, name: &str) -> Option<&str> {
        let mut settings = self.settings.iter();
        let found = settings.find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }
}
