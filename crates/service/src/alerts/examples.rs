//! Finds the events that an alert shows: its sample lines, and the late ones that its link must include.

use std::sync::LazyLock;

use serde::Deserialize;
use watershed_access::Refusal;
use watershed_alerts::{Matches, Rule, Source};
use watershed_panels::{Labels, QueryKind};
use watershed_reports::{Reader, time};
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
    #[serde(default)]
    line: String,
}

impl Evaluator {
    /// Adds them to the alerts of the window that ends at this time.
    pub(crate) async fn add_examples(
        &self,
        rule: &Rule,
        matches: &mut Matches,
        to_ms: i64,
    ) -> Result<(), Refusal> {
        let kind = rule.query.kind();
        let (Ok(kind @ (QueryKind::Search | QueryKind::Measure(_))), false) =
            (kind, rule.text.absent)
        else {
            return Ok(());
        };
        let (frame, none) = (window(rule, to_ms, rule.window_ms), Labels::new());
        let start = time(frame.from_us);
        let service = self.service.with_engine(self.service.engine.framed(frame));
        let select = async |columns: &str, search: &str, rest: String| {
            let search = condition(&self.caller, search, &none)?;
            let sql = format!("SELECT {columns} FROM events WHERE ({search}) {rest}");
            let run = |reader: Reader| async move { reader.select::<Example>(sql).await };
            service.report(&self.caller, run).await
        };
        if rule.source == Source::Totals && !matches.new_mut().is_empty() {
            let search = rule.query.events(&kind, None, &none);
            let late = format!("AND timestamp <= '{start}' HAVING count(*) > 0");
            let first_ms = (select("CAST(min(timestamp) AS BIGINT) AS at_us", &search, late)
                .await?
                .first())
            .map(|one| one.at_us / 1000);
            (matches.new_mut().iter_mut()).for_each(|sample| sample.first_ms = first_ms);
        }
        let count = rule.text.samples;
        let columns = format!("CAST(timestamp AS BIGINT) AS at_us, {LINE} AS line");
        for sample in (matches.all_mut().iter_mut().take(SAMPLED_MAX)).filter(|_| count > 0) {
            let newest = format!("ORDER BY 1 DESC LIMIT {count}");
            for Example { at_us, line } in select(&columns, &sample.events, newest).await? {
                sample.add_line(at_us / 1000, &REDACTION.text(&line));
            }
        }
        Ok(())
    }
}
