//! The time range of a request.

use watershed_access::Refusal;
use watershed_reports::Selection;

/// Inclusive bounds, RFC 3339 in UTC.
#[derive(Clone, Debug, Default)]
pub struct TimeRange {
    pub from: Option<String>,
    pub to: Option<String>,
}

impl TimeRange {
    /// Reads the fields as analytics do. An empty one is not set.
    pub fn of(since: &str, from: &str, to: &str, timezone: &str) -> Result<Self, Refusal> {
        let bounds =
            watershed_query::time_bounds(since, from, to, timezone, watershed_actors::now_us());
        let [from, to] = bounds.map_err(|error| Refusal::Invalid(error.to_string()))?;
        Ok(Self { from, to })
    }

    /// The events of a search in this range. It ends now, and lasts an hour, unless it says otherwise.
    pub fn selection(&self, search: String) -> Result<Selection, Refusal> {
        let spans = self.spans()?;
        Ok(Selection {
            search,
            from_us: spans.from_us,
            to_us: spans.to_us,
        })
    }
}
