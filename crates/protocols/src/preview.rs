//! The facts that the guard reads from the start of a request of Sentry's SDKs, for its handler.

/// It is in the request's extensions.
#[derive(Clone)]
pub(crate) struct Preview {
    /// The text in place of the DSN's key, unless it looks like a key.
    pub(crate) name: Option<String>,
    /// Whether the request reports an error or a message.
    pub(crate) is_event: bool,
}
