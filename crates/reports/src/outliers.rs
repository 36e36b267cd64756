//! Outliers: the fields that set some events apart from the others, also those of the spans below them.

mod descendants;
mod rank;

use schemars::JsonSchema;
use serde::Serialize;
use watershed_panels::Labels;
use watershed_query::{QueryError, search_condition, search_terms};
use watershed_schema::{Column, Kind};
use watershed_supervision::boxed;

use crate::draw::Columns;
use crate::sample::Sample;
use crate::selection::Selection;
use crate::{Reader, whole};
use descendants::Tops;
pub use rank::{Difference, Share};

const SAMPLE_EVENTS: u64 = 1_000;
/// Below this score, a field is alike.
const SCORE_MIN: f64 = 0.01;

/// The differences between the selected events and the others.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Outliers {
    /// The events of the search.
    pub total: u64,
    /// Those that are selected. With none or all of them, nothing is compared.
    pub selected: u64,
    /// Whether one of these numbers is from a sample.
    pub is_estimate: bool,
    /// The events that were compared: about 1 000 of each side.
    pub sampled: usize,
    /// Whether a limit left out fields or values.
    pub is_partial: bool,
    /// The largest difference first.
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
        let inside = self
            .draw(&sides[0], SAMPLE_EVENTS, Columns::All, may_estimate)
            .await?;
        let outside = self
            .draw(&sides[1], SAMPLE_EVENTS, Columns::All, may_estimate)
            .await?;
        let mut outliers = Outliers {
            total: inside.events + outside.events,
            selected: inside.events,
            is_estimate: inside.is_estimate || outside.is_estimate,
            ..Outliers::default()
        };
        if inside.events == 0 || outside.events == 0 {
            return Ok(outliers);
        }
        let (mut own, mut tops) = ([Sample::new(self), Sample::new(self)], Tops::default());
        for (side, drawn) in [(0, &inside), (1, &outside)] {
            let rest = format!(
                "{} AND {} LIMIT {}",
                sides[side],
                drawn.thinning(),
                2 * SAMPLE_EVENTS
            );
            own[side]
                .read(&drawn.reader, &rest, &mut |batch| tops.add(batch, side))
                .await?;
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
            rank::all(&own, None, is_compared),
            own.iter().any(|it| it.is_partial),
        );
        if own[0].fields.contains_key(Column::SpanId.name()) {
            let times = whole::around(selection.from_us, selection.to_us);
            let only_near = inside.share.min(outside.share) < 1.0;
            let (below, present) = Box::pin(self.descendants(&tops, &times, only_near)).await?;
            let more = rank::all(&below, Some(&present), |_| true).into_iter();
            ranked.extend(more.filter(|one| one.score >= SCORE_MIN));
            is_partial |= below.iter().any(|it| it.is_partial);
        }
        ranked.sort_by(|one, other| other.score.total_cmp(&one.score));
        let alike = ranked.split_off(ranked.partition_point(|one| one.score >= SCORE_MIN));
        (outliers.sampled, outliers.is_partial) = (own[0].events + own[1].events, is_partial);
        (outliers.different, outliers.alike) =
            (ranked, alike.into_iter().map(|one| one.field).collect());
        Ok(outliers)
    }
}
