//! The span that the current thread is in, which links events and metrics to their trace.

use std::cell::{Cell, RefCell};

use watershed_schema::Column;

use crate::row::Row;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpanContext {
    pub(crate) trace_id: u128,
    pub(crate) span_id: u64,
}

impl SpanContext {
    /// Reads a W3C `traceparent` header.
    pub(crate) fn from_traceparent(text: &str) -> Option<Self> {
        let mut parts = text.split('-').skip(1);
        let trace_id = u128::from_str_radix(parts.next().filter(|id| id.len() == 32)?, 16).ok()?;
        let span_id = u64::from_str_radix(parts.next().filter(|id| id.len() == 16)?, 16).ok()?;
        (trace_id != 0 && span_id != 0).then_some(Self { trace_id, span_id })
    }

    pub(crate) fn write(self, row: &mut Row) {
        row.text(Column::TraceId, &format!("{:032x}", self.trace_id));
        row.text(Column::SpanId, &format!("{:016x}", self.span_id));
    }
}

thread_local! {
    static ENTERED: RefCell<Vec<SpanContext>> = const { RefCell::new(Vec::new()) };
    static MUTED: Cell<bool> = const { Cell::new(false) };
}

/// Returns the W3C `traceparent` header of the current span, for a request to another service.
#[must_use]
pub fn traceparent() -> Option<String> {
    current().map(|span| format!("00-{:032x}-{:016x}-01", span.trace_id, span.span_id))
}

pub(crate) fn current() -> Option<SpanContext> {
    with_entered(|spans| spans.last().copied())?
}

pub(crate) fn enter(span: SpanContext) {
    with_entered(|spans| spans.push(span));
}

pub(crate) fn exit(span: SpanContext) {
    with_entered(|spans| {
        spans
            .iter()
            .rposition(|entered| *entered == span)
            .map(|index| spans.remove(index))
    });
}

/// Does nothing while the thread is ending.
fn with_entered<T>(access: impl FnOnce(&mut Vec<SpanContext>) -> T) -> Option<T> {
    ENTERED
        .try_with(|spans| access(&mut spans.borrow_mut()))
        .ok()
}

/// Keeps the logs of the sender's own connection from causing further requests.
pub(crate) fn mute_thread() {
    MUTED.set(true);
}

pub(crate) fn is_muted() -> bool {
    MUTED.get()
}
