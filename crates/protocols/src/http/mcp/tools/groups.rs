//! The tools `errors` and `patterns`: exceptions and log messages in groups.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use watershed_service::Population;

use super::{JOIN_REMEDY, Outcome, Tool, without};
use crate::http::mcp::arguments::{Page, Range, Times};
use crate::http::mcp::call::Call;
use crate::http::mcp::line::Line;
use crate::http::mcp::report::Report;
use crate::http::mcp::rows::{explain_empty, explain_search, internal};

const OCCURRENCES: usize = 3;
const STACK_BYTES: usize = 6_000;

/// Lists exceptions of spans, logs and browsers, grouped by type and stack trace, the most frequent first.
/// With a fingerprint, shows that group with its newest stack trace, the code around it, traces and sessions. The default range is the last hour.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Errors {
    /// A search that the events must match, such as: service:cart
    #[serde(default)]
    query: String,
    /// The fingerprint of one group in the list.
    #[serde(default)]
    fingerprint: String,
    #[serde(flatten)]
    range: Range,
    #[serde(flatten)]
    page: Page<20>,
}

impl Tool for Errors {
    async fn run(self, call: &Call) -> Outcome {
        let (times, page) = (self.range.or_hours(1)?, self.page.get()?);
        let selection = times.selection(&self.query)?;
        let parameters = times.and(&[("id", &self.fingerprint), ("q", &self.query)]);
        let mut report = Report::new(call.link("errors", &parameters));
        if self.fingerprint.is_empty() {
            let groups = (call.service.errors(&call.caller, &selection, None, false)).await?;
            let mut groups = serde_json::to_value(groups).map_err(internal)?;
            for group in groups["groups"].as_array_mut().into_iter().flatten() {
                group["search"].take();
            }
            if !list(&mut report, groups, "groups", page, &times) {
                explain_empty(&mut report, call, Population::TELEMETRY).await;
            }
            return Ok(report);
        }
        let group = (call
            .service
            .error(&call.caller, &selection, &self.fingerprint, true))
        .await?;
        let mut group = serde_json::to_value(group).map_err(internal)?;
        let occurrences = elements(group["occurrences"].take());
        let search = group["search"].as_str().unwrap_or_default().to_owned();
        if group["has_unknown_persons"] == true {
            report.note(format!(
                "Some of those affected are unknown, and not counted in persons. {JOIN_REMEDY}"
            ));
        }
        report.summary(Line::of(&without(group, &["trend", "bucket_ms", "search"])));
        // The stack traces of a group are alike.
        for (index, mut event) in occurrences.into_iter().take(OCCURRENCES).enumerate() {
            let [excerpts, missing, unused] =
                ["excerpts", "missing_maps", "unused_maps"].map(|name| event[name].take());
            let event = without(
                event,
                &[
                    "excerpts",
                    "missing_maps",
                    "unused_maps",
                    "raw_stack",
                    "breadcrumbs",
                ],
            );
            if index > 0 {
                report.summary(Line::of(&without(event, &["error_stack"])));
                continue;
            }
            report.summary(Line::of_json(&event.to_string(), STACK_BYTES));
            for excerpt in elements(excerpts) {
                report.summary(Line::of(&excerpt));
            }
            for map in elements(unused) {
                report.summary(Line::of(&map));
            }
            if !missing.is_null() {
                report.summary(Line::of(&serde_json::json!({ "missing_maps": missing })));
                report.note("The scripts in missing_maps have no source map. A person uploads them with: watershed sourcemaps upload FOLDER --service SERVICE --release RELEASE");
            }
        }
        report.note(format!(
            "After the group come its newest occurrences. For all, call search with {search}"
        ));
        Ok(report)
    }
}

/// Groups log messages by their template, the most frequent first. previous_count is for the preceding range of the
/// same length, and `search` is a query for the tool search. The default range is the last hour.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Patterns {
    /// A search that the logs must match, such as: level:>=warn
    #[serde(default)]
    query: String,
    /// Estimates the trends of a long range, which is much faster. Counts are exact.
    #[serde(default)]
    sample: bool,
    #[serde(flatten)]
    range: Range,
    #[serde(flatten)]
    page: Page<20>,
}

impl Tool for Patterns {
    async fn run(self, call: &Call) -> Outcome {
        let (times, page) = (self.range.or_hours(1)?, self.page.get()?);
        let selection = times.selection(&self.query)?;
        let patterns = call
            .service
            .log_patterns(&call.caller, &selection, self.sample)
            .await?;
        let patterns = serde_json::to_value(patterns).map_err(internal)?;
        let parameters = times.and(&[("tab", "patterns"), ("q", &self.query)]);
        let mut report = Report::new(call.link("logs", &parameters));
        if !list(&mut report, patterns, "patterns", page, &times) {
            explain_search(&mut report, call, &times, "is_log:true", &self.query).await;
            explain_empty(&mut report, call, Population::LOG_LINES).await;
        }
        Ok(report)
    }
}

fn elements(list: Value) -> Vec<Value> {
    match list {
        Value::Array(elements) => elements,
        _ => Vec::new(),
    }
}

/// Returns whether there are any.
fn list(
    report: &mut Report,
    mut response: Value,
    name: &str,
    page: (usize, usize),
    times: &Times,
) -> bool {
    let groups = elements(response[name].take());
    if groups.is_empty() {
        report.note(times.nothing());
        return false;
    }
    report.list(groups, page, |group| {
        Line::of(&without(group, &["trend", "variants"]))
    });
    if response["is_truncated"] == true {
        report.note("Cut: rare groups are on no page. To see them, narrow the query.");
    }
    true
}
