//! The tool `services`: the report of that name.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use watershed_service::{Population, SpanScope};

use super::{Outcome, Tool, rounded, without};
use crate::http::mcp::arguments::{Page, Range};
use crate::http::mcp::call::Call;
use crate::http::mcp::line::Line;
use crate::http::mcp::report::Report;
use crate::http::mcp::rows::{explain_empty, internal};

/// Requests, error rate (0 to 1) and latency of each service, the busiest first. Jobs and consumed messages are
/// requests too. The default range is the last hour.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Services {
    /// Lists the operations of this service instead.
    #[serde(default)]
    service: String,
    #[serde(flatten)]
    range: Range,
    #[serde(flatten)]
    page: Page<20>,
}

impl Tool for Services {
    async fn run(self, call: &Call) -> Outcome {
        let (times, page) = (self.range.or_hours(1)?, self.page.get()?);
        let mut report = Report::new(call.link("services", &times.and(&[("id", &self.service)])));
        let events = times.selection("")?;
        let mut scope = SpanScope::of(events.from_us, events.to_us);
        scope.service = self.service;
        let json = call.service.service_figures(&call.caller, scope).await?;
        let mut figures: Value = serde_json::from_slice(&json).map_err(internal)?;
        let groups = figures["groups"]
            .as_array_mut()
            .map(std::mem::take)
            .unwrap_or_default();
        if groups.is_empty() {
            report.note(times.nothing());
            explain_empty(&mut report, call, Population::REQUESTS).await;
        }
        report.list(groups, page, |mut group| {
            for value in group
                .as_object_mut()
                .into_iter()
                .flat_map(|members| members.values_mut())
            {
                if let Some(number) = value.as_f64().filter(|_| value.is_f64()) {
                    *value = rounded(number).into();
                }
            }
            Line::of(&without(group, &["trend", "spans"]))
        });
        if figures["groups_omitted"] != 0 {
            report.note(
                "Cut: the least busy ones are on no page. The tool sql finds them with is_request.",
            );
        }
        Ok(report)
    }
}
