//! Tests the features, and ranks them. `docs/internals/decisions/comparisons.md` gives the reasons.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use watershed_schema::proto;

use super::features::{Counted, Kind};
use crate::analytics::statistics::{Proportion, SIGNIFICANCE, difference, ln_p_of_excess};

/// The features that are more frequent among the actors that left, by their evidence. `sizes` are
/// the weighted actors of each side. Of a feature that was counted for two times, the stronger stays.
pub(super) fn ranked(all: Vec<Counted>, sizes: [f64; 2]) -> Vec<proto::DropoffFeature> {
    let ln_p_max = (SIGNIFICANCE / all.len() as f64).ln();
    let mut tested = Vec::from_iter(all.into_iter().filter_map(|one| test(one, sizes, ln_p_max)));
    let among_equals =
        |kind: Kind, one: &proto::DropoffFeature| (Reverse(one.left), kind, one.trace_id.is_none());
    tested.sort_by(|(ln_p, kind, one), (other_ln_p, other_kind, other)| {
        (ln_p.total_cmp(other_ln_p))
            .then(among_equals(*kind, one).cmp(&among_equals(*other_kind, other)))
            .then_with(|| one.label.cmp(&other.label))
            .then(other.followed_ms().total_cmp(&one.followed_ms()))
    });
    let mut listed = BTreeSet::new();
    tested.retain(|(_, kind, one)| {
        one.followed_ms.is_none() || listed.insert((*kind, one.label.clone()))
    });
    Vec::from_iter(tested.into_iter().map(|(.., feature)| feature))
}

fn test(
    one: Counted,
    sizes: [f64; 2],
    ln_p_max: f64,
) -> Option<(f64, Kind, proto::DropoffFeature)> {
    let among =
        |sizes: [f64; 2]| [0, 1].map(|side| Proportion::of(one.weighted[side], sizes[side]));
    let [left, continued] = among(sizes);
    if left.value <= continued.value {
        return None;
    }
    // Those who stay longer meet more of everything, so the excess must also hold for each occasion.
    let sides = one
        .occasions
        .map(among)
        .into_iter()
        .chain([[left, continued]]);
    let ln_p = sides
        .map(|[left, continued]| ln_p_of_excess(left, continued))
        .reduce(f64::max)?;
    let feature = proto::DropoffFeature {
        kind: one.kind.as_str().to_owned(),
        label: one.label,
        left: one.actors[0],
        left_share: left.value,
        continued: one.actors[1],
        continued_share: continued.value,
        difference: difference(left.wilson(), continued.wilson()),
        p_value: ln_p.exp(),
        significant: ln_p < ln_p_max,
        trace_id: one.trace_id,
        followed_ms: one.followed_us.map(|us| us as f64 / 1_000.0),
    };
    Some((ln_p, one.kind, feature))
}
