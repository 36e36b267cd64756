//! Calls of `console`, and exceptions.

use std::borrow::Cow;

use serde_json::value::RawValue;
use watershed_schema::Column;

use crate::json::{self, Loose as _, Object};
use crate::level;
use crate::rows::Row;
use crate::trace_context::TraceParent;

/// The position of an invocation in a trace.
#[derive(Clone)]
pub(super) struct Position {
    pub(super) trace: String,
    pub(super) span: String,
    pub(super) parent: Option<String>,
}

/// A debug line of the TypeScript client, which is not part of the log.
pub(super) enum Mark {
    /// `watershed-trace TRACEPARENT [PARENT]`: a call begins.
    Start(Position),
    /// `watershed-note TRACEPARENT JSON`, with `-` for the current call.
    Notes(Option<Position>, String),
}

pub(super) fn mark(line: &Object<'_>) -> Option<Mark> {
    line.text("level")
        .or_absent()
        .filter(|level| level == "debug")?;
    // `wrangler dev` puts the name of the Worker first.
    let ([text] | [_, text]) = line.list("message").or_absent()?[..] else {
        return None;
    };
    let text = json::string(text.get())?;
    let mut words = text.strip_prefix("watershed-")?.splitn(3, ' ');
    let kind = words.next()?;
    let (trace, span) = TraceParent::of_header(words.next()?).into_ids();
    let position = |parent: Option<&str>| {
        Some(Position {
            trace: trace?.into_owned(),
            span: span?.into_owned(),
            parent: parent.map(str::to_owned),
        })
    };
    match kind {
        "trace" => position(words.next()).map(Mark::Start),
        "note" => Some(Mark::Notes(position(None), words.next()?.to_owned())),
        _ => None,
    }
}

/// The level within a structured line, which is an object or its JSON.
fn own_level(line: &Object<'_>) -> Option<&'static str> {
    let ([last] | [_, last]) = line.list("message").or_absent()?[..] else {
        return None;
    };
    let text = json::string(last.get()).unwrap_or(last.get().into());
    let fields = text.starts_with('{').then(|| Object::parse(&text))??;
    level::of_object(&fields, fields.has("msg"))
}

/// Writes the level, the message, and the first error among the arguments.
pub(crate) fn write_line(line: &Object<'_>, row: &mut Row<'_, '_>) {
    let method = line.text("level").or_absent().unwrap_or_default();
    let own = matches!(&*method, "log" | "info").then(|| own_level(line));
    row.level(own.flatten().unwrap_or(&method));
    row.log_message(line.raw("message").map(message));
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
