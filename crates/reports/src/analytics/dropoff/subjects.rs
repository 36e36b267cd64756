//! The actors that reached the previous step, their weights, and the times at which they are followed.

use std::cmp::Reverse;

use datafusion::common::HashMap;
use datafusion::logical_expr::Expr;
use datafusion::prelude::{col, lit};
use watershed_query::QueryError;
use watershed_query::analysis::range::literal;
use watershed_query::analysis::source::Source;
use watershed_query::analysis::timelines::Report as _;
use watershed_query::analysis::{Key, Search, Timeline};
use watershed_schema::Column;

use crate::analytics::funnel::Funnel;
use crate::analytics::watch::{Curve, Watch, median};
use crate::draw::rounded;

const MINUTE_US: i64 = 60_000_000;
/// An actor is followed for at most this long.
const FOLLOWED_US_MAX: i64 = 30 * MINUTE_US;
/// A scan skips this many of the longest pauses in which no actor is followed.
const PAUSES_MAX: usize = 24;
/// The parts of a full weight. Sums of them are exact, so the order of a scan does not show.
const WEIGHT_PARTS: u16 = 1 << 15;

/// The part of an actor in the comparison.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    /// Its place in [`Subjects`].
    pub(super) number: u32,
    /// Whether the funnel does not count it at the step.
    pub(super) has_left: bool,
    /// Whether it took the step while it was watched.
    went_on: bool,
    weight: u16,
}

