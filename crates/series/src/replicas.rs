//! Counts the samples of a pair of Prometheus servers once.
//!
//! The replica with the first name is used, and the next one in its gaps. Only earlier samples
//! decide, so a result does not depend on the end of its range.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use watershed_promql::{FIRST_REPORT_MS, STALE_BITS};

use crate::piece::Piece;
use crate::writers::retain;

pub(crate) fn choose(pieces: &mut [Piece]) {
    let names = BTreeSet::from_iter(pieces.iter().map(|piece| piece.origin.replica.clone()));
    let ranks = BTreeMap::<Option<Arc<str>>, usize>::from_iter(names.into_iter().zip(0..));
    let mut samples = Vec::new();
    for Piece { series, origin } in &*pieces {
        let floats = series.floats.times.iter().zip(&series.floats.values);
        let floats = floats.map(|(time, value)| (*time, value.to_bits() == STALE_BITS));
        let all = floats.chain(series.histograms.times.iter().map(|time| (*time, false)));
        samples.extend(all.map(|(time, is_end)| (time, ranks[&origin.replica], is_end)));
    }
    samples.sort_unstable();
    samples.dedup_by_key(|(time, rank, _)| (*time, *rank));
    // The latest sample of each replica that has not ended the series.
    let (mut latest, mut used) = (BTreeMap::<usize, i64>::new(), Vec::new());
    for (time, rank, is_end) in samples {
        let interval = latest
            .remove(&rank)
            .map_or(FIRST_REPORT_MS, |before| time - before);
        latest.retain(|_, last| time - *last < FIRST_REPORT_MS);
        let is_covered = latest
            .iter()
            .any(|(other, last)| (is_end || *other < rank) && 2 * (time - last) < 3 * interval);
        used.extend((!is_covered).then_some((time, rank)));
        latest.extend((!is_end).then_some((rank, time)));
    }
    for Piece { series, origin } in pieces {
        let rank = ranks[&origin.replica];
        retain(&mut series.floats, |time, _| {
            used.binary_search(&(time, rank)).is_ok()
        });
        retain(&mut series.histograms, |time, _| {
            used.binary_search(&(time, rank)).is_ok()
        });
    }
}
