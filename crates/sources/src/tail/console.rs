//! Calls of `console`, and exceptions.

use std::borrow::Cow;

use serde_json::value::RawValue;
use watershed_schema::Column;

use crate::json::{self, Loose as _, Object};
use crate::rows::Row;
use crate::trace_context::TraceParent;

/// Starts the line with which `joinTrace` of the TypeScript client announces the span of an
/// invocation: a `traceparent` follows, and then the parent's span id if there is one.
const ANNOUNCEMENT: &str = "watershed-trace ";

/// The position of an invocation in a trace.
pub(super) struct Position {
    pub(super) trace: String,
    pub(super) span: String,
    pub(super) parent: Option<String>,
}

/// The position that a line announces. Such a line is not part of the log.
pub(super) fn announced(line: &Object<'_>) -> Option<Position> {
    line.text("level")
        .or_absent()
        .filter(|level| level == "debug")?;
    // `wrangler dev` puts the name of the Worker first.
    let ([text] | [_, text]) = line.list("message").or_absent()?[..] else {
        return None;
    };
    let text = json::string(text.get())?;
    let mut words = text.strip_prefix(ANNOUNCEMENT)?.split(' ');
    let (trace, span) = TraceParent::of_header(words.next()?).into_ids();
    Some(Position {
        trace: trace?.into_owned(),
        span: span?.into_owned(),
        parent: words.next().map(str::to_owned),
    })
}

/// Writes the level, the message, and the first error among the arguments.
pub(crate) fn write_line(line: &Object<'_>, row: &mut Row<'_, '_>) {
    row.level(&line.text("level").or_absent().unwrap_or_default());
    row.text(Column::LogMessage, line.raw("message").map(message));
    let errors = line.list("errorInfo").or_absent().unwrap_or_default();
    write_exception(
        &errors.into_iter().find_map(Object::of).unwrap_or_default(),
        row,
    );
}

pub(super) fn write_exception(exception: &Object<'_>, row: &mut Row<'_, '_>) {
    row.text(Column::ErrorType, exception.text("name").or_absent());
    row.text(Column::ErrorMessage, exception.text("message").or_absent());
    row.text(Column::ErrorStack, exception.text("stack").or_absent());
}

/// The arguments as a console prints them: <https://console.spec.whatwg.org/#formatter>.
fn message(arguments: &RawValue) -> String {
    let arguments = json::array(arguments.get()).unwrap_or_else(|| vec![arguments]);
    let mut arguments = arguments.into_iter().map(printed);
    let first = arguments.next().unwrap_or_default();
    let (mut message, mut rest) = (String::new(), &*first);
    while let Some((before, after)) = rest.split_once('%').filter(|_| arguments.len() > 0) {
        message.push_str(before);
        let is_specifier = after.starts_with(['s', 'd', 'i', 'f', 'o', 'O', 'j', 'c']);
        match is_specifier.then(|| arguments.next()).flatten() {
            Some(_style) if after.starts_with('c') => {}
            Some(argument) => message.push_str(&argument),
            None => message.push('%'),
        }
        rest = &after[usize::from(is_specifier || after.starts_with('%'))..];
    }
    message.push_str(rest);
    for argument in arguments {
        message.push(' ');
        message.push_str(&argument);
    }
    message
}

fn printed(argument: &RawValue) -> Cow<'_, str> {
    json::string(argument.get()).unwrap_or_else(|| json::searchable(argument.get()))
}
