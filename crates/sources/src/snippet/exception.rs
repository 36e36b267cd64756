//! An error or an unhandled rejection of a page:
//! `{"entryType":"error","name":…,"errorType":…,"message":…,"stack":…}`. `name` is that of the browser's event.
//! `handled` and `details` stay in `data`.

use watershed_schema::Column;

use crate::Fault;
use crate::browser::Sent;
use crate::rows::Row;

/// Members that have a column.
pub(super) const KNOWN: [&str; 5] = ["entryType", "name", "errorType", "message", "stack"];

pub(super) fn write(sent: &Sent<'_, '_>, row: &mut Row<'_, '_>) -> Result<(), Fault> {
    let text = |name| {
        let text = sent.record.text(name);
        text.map(|text| text.filter(|text| !text.is_empty()))
    };
    row.text(Column::Outcome, Some("error"));
    let kind = text("errorType")?.unwrap_or("Error".into());
    let stack = text("stack")?;
    // Without a stack or a message, it would be in no group of errors.
    let message = text("message")?.or_else(|| stack.is_none().then_some("no message".into()));
    row.text(Column::ErrorType, Some(kind));
    row.text(Column::ErrorMessage, message);
    row.text(Column::ErrorStack, stack);
    Ok(())
}