impl Place {
    /// Adds its weight to those who left, or to those who went on.
    pub(super) fn add_to(self, sides: &mut [f64; 2]) {
        sides[usize::from(self.went_on)] += f64::from(self.weight) / f64::from(WEIGHT_PARTS);
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Subject {
    pub(super) place: Place,
    /// The time at which it first reached the previous step.
    pub(super) reached_us: i64,
}

struct Arrival {
    /// That of its id.
    hash: u64,
    reached_us: i64,
    has_left: bool,
    watch: Watch,
}

/// The actors that are compared.
#[derive(Default)]
pub(super) struct Subjects {
    /// By the hash of the id.
    by_id: HashMap<u64, Subject>,
    /// In the order of their arrival.
    all: Vec<Subject>,
    pub(super) left: u64,
    /// Those of them that still have time.
    pub(super) undecided: u64,
    /// The weighted actors that left, and those that went on.
    pub(super) sizes: [f64; 2],
    /// The time for which each is followed.
    pub(super) followed_us: i64,
    /// A shorter time, in which nine of ten took the step.
    pub(super) step_us: Option<i64>,
}

impl Subjects {
    /// Also returns the funnel's count of all events and of hot ones.
    pub(super) async fn of(
        funnel: &Funnel,
        source: &Source,
    ) -> Result<(Self, [u64; 2]), QueryError> {
        let (mut all, mut search) = (Vec::new(), Box::new(Search::new(funnel.rules)));
        let step = funnel.rules.steps - 1;
        let mut subjects = Self {
            followed_us: funnel.rules.within_us.min(FOLLOWED_US_MAX),
            ..Self::default()
        };
        let mut take = |actor: &Timeline| {
            if let Some(attempt) = funnel.attempt(&mut search, &actor.events)
                && let Some(reached_us) = attempt.arrivals.get(step - 1).copied()
            {
                let has_left = attempt.arrivals.len() == step;
                subjects.left += u64::from(has_left);
                subjects.undecided += u64::from(funnel.is_undecided(&attempt));
                all.push(Arrival {
                    hash: actor.key.short(),
                    reached_us,
                    has_left,
                    watch: funnel.watch(attempt.arrivals, step - 1, step),
                });
            }
            // The curve and the subjects are made beside them.
            Ok(all.capacity() * size_of::<Arrival>() + all.len() * 80)
        };
        let (_, counts) = source.follow(funnel.selection(source)?, &mut take).await?;
        watershed_memory::request::compute(|| subjects.weigh(all));
        Ok((subjects, counts))
    }

    /// Weighs the actors so that the odds of going on are the same for each time of watching. Both
    /// sides were then watched equally long. No weight is above 1, so the tests stay valid.
    fn weigh(&mut self, mut all: Vec<Arrival>) {
        all.sort_unstable_by_key(|one| (one.reached_us, one.hash));
        let watches = || all.iter().map(|one| one.watch);
        let curve = Curve::of(watches());
        let successful = watches().filter(|one| one.took_us.is_some());
        let usual_us = median(successful.map(|one| one.watched_us).collect());
        let usual = curve.after(usual_us).value;
        for (one, number) in all.iter().zip(0..) {
            let (own, went_on) = (
                curve.after(one.watch.watched_us).value,
                one.watch.took_us.is_some(),
            );
            let odds = own * (1.0 - usual) / (usual * (1.0 - own));
            // Equal shares of 0 or 1 give no number, of which `min` takes the other.
            let weight = if went_on { odds.recip() } else { odds }.min(1.0);
            let weight = u16::try_from(rounded(weight * f64::from(WEIGHT_PARTS)));
            let place = Place {
                number,
                has_left: one.has_left,
                went_on,
                weight: weight.expect("invariant: a weight is at most 1"),
            };
            place.add_to(&mut self.sizes);
            let reached_us = one.reached_us;
            self.by_id.insert(one.hash, Subject { place, reached_us });
            self.all.push(Subject { place, reached_us });
        }
        self.all.shrink_to_fit();
        let took = watches().filter_map(|one| one.took_us);
        let mut took = Vec::from_iter(took.filter(|took_us| *took_us < self.followed_us));
        let place = took.len() * 9 / 10;
        self.step_us = (!took.is_empty()).then(|| *took.select_nth_unstable(place).1);
    }

    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.by_id.allocation_size() + size_of_val(&self.all[..])
    }

    pub(super) fn find(&self, id: Option<&str>) -> Option<Subject> {
        self.by_id.get(&Key::of(id?).short()).copied()
    }

    pub(super) fn get(&self, number: u32) -> Subject {
        self.all[number as usize]
    }

    /// A condition for the times up to `after_us` after the last arrival.
    pub(super) fn until(&self, after_us: i64) -> Expr {
        self.all.last().map_or(lit(false), |last| {
            col(Column::Timestamp.name()).lt_eq(literal(last.reached_us + after_us))
        })
    }

    /// A condition for the time from `before_us` before the first arrival to `after_us` after the last.
    pub(super) fn span(&self, before_us: i64, after_us: i64) -> Expr {
        let ends = self.all.first().zip(self.all.last());
        ends.map_or(lit(false), |(first, last)| {
            between(first.reached_us - before_us, last.reached_us + after_us)
        })
    }

    /// A condition for at least the times from `before_us` before each arrival to `after_us` after it.
    pub(super) fn times(&self, before_us: i64, after_us: i64) -> Expr {
        let Some((first, last)) = self.all.first().zip(self.all.last()) else {
            return lit(false);
        };
        let (start_us, end_us) = (first.reached_us - before_us, last.reached_us + after_us);
        let pauses = (self.all.windows(2)).map(|pair| {
            [
                pair[0].reached_us + after_us,
                pair[1].reached_us - before_us,
            ]
        });
        let mut pauses =
            Vec::from_iter(pauses.filter(|[from_us, to_us]| to_us - from_us > MINUTE_US));
        pauses.sort_by_key(|[from_us, to_us]| Reverse(to_us - from_us));
        pauses.truncate(PAUSES_MAX);
        let mut ends = [&[start_us, end_us], pauses.as_flattened()].concat();
        ends.sort_unstable();
        let periods = ends
            .chunks(2)
            .map(|ends| between(ends[0], ends[1]))
            .reduce(Expr::or);
        // Files are selected by the outer bounds.
        periods
            .into_iter()
            .fold(self.span(before_us, after_us), Expr::and)
    }
}

/// A condition for the events between two times, both inclusive.
fn between(from_us: i64, to_us: i64) -> Expr {
    col(Column::Timestamp.name()).between(literal(from_us), literal(to_us))
}
