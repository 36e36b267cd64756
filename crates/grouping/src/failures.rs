//! Finds the reports of one failure: the span of a call, a log line, the span of the request.

use std::collections::VecDeque;
use std::num::NonZeroU64;

/// The longest time between the reports of a failure, unless it is within a span.
pub const REPORT_GAP_US: i64 = 30_000_000;
/// The latest failures of a scope that can get further reports.
const OPEN_MAX: usize = 256;
/// The reporters of one failure.
const REPORTS_MAX: usize = 64;

/// An event with an exception. It has the hashes of its texts, and `None` for an empty one.
#[derive(Clone, Copy, Debug, Default)]
pub struct Report {
    /// The kind of a span. `None` for other events.
    pub kind: Option<NonZeroU64>,
    /// Whether that is `client`.
    pub is_call: bool,
    /// Its span id.
    pub span: Option<NonZeroU64>,
    /// A logger, a page or the id of a span's parent. Each reports a failure only once.
    pub reporter: Option<NonZeroU64>,
    /// Its fingerprint.
    pub group: Option<NonZeroU64>,
    /// The message of the exception.
    pub message: Option<NonZeroU64>,
    /// The frame that raised it.
    pub culprit: Option<NonZeroU64>,
    /// The time of the event.
    pub start_us: i64,
    /// The end of a span.
    pub end_us: i64,
}

impl Report {
    /// With another culprit, it must also be that of their span or its parent, which may have wrapped the error.
    fn has_message_of(&self, all: &[Self]) -> bool {
        let is_elsewhere =
            |old: &Self| old.culprit.and(self.culprit).is_some() && old.culprit != self.culprit;
        let is_related = |old: &Self| {
            old.kind.or(self.kind).and(self.span).is_some()
                && [old.span, old.reporter].contains(&self.span)
        };
        all.iter()
            .any(|old| old.message.is_some() && old.message == self.message)
            && (!all.iter().any(is_elsewhere) || all.iter().any(is_related))
    }
}

/// Numbers the failures of one trace and service from 0. Its reports are ordered by their end.
#[derive(Debug, Default)]
pub struct Failures {
    /// The latest first.
    open: VecDeque<Vec<Report>>,
    count: usize,
}

impl Failures {
    /// The number of the failure that the next report belongs to.
    pub fn number(&mut self, new: Report) -> usize {
        let is_retry = |old: &Report| {
            new.is_call
                && (old.kind, old.reporter, old.group) == (new.kind, new.reporter, new.group)
        };
        let is_near = |old: &Report| {
            let must_overlap = old.kind.and(new.kind).is_some() && !is_retry(old);
            let gap_us = if must_overlap { 0 } else { REPORT_GAP_US };
            old.end_us.saturating_add(gap_us) >= new.start_us
        };
        let is_repeated =
            |old: &Report| (old.kind, old.reporter) == (new.kind, new.reporter) && !is_retry(old);
        let find = |is_alike: &dyn Fn(&[Report]) -> bool| {
            self.open.iter().position(|all| {
                all.len() < REPORTS_MAX
                    && !all.iter().any(is_repeated)
                    && all.iter().any(is_near)
                    && is_alike(all)
            })
        };
        let found = find(&|all| all.iter().any(|old| old.group == new.group))
            .or_else(|| find(&|all| new.has_message_of(all)));
        let Some(at) = found else {
            self.open.truncate(OPEN_MAX - 1);
            self.open.push_front(vec![new]);
            self.count += 1;
            return self.count - 1;
        };
        if !self.open[at].iter().any(is_retry) {
            self.open[at].push(new);
        }
        self.count - 1 - at
    }
}
