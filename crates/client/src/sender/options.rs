//! Limits and timeouts of the background sender.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use crate::Error;

/// Receives errors that no caller waits for.
#[derive(Clone)]
pub(crate) struct ErrorHandler(pub(crate) Arc<dyn Fn(&Error) + Send + Sync>);

impl std::fmt::Debug for ErrorHandler {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("ErrorHandler")
    }
}

/// See the methods of [`crate::ClientBuilder`] with these names.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) queue_bytes: usize,
    pub(crate) send_timeout: Duration,
    pub(crate) shutdown_timeout: Duration,
    pub(crate) on_error: ErrorHandler,
}

impl Default for Options {
    fn default() -> Self {
        let print = |error: &Error| drop(writeln!(std::io::stderr(), "watershed-client: {error}"));
        Self {
            queue_bytes: 32 << 20,
            send_timeout: Duration::from_secs(60),
            shutdown_timeout: Duration::from_secs(5),
            on_error: ErrorHandler(Arc::new(print)),
        }
    }
}
