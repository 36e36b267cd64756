//! The tool `compare`. It samples and scores as the console's view Outliers does.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use watershed_schema::{Column, Kind};
use watershed_service::Refusal;

use super::{Outcome, Tool, rounded};
use crate::http::mcp::arguments::{Page, Range, condition};
use crate::http::mcp::call::Call;
use crate::http::mcp::line::Line;
use crate::http::mcp::report::Report;
use crate::http::mcp::rows::select;
use crate::http::mcp::sample::{Counts, Sample};

const SAMPLE_EVENTS: u64 = 1_000;
const PRIME: u64 = 2_147_483_647;
/// A numeric field with more distinct values is compared by its halves.
const DISTINCT_NUMBERS_MAX: usize = 20;
const SCORE_MIN: f64 = 0.01;

/// Finds what sets some events apart, such as slow or failed requests. Ranks every column and attribute by the value
/// that is most in excess among the selected events, with its share of them and of the others. A value of null means
/// that the field is not set. The default range is the last hour.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Compare {
    /// A search for all events to look at, such as: event_name:"POST /charge"
    #[serde(default)]
    query: String,
    /// A search for the unusual ones among them, such as duration_ms:>1s or outcome:error
    selection: String,
    #[serde(flatten)]
    range: Range,
    #[serde(flatten)]
    page: Page<10>,
}

struct Difference {
    field: String,
    value: Option<String>,
    shares: [f64; 2],
    score: f64,
}

impl Tool for Compare {
    async fn run(self, call: &Call) -> Outcome {
        let (times, page) = (self.range.or_hours(1)?, self.page.get()?);
        let (all, chosen) = (times.condition(&self.query), condition(&self.selection));
        let sql = format!(
            "SELECT count(*) AS total, count(*) FILTER (WHERE {chosen}) AS selected FROM events WHERE {all}"
        );
        let counts = select(call, sql).await?.pop().unwrap_or_default();
        let [total, selected] =
            ["total", "selected"].map(|name| counts[name].as_u64().unwrap_or(0));
        if selected == 0 || selected == total {
            return Err(Refusal::Invalid(format!(
                "selection: matches {selected} of the {total} events of query from {} to {}; it must match some of them, but not all",
                times.from, times.to
            )));
        }
        let sample = async |side: &str, events: u64| {
            // A hash of the position, so that a repeated call has the same result.
            let threshold = (PRIME * SAMPLE_EVENTS).div_ceil(events);
            let rest = format!(
                "{all} AND ({chosen}) IS {side} AND _seq % {PRIME} * 1327217885 % {PRIME} < {threshold} LIMIT {}",
                2 * SAMPLE_EVENTS
            );
            Sample::new(call).with(call, &rest).await
        };
        let samples = [
            sample("TRUE", selected).await?,
            sample("NOT TRUE", total - selected).await?,
        ];
        let query = match self.query.trim() {
            "" => self.selection,
            query => format!("({query}) AND ({})", self.selection),
        };
        let mut report = Report::new(call.link("explore", &times.and(&[("q", &query)])));
        let (others, sampled) = (total - selected, samples[0].events + samples[1].events);
        report.note(format!(
            "{selected} events are selected and {others} are not; {sampled} were compared."
        ));
        if let Some(note) = samples.iter().find_map(Sample::note) {
            report.note(note);
        }
        let ranked = watershed_memory::request::compute(|| rank(&samples));
        if ranked.is_empty() {
            report.note("No field differs more than chance explains.");
        }
        report.list(ranked, page, |Difference { field, value, shares, .. }| {
            let [selected, others] = shares.map(rounded);
            Line::of(&json!({ "field": field, "value": value, "selected": selected, "others": others }))
        });
        Ok(report)
    }
}

fn rank(samples: &[Sample; 2]) -> Vec<Difference> {
    let is_time =
        |field: &str| Column::from_name(field).is_some_and(|column| column.kind() == Kind::Time);
    let fields = BTreeSet::from_iter(samples.iter().flat_map(|sample| sample.fields.keys()));
    let (none, events) = (
        Counts::new(),
        samples.each_ref().map(|sample| sample.events),
    );
    let differences = fields
        .into_iter()
        .filter(|field| !is_time(field))
        .filter_map(|field| {
            let counts = samples
                .each_ref()
                .map(|sample| sample.fields.get(field).unwrap_or(&none));
            difference(
                field,
                halves(counts)
                    .as_ref()
                    .map_or(counts, |halves| halves.each_ref()),
                events,
            )
        });
    let mut ranked = Vec::from_iter(differences);
    ranked.sort_by(|one, other| other.score.total_cmp(&one.score));
    ranked
}

/// The value with the largest excess. One standard error is taken off, so that ids score nothing.
fn difference(field: &str, counts: [&Counts; 2], events: [usize; 2]) -> Option<Difference> {
    let values = counts[0].keys().map(|value| {
        (
            Some(value),
            counts.map(|side| side.get(value).copied().unwrap_or(0)),
        )
    });
    let unset = [0, 1].map(|side| events[side].saturating_sub(counts[side].values().sum()));
    let events = events.map(|count| count.max(1) as f64);
    let scored = values.chain([(None, unset)]).map(|(value, counts)| {
        let shares = [0, 1].map(|side| counts[side] as f64 / events[side]);
        let error = (shares[0] / events[0] + shares[1] / events[1]).sqrt();
        (value, shares, shares[0] - shares[1] - error)
    });
    let (value, shares, score) = scored.max_by(|one, other| one.2.total_cmp(&other.2))?;
    (score >= SCORE_MIN).then(|| Difference {
        field: field.to_owned(),
        value: value.cloned(),
        shares,
        score,
    })
}

/// Divides many different numbers between the medians of the two sides.
fn halves(counts: [&Counts; 2]) -> Option<[Counts; 2]> {
    if counts[0].len() + counts[1].len() <= DISTINCT_NUMBERS_MAX {
        return None;
    }
    let sorted = |counts: &Counts| {
        let mut numbers = Vec::new();
        for (text, count) in counts {
            let number = text
                .parse()
                .ok()
                .filter(|number: &f64| number.is_finite())?;
            numbers.extend(std::iter::repeat_n(number, *count));
        }
        numbers.sort_by(f64::total_cmp);
        Some(numbers)
    };
    let sides = [sorted(counts[0])?, sorted(counts[1])?];
    let median = |numbers: &[f64]| numbers.get(numbers.len() / 2).copied();
    let edge = rounded(f64::midpoint(median(&sides[0])?, median(&sides[1])?));
    Some(sides.map(|numbers| {
        let below = numbers.partition_point(|number| *number <= edge);
        Counts::from([
            (format!("at most {edge}"), below),
            (format!("more than {edge}"), numbers.len() - below),
        ])
    }))
}
