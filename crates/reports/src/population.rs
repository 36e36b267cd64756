//! The events that a report is made of. If it is empty, the newest of them tells a zero from missing data.

use std::time::Duration;

use crate::time;

/// A kind of events.
#[derive(Clone, Copy, Debug)]
pub struct Population {
    name: &'static str,
    condition: &'static str,
    /// The page of the manual on sending them.
    guide: &'static str,
}

impl Population {
    /// An explanation is not worth a longer wait.
    pub const DEADLINE: Duration = Duration::from_secs(3);

    pub const EVENTS: Self = Self {
        name: "events",
        condition: "true",
        guide: "docs/README.md",
    };
    pub const REQUESTS: Self = Self {
        name: "spans of requests",
        condition: "is_request",
        guide: "docs/send/opentelemetry.md",
    };
    /// The events that exceptions are reported in.
    pub const TELEMETRY: Self = Self {
        name: "spans, logs or reports of browsers",
        condition: "event_type IN ('trace', 'log', 'snippet')",
        guide: "docs/use/errors.md",
    };
    pub const LOG_LINES: Self = Self {
        name: "log lines",
        condition: "is_log",
        guide: "docs/send/opentelemetry.md",
    };
    /// Spans have metrics too.
    pub const METRICS: Self = Self {
        name: "metric points or spans",
        condition: "event_type IN ('metric', 'trace')",
        guide: "docs/use/metrics.md",
    };

    /// The statement for the microsecond `us` of the newest one, at any time.
    #[must_use]
    pub fn newest_sql(self) -> String {
        format!(
            "SELECT CAST(timestamp AS BIGINT) AS us FROM events WHERE {} ORDER BY timestamp DESC LIMIT 1",
            self.condition
        )
    }

    /// The reason for an empty report, with its remedy, from the result of [`Self::newest_sql`].
    #[must_use]
    pub fn explain(self, newest_us: Option<i64>) -> String {
        let Self { name, guide, .. } = self;
        match newest_us.map(time) {
            Some(newest) => format!(
                "this tenant has {name} up to {newest}; try another time range, or fewer conditions"
            ),
            None => format!(
                "this tenant has no {name} at all, so the answer is unknown; to send some, see {guide}"
            ),
        }
    }
}
