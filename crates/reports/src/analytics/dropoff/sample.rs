//! Samples actors by the time of their arrival, so that only the events of those times are read.
//! `docs/internals/decisions/samples.md` gives the reasons.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use watershed_query::analysis::Needs;
use watershed_query::analysis::source::Source;
use watershed_query::{Engine, Progress, QueryError, SampleSize, Subset, sample_runs};
use watershed_schema::TenantId;

use super::ACTORS_MIN;
use super::scans::Scans;
use super::subjects::{FOLLOWED_US, MINUTE_US, PAUSES_MAX, Subject, between};
use crate::draw::rounded;

const RUNS: usize = 16;
/// The arrivals of all runs take as long as this many slices of events.
const SLICES: u64 = 8;
/// Each side has at least as many actors in a sample as this fraction of a slice has rows.
const SIDE_FRACTION: u64 = 256;
/// A larger sample would save too little.
const SHARE_MAX: f64 = 1.0 / 3.0;
const BURSTS_MAX: usize = PAUSES_MAX - RUNS;
/// A burst is a minute whose losses exceed the mean of the minutes near it by so many standard deviations.
const BURST_DEVIATIONS: f64 = 4.0;
const NEAR_MINUTES: i64 = 30;
/// Longer than the usual timeouts of requests.
const FOLLOWED_US_MIN: i64 = 2 * MINUTE_US;

/// The relation of the compared actors to all. Pairs are by [`Subject::side`].
pub(super) struct Sample {
    /// All actors.
    pub(super) sizes: [usize; 2],
    /// The actors that a drawn one represents.
    pub(super) weights: [f64; 2],
    pub(super) share: f64,
    pub(super) followed_us: Option<i64>,
}

impl Sample {
    pub(super) fn whole(all: &[Subject]) -> Self {
        Self {
            sizes: sizes(all),
            weights: [1.0; 2],
            share: 1.0,
            followed_us: None,
        }
    }

    /// Leaves a sample of the actors, which are in the order of their arrival.
    pub(super) async fn draw(
        engine: &Engine,
        tenant: &TenantId,
        all: &mut Vec<Subject>,
    ) -> Result<Self, QueryError> {
        let [first, .., last] = all[..] else {
            return Ok(Self::whole(all));
        };
        // The chance of one event tells their number.
        let one = Arc::new(Subset::Sample {
            size: SampleSize::Rows(1, Mutex::new(1.0)),
            runs: 1,
        });
        let engine = engine.within(Arc::clone(&one)).watched(Progress::default());
        let source = Source::pin(&engine, tenant, &Needs::default()).await?;
        Scans::new(&source)
            .events(
                between(first.reached_us, last.reached_us),
                Vec::new(),
                |_| 0,
            )
            .await?;
        let slice_rows = engine.slice_rows();
        Ok(Self::keep(
            all,
            one.share() * (SLICES * slice_rows) as f64,
            slice_rows.div_ceil(SIDE_FRACTION),
        ))
    }

    /// Keeps the actors of the bursts, and at least `share` and about `side_min` of each side of the others.
    fn keep(all: &mut Vec<Subject>, share: f64, side_min: u64) -> Self {
        let (whole, bursts) = (Self::whole(all), bursts(all));
        let is_usual = |one: &Subject| !bursts.contains(&minute(one));
        let usual = sizes(all.iter().filter(|one| is_usual(one)));
        let sides = usual.into_iter().filter(|size| *size >= ACTORS_MIN);
        let needed = sides
            .map(|size| side_min as f64 / size as f64)
            .reduce(f64::max);
        let (share, total) = (share.max(needed.unwrap_or(1.0)), usual[0] + usual[1]);
        if share > SHARE_MAX {
            return whole;
        }
        let (followed_us, before) = (followed_us(all), all.len());
        let places = sample_runs(total, rounded(total as f64 * share), RUNS);
        let mut places = places.into_iter().flatten().peekable();
        for (place, one) in all.iter_mut().filter(|one| is_usual(one)).enumerate() {
            one.is_drawn = places.next_if_eq(&place).is_some();
        }
        // The runs may miss a side that is small, or that arrived in a short time.
        let drawn = sizes(all.iter().filter(|one| one.is_drawn));
        all.retain(|one| one.is_drawn || !is_usual(one) || drawn[one.side()] == 0);
        Self {
            sizes: whole.sizes,
            weights: [0, 1].map(|side| usual[side] as f64 / drawn[side].max(1) as f64),
            share: all.len() as f64 / before as f64,
            followed_us: Some(followed_us),
        }
    }
}

