//! The exception of a log line that has a stack trace only in its message.

use watershed_grouping::Traceback;
use watershed_schema::Column;

/// The columns that it fills, unless the sender has filled any.
pub(crate) const COLUMNS: [Column; 3] =
    [Column::ErrorType, Column::ErrorMessage, Column::ErrorStack];

/// The values of [`COLUMNS`].
pub(crate) fn of(line: &str) -> Option<[String; 3]> {
    let Traceback {
        kind,
        message,
        stack,
    } = watershed_grouping::traceback(line)?;
    watershed_work::spend(line.len());
    Some([kind, message, stack])
}

/// The columns that have a value.
pub(crate) fn columns(found: Option<&[String; 3]>) -> impl Iterator<Item = (Column, &str)> {
    let texts = found.into_iter().flatten().map(String::as_str);
    COLUMNS
        .into_iter()
        .zip(texts)
        .filter(|(_, text)| !text.is_empty())
}

/// Whether an event's stack trace is the one in its message. A source map may have rewritten its frames.
pub(crate) fn is_of_line<'a>(text: impl Fn(Column) -> Option<&'a str>) -> bool {
    let both = text(Column::ErrorStack).and_then(|stack| Some((stack, text(Column::LogMessage)?)));
    both.is_some_and(|(stack, line)| {
        of(line).is_some_and(|[_, _, own]| own.lines().next() == stack.lines().next())
    })
}
