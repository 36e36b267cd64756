//! Events that were not stored, and how they travel inside an [`Error`].

use prost::Message as _;
use tonic::Code;
use tonic_types::{ErrorDetails, FieldViolation, StatusExt as _};

use crate::{Error, Event};

/// An event that was not stored.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Refused {
    /// The event's `id`.
    pub id: String,
    /// The event's name.
    pub name: String,
    /// The cause; for an invalid event the field, the value and the limit.
    pub reason: String,
}

impl Refused {
    pub(crate) fn of(row: &[u8], reason: &str) -> Self {
        let event = Event::decode(row).unwrap_or_default();
        Self {
            id: event.id.unwrap_or_default(),
            name: event.event_name.unwrap_or_default(),
            reason: reason.to_owned(),
        }
    }
}

impl From<Refused> for Error {
    fn from(refused: Refused) -> Self {
        Self::refusal(Code::InvalidArgument, 1, &[refused])
    }
}

impl Error {
    /// The events that were not stored, at most 1 000; the message has their total.
    #[must_use]
    pub fn refused(&self) -> Vec<Refused> {
        let Self::Status(status) = self else {
            return Vec::new();
        };
        let violations = status
            .get_details_bad_request()
            .into_iter()
            .flat_map(|bad| bad.field_violations);
        violations
            .map(|one| Refused {
                id: one.field,
                name: one.reason,
                reason: one.description,
            })
            .collect()
    }

    /// Reports `count` events, of which `listed` are the first.
    pub(crate) fn refusal(code: Code, count: u64, listed: &[Refused]) -> Self {
        let first = listed
            .first()
            .map_or_else(String::new, |Refused { id, name, reason }| {
                format!("event {name:?} ({id}) was not stored: {reason}")
            });
        let message = match count {
            1 => first,
            _ => format!("{first}; {count} events in all"),
        };
        let violation = |one: &Refused| FieldViolation {
            reason: one.name.clone(),
            ..FieldViolation::new(&one.id, &one.reason)
        };
        let details =
            ErrorDetails::with_bad_request(listed.iter().map(violation).collect::<Vec<_>>());
        Self::local(tonic::Status::with_error_details(code, message, details))
    }
}
