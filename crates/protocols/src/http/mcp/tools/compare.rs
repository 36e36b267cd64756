//! The tool `compare`: the report of outliers.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use watershed_service::{Outliers, Refusal};

use super::{Outcome, PARTIAL, Tool, rounded};
use crate::http::mcp::arguments::{Page, Range};
use crate::http::mcp::call::Call;
use crate::http::mcp::line::Line;
use crate::http::mcp::report::Report;

/// Finds what sets some events apart, such as slow or failed requests. Ranks every column and attribute by the value
/// that is most in excess among the selected events, with its share of them and of the others. A value of null means
/// that the field is not set, and of_descendants that spans below the event have it. The default range is the last hour.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Compare {
    /// A search for all events to look at, such as: event_name:"POST /charge"
    #[serde(default)]
    query: String,
    /// A search for the unusual ones among them, such as duration_ms:>1s or is_error:true
    selection: String,
    /// Takes the other events from a sample of the range, which is much faster.
    #[serde(default)]
    sample: bool,
    #[serde(flatten)]
    range: Range,
    #[serde(flatten)]
    page: Page<10>,
}

impl Tool for Compare {
    async fn run(self, call: &Call) -> Outcome {
        let (times, page) = (self.range.or_hours(1)?, self.page.get()?);
        let events = times.selection(&self.query)?;
        let outliers = call
            .service
            .outliers(&call.caller, &events, &self.selection, self.sample)
            .await?;
        let Outliers {
            total,
            selected,
            sampled,
            ..
        } = outliers;
        if selected == 0 || selected == total {
            return Err(Refusal::Invalid(format!(
                "selection: matches {selected} of the {total} events of query from {} to {}; it must match some of them, but not all",
                times.from, times.to
            )));
        }
        let query = match self.query.trim() {
            "" => self.selection,
            query => format!("({query}) AND ({})", self.selection),
        };
        let mut report = Report::new(call.link("explore", &times.and(&[("q", &query)])));
        let others = total - selected;
        report.note(format!(
            "{selected} events are selected and {others} are not; {sampled} were compared."
        ));
        if outliers.is_estimate {
            report.note("The second number is an estimate.");
        }
        if outliers.is_partial {
            report.note(PARTIAL);
        }
        if !outliers.different.iter().any(|one| one.is_significant) {
            report.note("No field differs more than chance explains.");
        }
        report.list(outliers.different, page, |one| {
            let top = &one.values[0];
            let [selected, others] = [top.selected, top.others].map(rounded);
            let mut line = json!({ "field": one.field, "value": top.value, "selected": selected, "others": others });
            line["significant"] = one.is_significant.into();
            if one.is_of_descendants {
                line["of_descendants"] = true.into();
            }
            Line::of(&line)
        });
        Ok(report)
    }
}
