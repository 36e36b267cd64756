//! Finds the reports of one failure: the span of a call, a log line, the span of the request.

use std::collections::VecDeque;

use crate::frames::hash;

/// The longest time between the reports of a failure, unless it is within a span.
pub const REPORT_GAP_US: i64 = 30_000_000;
/// The latest failures of a scope that can get further reports.
const OPEN_MAX: usize = 256;
/// The reporters of one failure.
const REPORTS_MAX: usize = 64;

/// An event with an exception. An absent field is empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct Report<'a> {
    /// Its trace and service.
    pub scope: &'a str,
    /// The kind of a span. Empty for other events.
    pub kind: &'a str,
    /// Its span id.
    pub span: &'a str,
    /// A logger, a page or the id of a span's parent. Each reports a failure only once.
    pub reporter: &'a str,
    /// Its fingerprint.
    pub group: &'a str,
    /// The message of the exception.
    pub message: &'a str,
    /// The frame that raised it.
    pub culprit: &'a str,
    /// The time of the event.
    pub start_us: i64,
    /// The end of a span.
    pub end_us: i64,
}

/// The hashes of a report's texts.
#[derive(Debug)]
struct Seen {
    kind: Option<u64>,
    span: Option<u64>,
    reporter: Option<u64>,
    group: Option<u64>,
    message: Option<u64>,
    culprit: Option<u64>,
    end_us: i64,
}

impl Seen {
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

/// Numbers the failures of reports that are ordered by their scope, and then by their end.
#[derive(Debug, Default)]
pub struct Failures {
    scope: String,
    /// The latest first.
    open: VecDeque<Vec<Seen>>,
    count: u64,
}

impl Failures {
    /// The number of the failure that the next report belongs to.
    pub fn number(&mut self, report: &Report<'_>) -> u64 {
        if self.scope != report.scope {
            report.scope.clone_into(&mut self.scope);
            self.open.clear();
        }
        let of = |text: &str| (!text.is_empty()).then(|| hash(text));
        let new = Seen {
            kind: of(report.kind),
            span: of(report.span),
            reporter: of(report.reporter),
            group: of(report.group),
            message: of(report.message),
            culprit: of(report.culprit),
            end_us: report.end_us,
        };
        let is_retry = |old: &Seen| {
            report.kind == "client"
                && (old.kind, old.reporter, old.group) == (new.kind, new.reporter, new.group)
        };
        let is_near = |old: &Seen| {
            let must_overlap = old.kind.and(new.kind).is_some() && !is_retry(old);
            let gap_us = if must_overlap { 0 } else { REPORT_GAP_US };
            old.end_us.saturating_add(gap_us) >= report.start_us
        };
        let is_repeated =
            |old: &Seen| (old.kind, old.reporter) == (new.kind, new.reporter) && !is_retry(old);
        let find = |is_alike: &dyn Fn(&[Seen]) -> bool| {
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
            return self.count;
        };
        if !self.open[at].iter().any(is_retry) {
            self.open[at].push(new);
        }
        self.count - at as u64
    }
}
