//! The kinds of work that share the budget.

/// The kind of work that memory is reserved for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Request bodies and the rows decoded from them: up to three quarters of the budget.
    Ingest,
    /// SQL, analytics, traces, sessions and their results: up to half of the budget.
    Query,
    /// Subscriptions and their unread output: up to a quarter of the budget.
    Stream,
    /// Buffers of connections and headers of requests: up to three eighths of the budget.
    Connection,
}

impl Purpose {
    /// All purposes, in the order in which they get memory that becomes free.
    pub const ALL: [Self; 4] = [Self::Ingest, Self::Connection, Self::Query, Self::Stream];

    /// The name in metrics and messages.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ingest => "ingest",
            Self::Query => "queries",
            Self::Stream => "streams",
            Self::Connection => "connections",
        }
    }

    pub(crate) fn share_of(self, total_bytes: usize) -> usize {
        match self {
            Self::Ingest => total_bytes / 4 * 3,
            Self::Query => total_bytes / 2,
            Self::Stream => total_bytes / 4,
            Self::Connection => total_bytes / 8 * 3,
        }
    }
}
