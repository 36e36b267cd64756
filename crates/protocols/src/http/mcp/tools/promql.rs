//! The tool `promql`.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use watershed_documents::duration::prometheus_ms;
use watershed_promql::{Steps, Value};
use watershed_series::json::QueryResult;
use watershed_service::{Population, PromQuery, Refusal};

use super::{Outcome, Tool, without};
use crate::http::mcp::arguments::{Page, Range, Times};
use crate::http::mcp::call::Call;
use crate::http::mcp::line::{Line, TEXT_BYTES_DEFAULT};
use crate::http::mcp::report::Report;
use crate::http::mcp::rows::explain_empty;

const STEPS_DEFAULT: i64 = 20;
const STEPS_MAX: i64 = 200;

/// Evaluates PromQL: at one instant (now, or `to`), or over a range if `since` or `from` is given.
/// Times in the result are seconds since 1970. `describe` with the topic metrics lists the names.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Promql {
    /// For example: sum by (service) (rate(traces_spanmetrics_calls_total[5m]))
    expression: String,
    #[serde(flatten)]
    range: Range,
    /// The distance of the points of a range, such as 1m. The default is a twentieth of the range.
    #[serde(default)]
    step: String,
    #[serde(flatten)]
    page: Page<20>,
}

impl Promql {
    fn steps(&self, times: &Times) -> Result<Steps, Refusal> {
        let invalid = |reason: &str| Refusal::Invalid(format!("step: {:?} {reason}", self.step));
        let length_ms = times.to_ms - times.from_ms;
        let step_ms = match (self.range.has_start(), self.step.as_str()) {
            (false, "") => return Ok(Steps::instant(times.to_ms)),
            (false, _) => return Err(invalid("needs a range; add since")),
            (true, "") => (length_ms / STEPS_DEFAULT).max(1),
            (true, step) => (prometheus_ms(step).filter(|ms| *ms > 0))
                .ok_or_else(|| invalid("is not a duration such as 30s"))?,
        };
        let steps = length_ms / step_ms;
        if steps > STEPS_MAX {
            return Err(invalid(&format!(
                "gives {steps} steps, limit {STEPS_MAX}; use a longer one"
            )));
        }
        // The newest point matters most, so the last step is the end of the range.
        Ok(Steps {
            start_ms: times.to_ms - steps * step_ms,
            end_ms: times.to_ms,
            step_ms,
        })
    }
}

impl Tool for Promql {
    async fn run(self, call: &Call) -> Outcome {
        let (times, page) = (self.range.or_hours(1)?, self.page.get()?);
        let steps = self.steps(&times)?;
        let parameters = times.and(&[("tab", "query"), ("query", &self.expression)]);
        let mut report = Report::new(call.link("metrics", &parameters));
        let query = PromQuery {
            text: self.expression,
            steps,
            lookback_ms: None,
            deadline: None,
        };
        let answer = call.service.promql(&call.caller, query).await?;
        if matches!(&answer.get().value, Value::Vector(all) | Value::Matrix(all) if all.is_empty())
        {
            report.note(
                "No series matches. The tool describe lists the names with the topic metrics.",
            );
            explain_empty(&mut report, call, Population::METRICS).await;
        }
        let work = move || {
            let answer = answer.get();
            let remarks = json!({ "warnings": answer.warnings, "infos": answer.infos });
            if answer.warnings.len() + answer.infos.len() > 0 {
                report.summary(Line::of(&without(remarks, &[])));
            }
            match &answer.value {
                Value::Vector(all) => {
                    report.list(all, page, |one| line(&Value::Vector(vec![one.clone()])));
                }
                Value::Matrix(all) => {
                    report.list(all, page, |one| line(&Value::Matrix(vec![one.clone()])));
                }
                single => report.summary(Line::of(&json!(QueryResult(single, steps.start_ms)))),
            }
            report
        };
        Ok(watershed_memory::request::compute(work))
    }
}

/// The only series of a result.
fn line(one: &Value) -> Line {
    let json = serde_json::to_string(&QueryResult(one, 0)).unwrap_or_default();
    let series = json
        .split_once('[')
        .and_then(|(_, rest)| rest.strip_suffix("]}"));
    Line::of_json(series.unwrap_or(&json), TEXT_BYTES_DEFAULT)
}
