//! The actors that reached the previous step, and the times at which they are followed.

use std::cmp::Reverse;

use arrow::array::{AsArray as _, RecordBatch};
use datafusion::common::HashMap;
use datafusion::logical_expr::Expr;
use datafusion::prelude::{col, lit};
use watershed_query::QueryError;
use watershed_query::analysis::Window;
use watershed_query::analysis::range::literal;
use watershed_query::analysis::run::{Analysis as _, total};
use watershed_query::analysis::source::{EVENTS, HOT};
use watershed_schema::{Column, key_hash};

use super::scans::Scans;
use crate::analytics::funnel::{ACTOR, Funnel, attempts};

pub(super) const MINUTE_US: i64 = 60_000_000;
/// An actor that left is followed for at most this long.
pub(super) const FOLLOWED_US: i64 = 30 * MINUTE_US;
/// A scan skips this many of the longest pauses in which no actor is followed.
pub(super) const PAUSES_MAX: usize = 24;

#[derive(Clone, Copy, Debug)]
pub(super) struct Subject {
    /// That of its id.
    pub(super) hash: u64,
    /// Its place in [`Subjects`].
    pub(super) number: u32,
    pub(super) has_left: bool,
    /// Whether it was drawn by chance, and so represents others too.
    pub(super) is_drawn: bool,
    /// The time of the previous step.
    pub(super) reached_us: i64,
    /// The time of the step, or the end of the wait for it.
    pub(super) until_us: i64,
}

impl Subject {
    /// All in the order of their arrival, and the funnel's count of all events and of hot ones.
    pub(super) async fn all(
        funnel: &Funnel,
        scans: &mut Scans<'_>,
    ) -> Result<(Vec<Self>, [u64; 2]), QueryError> {
        let (mut all, mut events, mut hot) = (Vec::new(), 0, 0);
        let previous = funnel.rules.steps - 2;
        let window_start = if funnel.rules.window == Window::First {
            0
        } else {
            previous
        };
        let take = |rows: &RecordBatch| {
            events += total(rows, EVENTS);
            hot += total(rows, HOT);
            let ids = rows.column_by_name(ACTOR);
            let ids = ids.ok_or_else(|| QueryError::internal("the actors are missing"))?;
            for (row, (times, _)) in attempts(rows)?.enumerate() {
                let Some(reached_us) = times.get(previous).copied() else {
                    continue;
                };
                let deadline_us = times[window_start].saturating_add(funnel.rules.within_us);
                let went_on_us = times.get(previous + 1).copied();
                all.push(Self {
                    hash: key_hash(ids.as_string::<i32>().value(row)),
                    number: 0,
                    has_left: went_on_us.is_none(),
                    is_drawn: false,
                    reached_us,
                    until_us: went_on_us.unwrap_or(deadline_us.min(reached_us + FOLLOWED_US)),
                });
            }
            Ok(all.capacity() * size_of::<Self>())
        };
        scans.run(funnel.plan(scans.source)?, take).await?;
        watershed_memory::request::compute(|| {
            all.sort_unstable_by_key(|one| (one.reached_us, one.hash));
        });
        Ok((all, [events, hot]))
    }

    /// 0 if it left, and 1 if it went on.
    pub(super) fn side(&self) -> usize {
        usize::from(!self.has_left)
    }
}

/// The actors that are compared.
pub(super) struct Subjects {
    /// By the hash of the id.
    numbers: HashMap<u64, u32>,
    /// In the order of their arrival.
    all: Vec<Subject>,
    /// The limit that a sample has for each.
    pub(super) followed_us: Option<i64>,
}

impl Subjects {
    pub(super) fn new(mut all: Vec<Subject>, followed_us: Option<i64>) -> Self {
        all.shrink_to_fit();
        for (one, number) in all.iter_mut().zip(0..) {
            one.number = number;
            if let Some(followed_us) = followed_us {
                one.until_us = one.until_us.min(one.reached_us + followed_us);
            }
        }
        let numbers = all.iter().map(|one| (one.hash, one.number)).collect();
        Self {
            numbers,
            all,
            followed_us,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.numbers.allocation_size() + size_of_val(&self.all[..])
    }

    pub(super) fn find(&self, id: Option<&str>) -> Option<Subject> {
        self.numbers
            .get(&key_hash(id?))
            .map(|number| self.get(*number))
    }

    pub(super) fn get(&self, number: u32) -> Subject {
        self.all[number as usize]
    }

    /// A condition for the times until the end of the last wait.
    pub(super) fn until_end(&self) -> Expr {
        let end_us = self.all.iter().map(|one| one.until_us).max();
        end_us.map_or(lit(false), |end_us| {
            col(Column::Timestamp.name()).lt_eq(literal(end_us))
        })
    }

    /// A condition for at least the times from `before_us` before each arrival to the end of its wait.
    pub(super) fn times(&self, before_us: i64) -> Expr {
        let Some(first) = self.all.first() else {
            return lit(false);
        };
        let (start_us, mut end_us, mut pauses) =
            (first.reached_us - before_us, first.until_us, Vec::new());
        for one in &self.all {
            if one.reached_us - before_us - end_us > MINUTE_US {
                pauses.push([end_us, one.reached_us - before_us]);
            }
            end_us = end_us.max(one.until_us);
        }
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
            .fold(between(start_us, end_us), Expr::and)
    }
}

/// A condition for the events between two times, both inclusive.
pub(super) fn between(from_us: i64, to_us: i64) -> Expr {
    col(Column::Timestamp.name()).between(literal(from_us), literal(to_us))
}