fn sizes<'a>(all: impl IntoIterator<Item = &'a Subject>) -> [usize; 2] {
    let mut sizes = [0; 2];
    all.into_iter().for_each(|one| sizes[one.side()] += 1);
    sizes
}

fn minute(one: &Subject) -> i64 {
    one.reached_us.div_euclid(MINUTE_US)
}

/// The minutes of arrival from which unusually many actors left.
fn bursts(all: &[Subject]) -> BTreeSet<i64> {
    let [first, .., last] = all else {
        return BTreeSet::new();
    };
    let minutes = all.chunk_by(|one, next| minute(one) == minute(next));
    let losses = BTreeMap::from_iter(minutes.map(|some| (minute(&some[0]), sizes(some)[0] as f64)));
    let high = losses.iter().filter(|(_, lost)| **lost >= BURST_DEVIATIONS);
    let mut found = Vec::from_iter(high.filter_map(|(at, lost)| {
        let (from, to) = (
            minute(first).max(at - NEAR_MINUTES),
            minute(last).min(at + NEAR_MINUTES),
        );
        let near: f64 = losses.range(from..=to).map(|(_, lost)| lost).sum();
        let mean = near / (to - from + 1) as f64;
        let deviations = (lost - mean) / (mean + 1.0).sqrt();
        (deviations >= BURST_DEVIATIONS).then_some((deviations, *at))
    }));
    found.sort_by(|one, other| other.0.total_cmp(&one.0));
    found
        .into_iter()
        .take(BURSTS_MAX)
        .map(|(_, at)| at)
        .collect()
}

/// Twice the time in which nine of ten went on, of those who did so within [`FOLLOWED_US`].
fn followed_us(all: &[Subject]) -> i64 {
    let took = all
        .iter()
        .filter(|one| !one.has_left)
        .map(|one| one.until_us - one.reached_us);
    let mut took = Vec::from_iter(took.filter(|took_us| *took_us <= FOLLOWED_US));
    match took.len() {
        ..ACTORS_MIN => FOLLOWED_US,
        count => {
            (2 * *took.select_nth_unstable(count * 9 / 10).1).clamp(FOLLOWED_US_MIN, FOLLOWED_US)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten actors a second for three hours.
    fn arrivals(took_s: i64, has_left: impl Fn(i64) -> bool) -> Vec<Subject> {
        Vec::from_iter((0..108_000).map(|n| Subject {
            hash: 0,
            number: 0,
            has_left: has_left(n),
            is_drawn: false,
            reached_us: n * 100_000,
            until_us: n * 100_000 + took_s * 1_000_000,
        }))
    }

    #[test]
    fn every_bad_minute_is_kept_whole_and_the_weights_add_up() {
        for bad in (0..180).step_by(23) {
            let mut all = arrivals(5, |n| n % if n / 600 == bad { 5 } else { 10 } == 0);
            let sample = Sample::keep(&mut all, 0.01, 10);
            let (drawn, certain): (Vec<Subject>, Vec<_>) = all.iter().partition(|one| one.is_drawn);
            assert_eq!(Vec::from_iter(certain.iter().map(minute)), [bad; 600]);
            assert_eq!(drawn.len(), 1_074);
            let total = |side: usize| {
                sizes(&certain)[side] + rounded(sizes(&drawn)[side] as f64 * sample.weights[side])
            };
            assert_eq!([0, 1].map(total), sample.sizes);
        }
    }

    #[test]
    fn small_side_is_not_lost() {
        for (every, kept) in [(20_000, 6..=6), (500, 216..=216), (100, 90..=110)] {
            let mut all = arrivals(5, |n| n % every == 0);
            Sample::keep(&mut all, 0.000_1, 100);
            assert!(kept.contains(&sizes(&all)[0]), "{every}: {:?}", sizes(&all));
        }
    }

    #[test]
    fn actors_are_followed_for_longer_than_the_step_takes() {
        let minutes = [5, 300, 1_500, 9_000]
            .map(|took_s| followed_us(&arrivals(took_s, |n| n % 2 == 0)) / MINUTE_US);
        assert_eq!(minutes, [2, 10, 30, 30]);
    }
}
