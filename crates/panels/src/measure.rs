//! The figures that a panel or a rule can name, and thresholds with units.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_documents::{Invalid, invalid};

const SPANS: &str = "event_type:trace";

/// A figure of the product, with the definition that its view has (`docs/reference/dashboards.md`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    Requests,
    RequestRate,
    FailedRequests,
    ErrorRate,
    LatencyP50,
    LatencyP95,
    LatencyP99,
    Exceptions,
    Lcp,
    Inp,
    Cls,
    Fcp,
    Ttfb,
    DurationP50,
    DurationP95,
    DurationP99,
}

impl Measure {
    /// Its name in a sentence, its unit, and the search for its events.
    #[rustfmt::skip]
    fn parts(self) -> [&'static str; 3] {
        let (requests, failed) = ("is_request:true", "is_request:true AND is_error:true");
        match self {
            Self::Requests => ["number of requests", "", requests],
            Self::RequestRate => ["request rate", "/min", requests],
            Self::FailedRequests => ["number of failed requests", "", failed],
            Self::ErrorRate => ["error rate", "ratio", failed],
            Self::LatencyP50 => ["median latency", "ms", requests],
            Self::LatencyP95 => ["p95 latency", "ms", requests],
            Self::LatencyP99 => ["p99 latency", "ms", requests],
            Self::Exceptions => ["number of exceptions", "", "error_fingerprint:*"],
            Self::Lcp => ["p75 of LCP", "ms", "vital_name:LCP"],
            Self::Inp => ["p75 of INP", "ms", "vital_name:INP"],
            Self::Cls => ["p75 of CLS", "", "vital_name:CLS"],
            Self::Fcp => ["p75 of FCP", "ms", "vital_name:FCP"],
            Self::Ttfb => ["p75 of TTFB", "ms", "vital_name:TTFB"],
            Self::DurationP50 => ["median duration", "ms", SPANS],
            Self::DurationP95 => ["p95 duration", "ms", SPANS],
            Self::DurationP99 => ["p99 duration", "ms", SPANS],
        }
    }

    /// Its name in a sentence.
    #[must_use]
    pub fn title(self) -> &'static str {
        self.parts()[0]
    }

    /// As that of a panel.
    #[must_use]
    pub fn unit(self) -> &'static str {
        self.parts()[1]
    }

    pub(crate) fn events(self) -> &'static str {
        self.parts()[2]
    }

    /// The name of its web vital.
    #[must_use]
    pub fn vital(self) -> Option<&'static str> {
        self.events().strip_prefix("vital_name:")
    }

    /// Whether it is a percentile of the durations of requests, or of any spans.
    #[must_use]
    pub fn is_latency(self) -> bool {
        matches!(self, Self::LatencyP50 | Self::LatencyP95 | Self::LatencyP99)
            || self.is_of_all_spans()
    }

    /// Whether it also takes the spans that are no requests.
    #[must_use]
    pub fn is_of_all_spans(self) -> bool {
        self.events() == SPANS
    }

    /// Whether it is 0 without events. The others have no value then.
    #[must_use]
    pub fn is_count(self) -> bool {
        matches!(
            self,
            Self::Requests | Self::RequestRate | Self::FailedRequests | Self::Exceptions
        )
    }
}

/// A number, or a text with its unit, such as `5%`, `300ms` or `1.5s`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "a number, or one with a unit such as 5% or 300ms"
)]
pub enum Threshold {
    Number(f64),
    Text(String),
}

/// The units that can be converted: what each measures, and its size.
const UNITS: [(&str, &str, f64); 6] = [
    ("ratio", "%", 100.0),
    ("%", "%", 1.0),
    ("ms", "ms or s", 1.0),
    ("s", "ms or s", 1_000.0),
    ("min", "ms or s", 60_000.0),
    ("/min", "/min", 1.0),
];

impl Threshold {
    /// The number in this unit. For a measure, a share or a time must have its unit, because 5 could mean 500 %.
    ///
    /// # Errors
    /// When it is no finite number, or its unit does not fit.
    pub fn value(&self, field: &str, unit: &str, is_of_measure: bool) -> Result<f64, Invalid> {
        let (number, written) = match self {
            Self::Number(number) => (*number, ""),
            Self::Text(text) => {
                let digits = text
                    .trim()
                    .trim_end_matches(|last: char| last.is_alphabetic() || "%/".contains(last));
                (
                    digits.trim().parse().unwrap_or(f64::NAN),
                    &text.trim()[digits.len()..],
                )
            }
        };
        let find = |unit: &str| UNITS.into_iter().find(|known| known.0 == unit);
        // The result of SQL or PromQL has no unit, and a share is from 0 to 1.
        let own = find(if unit.is_empty() && !is_of_measure {
            "ratio"
        } else {
            unit
        });
        match (find(written), own) {
            _ if !number.is_finite() => invalid(format!(
                "{field}: must be a finite number, with a unit such as 5% or without"
            )),
            (_, Some((_, kind, _)))
                if written.is_empty() && is_of_measure && number != 0.0 && unit != "/min" =>
            {
                invalid(format!("{field}: {number} needs its unit, which is {kind}"))
            }
            _ if written.is_empty() => Ok(number),
            (Some((_, kind, size)), Some((_, wanted, own_size))) if kind == wanted => {
                Ok(number * size / own_size)
            }
            _ => invalid(format!(
                "{field}: the unit {written:.20} does not fit the values of the query"
            )),
        }
    }
}
