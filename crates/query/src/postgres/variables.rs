//! The state of a connection that statements can read.

use std::sync::Arc;

use parking_lot::Mutex;
use watershed_pgtypes::TimeZone;

/// A call of `set_config`: the name, the value, and whether it lasts only for the transaction.
pub type Assignment = (String, String, bool);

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
    /// The start of the transaction, in which `now()` does not change.
    pub began_at: Option<chrono::DateTime<chrono::Utc>>,
    /// The statement adds its calls of `set_config`, for the session to apply.
    pub assignments: Arc<Mutex<Vec<Assignment>>>,
}

impl Variables {
    pub(super) fn setting(&self, name: &str) -> Option<&str> {
        let mut settings = self.settings.iter();
        let found = settings.find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }
}
