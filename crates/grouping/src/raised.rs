//! One exception of a stack trace.

use std::borrow::Cow;

use crate::stack::{Stack, before, kind};

/// The effect of the rules for the engines of browsers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    #[default]
    None,
    /// It has the key that Chromium's error had in release 0.1.4.
    Joined,
    /// Its key is a new one in all engines.
    Renamed,
}

/// The languages that have rules of their own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Language {
    Python,
    Script,
    /// JavaScript after a source map.
    Mapped,
    Go,
    #[default]
    Other,
}

/// A reported exception, its cause, or a member of a group.
#[derive(Debug, Default)]
pub(crate) struct Raised<'a> {
    pub(crate) stack: Stack<'a>,
    pub(crate) language: Language,
    pub(crate) kind: &'a str,
    pub(crate) message: Cow<'a, str>,
    /// Whether its application is a package among the libraries.
    pub(crate) is_installed: bool,
    pub(crate) change: Change,
}

impl<'a> Raised<'a> {
    pub(crate) fn is_group(&self) -> bool {
        self.kind.ends_with("ExceptionGroup") || self.kind == "AggregateError"
    }

    /// Reads `Type: message`, and `TypeError [CODE]: message` of Node.js.
    pub(crate) fn set_title(&mut self, line: &'a str) {
        self.kind = kind(before(line, " [")).unwrap_or("");
        self.message = line
            .split_once(": ")
            .map_or("", |(_, message)| message)
            .into();
    }
}
