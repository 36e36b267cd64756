//! Finds the events that an alert shows: its sample lines, and the late ones that its link must include.

use std::sync::LazyLock;

use serde::Deserialize;
use watershed_access::Refusal;
use watershed_alerts::{Matches, Rule, Source};
use watershed_panels::{Labels, QueryKind};
use watershed_reports::Reader;
use watershed_sources::redact::{Redaction, Rules};

use super::Evaluator;
use super::evaluate::window;
use crate::panels::series::condition;

/// The alerts of a rule that have sample lines.
const SAMPLED_MAX: usize = 10;
/// An event in one line. It is cut again after its redaction, so that no secret is cut in two.
const LINE: &str = "left(coalesce(log_message, concat_ws(', ', coalesce(http_method || ' ' || http_path, event_name),
    'status ' || http_status, CAST(round(duration_ms) AS TEXT) || ' ms',
    nullif(concat_ws(': ', error_type, error_message), ''))), 4000)";

/// Notifications leave the store, so this applies whatever the tenant's settings are.
static REDACTION: LazyLock<Redaction> = LazyLock::new(|| {
    Redaction::strict(&Rules::default()).expect("invariant: the built-in rules are valid")
});

#[derive(Deserialize)]
struct Example {
    at_us: i64,
    line: String,
}

fn has_examples(rule: &Rule) -> bool {
    let kind = rule.query.kind();
    matches!(kind, Ok(QueryKind::Search | QueryKind::Measure(_))) && !rule.text.absent
}

/// Whether an alert begins whose link needs [`Evaluator::first_late_ms`].
pub(crate) fn may_be_late(rule: &Rule, matches: &mut Matches) -> bool {
    rule.source == Source::Totals && !matches.new_mut().is_empty() && has_examples(rule)
}

pub(crate) fn set_first_late(matches: &mut Matches, first_ms: Option<i64>) {
    (matches.new_mut().iter_mut()).for_each(|sample| sample.first_ms = first_ms);
}

impl Evaluator {
    /// Adds sample lines to the alerts of the window that ends at this time.
    pub(crate) async fn add_lines(
        &self,
        rule: &Rule,
        matches: &mut Matches,
        to_ms: i64,
    ) -> Result<(), Refusal> {
        let count = rule.text.samples;
        if count == 0 || !has_examples(rule) {
            return Ok(());
        }
        let frame = window(rule, to_ms, rule.window_ms);
        let service = self.service.with_engine(self.service.engine.framed(frame));
        for sample in matches.all_mut().iter_mut().take(SAMPLED_MAX) {
            let sql = format!(
                "SELECT CAST(timestamp AS BIGINT) AS at_us, {LINE} AS line FROM events
                 WHERE ({}) ORDER BY 1 DESC LIMIT {count}",
                condition(&self.caller, &sample.events, &Labels::new())?
            );
            let run = |reader: Reader| async move { reader.select(sql).await };
            for Example { at_us, line } in service.report(&self.caller, run).await? {
                sample.add_line(at_us / 1000, &REDACTION.text(&line));
            }
        }
        Ok(())
    }
}
