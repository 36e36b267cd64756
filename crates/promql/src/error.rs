//! The ways in which a query fails.

/// The reason why a query has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The query is malformed, exceeds a limit, or uses something that is not supported.
    #[error("{0}")]
    Invalid(String),
    /// The query cannot be evaluated over these series.
    #[error("{0}")]
    Execution(String),
    /// [`Watch::resize`](crate::Watch::resize) refused.
    #[error("the query needs more memory than it may use")]
    Memory,
    /// [`Watch::is_cancelled`](crate::Watch::is_cancelled) returned true.
    #[error("the query was cancelled")]
    Cancelled,
}

pub(crate) type Result<T = ()> = std::result::Result<T, Error>;

pub(crate) fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::Invalid(message.into()))
}

pub(crate) fn unsupported<T>(what: &str) -> Result<T> {
    invalid(format!("{what} is not supported"))
}

/// Refuses a query that has more of something than it may.
pub(crate) fn at_most(limit: usize, value: usize, what: &str) -> Result {
    if value > limit {
        return invalid(format!(
            "the query has {value} {what}; the limit is {limit}"
        ));
    }
    Ok(())
}

/// The start of a text, for a message.
pub(crate) fn excerpt(text: &str) -> &str {
    &text[..text.floor_char_boundary(200)]
}
