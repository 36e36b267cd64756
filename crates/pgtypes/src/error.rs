//! The failure of a function. Protocols find its class by the start of its text.

use std::fmt;

/// A value that cannot be computed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(pub(crate) String);

pub(crate) type Result<T> = std::result::Result<T, Error>;

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

impl From<arrow::error::ArrowError> for Error {
    fn from(error: arrow::error::ArrowError) -> Self {
        Self(error.to_string())
    }
}

pub(crate) fn fail<T>(message: impl Into<String>) -> Result<T> {
    Err(Error(message.into()))
}

pub(crate) fn invalid(kind: &str, text: &str, expected: &str) -> Error {
    Error(format!(
        "invalid input for {kind}: '{text:.60}'; expected {expected}"
    ))
}

pub(crate) fn out_of_range(kind: &str) -> Error {
    Error(format!("out of range for {kind}"))
}

pub(crate) fn division_by_zero<T>() -> Result<T> {
    fail("division by zero")
}
