//! Outliers: the fields that set some events apart from the others, also those of the spans below them.

mod clusters;
mod descendants;
mod rank;

use arrow::array::RecordBatch;
use schemars::JsonSchema;
use serde::Serialize;
use watershed_panels::Labels;
use watershed_query::{QueryError, search_condition, search_terms};
use watershed_schema::{Column, Kind};
use watershed_supervision::boxed;

use crate::analytics::statistics::SIGNIFICANCE;
use crate::sample::Sample;
use crate::selection::Selection;
use crate::{Reader, whole};
use clusters::Clusters;
use descendants::Tops;
pub use rank::{Difference, Share};

/// An event may cost a page of every column.
const SAMPLE_EVENTS: u64 = 500;
/// Below this score, a field is alike.
const SCORE_MIN: f64 = 0.01;

/// The differences between the selected events and the others.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Outliers {
    /// The events of the search.
    pub total: u64,
    /// Those that are selected. With none or all of them, nothing is compared.
    pub selected: u64,
    /// Whether `total` is from a sample.
    pub is_estimate: bool,
    /// The events that were compared: up to about 500 of each side.
    pub sampled: usize,
    /// Whether a limit left out fields or values.
    pub is_partial: bool,
    /// The significant ones first, and among those the largest difference.
    pub different: Vec<Difference>,
    /// The events' own fields that do not differ.
    pub alike: Vec<String>,
}

impl Reader {
    /// Compares the events of a selection that match the search `chosen` with its other events.
    #[boxed]
    pub async fn outliers(
        &self,
        selection: &Selection,
        chosen: &str,
        may_estimate: bool,
    ) -> Result<Outliers, QueryError> {
        let all = selection.condition(selection.from_us);
        let is_chosen = search_condition(chosen, &Labels::new())?;
        let sides = ["", " IS NOT TRUE"].map(|test| format!("{all} AND ({is_chosen}){test}"));
        // Runs would miss a cause that lasts a minute.
        let (inside, are_random) = self.draw_whole(&sides[0], SAMPLE_EVENTS).await?;
        let outside = self.draw_others(&sides[1], SAMPLE_EVENTS, may_estimate, are_random);
        let (outside, is_estimate, runs) = outside.await?;
        let mut outliers = Outliers {
            total: inside.events + outside.events,
            selected: inside.events,
            is_estimate,
            ..Outliers::default()
        };
        if inside.events == 0 || outside.events == 0 {
            return Ok(outliers);
        }
        let (mut own, mut tops) = ([Sample::new(self), Sample::new(self)], Tops::default());
        let mut worths = [1.0; 2];
        for (side, drawn, runs) in [(0, &inside, None), (1, &outside, runs)] {
            let rest = format!(
                "{} AND {} LIMIT {}",
                sides[side],
                drawn.thinning(),
                2 * SAMPLE_EVENTS
            );
            let mut clusters = Clusters::default();
            let mut also = |batch: &RecordBatch| tops.add(batch, side).and(clusters.add(batch));
            own[side].read(&drawn.reader, &rest, &mut also).await?;
            worths[side] = clusters.worth(runs);
        }
        // The fields that select the events differ by construction.
        let given = search_terms(chosen, &Labels::new())?;
        let is_compared = |field: &str| {
            Column::from_name(field)
                .is_none_or(|column| column.kind() != Kind::Time && column != Column::Id)
                && !given
                    .iter()
                    .any(|term| term.fields.iter().any(|name| name == field))
        };
        let (mut ranked, mut is_partial) = (
            rank::all(&own, None, worths, is_compared),
            own.iter().any(|it| it.is_partial),
        );
        if own[0].fields.contains_key(Column::SpanId.name()) {
            let times = whole::around(selection.from_us, selection.to_us);
            let (below, present) = Box::pin(self.descendants(&tops, &times)).await?;
            ranked.extend(rank::all(&below, Some(&present), worths, |_| true));
            is_partial |= below.iter().any(|it| it.is_partial);
        }
        let tests: usize = ranked.iter().map(|one| one.tests).sum();
        let ln_p_max = (SIGNIFICANCE / tests.max(1) as f64).ln();
        for one in &mut ranked {
            one.is_significant = one.ln_p < ln_p_max;
        }
        ranked.sort_by(|one, other| {
            (other.is_significant.cmp(&one.is_significant)).then(other.score.total_cmp(&one.score))
        });
        let differs = |one: &Difference| one.is_significant || one.score >= SCORE_MIN;
        let mut alike = ranked.split_off(ranked.partition_point(differs));
        alike.retain(|one| !one.is_of_descendants);
        (outliers.sampled, outliers.is_partial) = (own[0].events + own[1].events, is_partial);
        (outliers.different, outliers.alike) =
            (ranked, alike.into_iter().map(|one| one.field).collect());
        Ok(outliers)
    }
}
