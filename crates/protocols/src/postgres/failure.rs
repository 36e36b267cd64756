//! Errors with their SQLSTATE: <https://www.postgresql.org/docs/15/errcodes-appendix.html>.

use pgwire::messages::response::ErrorResponse;
use watershed_access::redact;
use watershed_service::Refusal;

pub(super) const CONNECTION_FAILURE: &str = "08006";
pub(super) const PROTOCOL_VIOLATION: &str = "08P01";
pub(super) const NOT_SUPPORTED: &str = "0A000";
pub(super) const INVALID_ENCODING: &str = "22021";
pub(super) const INVALID_VALUE: &str = "22023";
pub(super) const INVALID_BINARY: &str = "22P03";
pub(super) const READ_ONLY: &str = "25006";
pub(super) const NO_TRANSACTION: &str = "25P01";
pub(super) const FAILED_TRANSACTION: &str = "25P02";
pub(super) const NO_STATEMENT: &str = "26000";
pub(super) const INVALID_AUTHORIZATION: &str = "28000";
pub(super) const NO_PORTAL: &str = "34000";
pub(super) const NO_SAVEPOINT: &str = "3B001";
pub(super) const NO_DATABASE: &str = "3D000";
pub(super) const SYNTAX: &str = "42601";
pub(super) const NO_SETTING: &str = "42704";
pub(super) const DUPLICATE_PORTAL: &str = "42P03";
pub(super) const DUPLICATE_STATEMENT: &str = "42P05";
pub(super) const TOO_MANY_CONNECTIONS: &str = "53300";
pub(super) const LIMIT: &str = "54000";
pub(super) const CANCELLED: &str = "57014";
pub(super) const SHUTDOWN: &str = "57P01";
pub(super) const IDLE: &str = "57P05";

/// The classes of invalid statements, by a part of the engine's message.
const INVALID: [(&str, &str); 14] = [
    ("invalid SQL: no column ", "42703"),
    ("invalid SQL: no table ", "42P01"),
    ("invalid SQL: no function ", "42883"),
    ("invalid SQL: no setting ", NO_SETTING),
    ("invalid SQL: too complex", "54001"),
    ("invalid SQL: not supported", NOT_SUPPORTED),
    ("refused: ", NOT_SUPPORTED),
    ("params: ", "42P02"),
    (" at Line: ", SYNTAX),
    ("Divide by zero", "22012"),
    ("division by zero", "22012"),
    ("Cannot cast", "22P02"),
    ("invalid input for ", "22P02"),
    ("out of range for ", "22003"),
];

/// An error for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) code: &'static str,
    pub(super) message: String,
    /// Whether the connection ends with it.
    pub(super) is_fatal: bool,
}

impl Failure {
    pub(super) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            is_fatal: false,
        }
    }

    pub(super) fn fatal(self) -> Self {
        Self {
            is_fatal: true,
            ..self
        }
    }

    pub(super) fn response(&self) -> ErrorResponse {
        let severity = if self.is_fatal { "FATAL" } else { "ERROR" };
        // A NUL would end the field, and let the rest of the text pass as other fields.
        let message = redact(&self.message).replace('\0', " ");
        let fields = [(b'S', severity), (b'V', severity), (b'C', self.code)];
        let fields = fields.into_iter().chain([(b'M', &*message)]);
        ErrorResponse::new(fields.map(|(kind, text)| (kind, text.into())).collect())
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let message = refusal.to_string();
        let code = match &refusal {
            Refusal::Invalid(_) => {
                let known = INVALID.iter().find(|(part, _)| message.contains(part));
                known.map_or("42000", |(_, code)| code)
            }
            Refusal::TooLarge(_) => LIMIT,
            Refusal::Overloaded { .. } | Refusal::Limited { .. } => "53000",
            Refusal::Unavailable(_) => "57P03",
            Refusal::Deadline(_) | Refusal::Incomplete(_) | Refusal::SlowBody(_) => CANCELLED,
            Refusal::Denied(denial) if denial.is_unauthenticated() => "28P01",
            Refusal::Denied(_) | Refusal::Forbidden(_) => "42501",
            Refusal::NotFound(_) => "42704",
            Refusal::Precondition(_) | Refusal::Excessive(_) | Refusal::Aborted(_) => "55000",
            Refusal::Internal(_) => "XX000",
        };
        Self {
            code,
            message,
            is_fatal: matches!(refusal, Refusal::Denied(_)),
        }
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::new(CONNECTION_FAILURE, error.to_string()).fatal()
    }
}
