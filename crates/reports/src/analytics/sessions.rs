//! Sessions: their number, bounces and length, by group and time bucket.

use std::collections::BTreeMap;

use watershed_panels::Origin;
use watershed_query::QueryError;
use watershed_query::analysis::field::{self, Actor, Field};
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::{ByTime, Entry, Key, Texts, Timeline, filter, percentile};
use watershed_schema::proto;

use super::journeys::{Journeys, Report, gap_us};
use super::origin;
use super::series::{Point, Series};
use super::statistics::share;

#[derive(Debug)]
pub(super) struct Sessions {
    journeys: Journeys,
    series: Series,
    /// Whether the first page view decides the group, instead of the first event.
    is_by_origin: bool,
}

/// By the label and the bucket.
#[derive(Default)]
pub(super) struct Points {
    all: BTreeMap<(u32, Option<i64>), Counts>,
    buckets: ByTime,
    /// No further session starts before this.
    earliest_us: i64,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Counts {
    bounces: u64,
    events: u64,
    /// Until its bucket has ended. The first `distinct` are in order, and later ones may repeat them.
    actors: Vec<Key>,
    distinct: usize,
    /// Most durations fit into four bytes.
    short_us: Vec<u32>,
    long_us: Vec<i64>,
    sessions: u64,
    median_ms: Option<f64>,
}

impl Sessions {
    pub(super) fn of(request: &proto::SessionsRequest, now_us: i64) -> Result<Self, QueryError> {
        let actor = Actor::of(&request.actor)?;
        let by_origin = Origin::from_name(&request.by);
        let (by, label) = match by_origin {
            Some(by) => ("", Some(origin::label(by)?)),
            None => (
                request.by.as_str(),
                Field::optional("by", &request.by)?
                    .as_ref()
                    .map(Field::text),
            ),
        };
        let filters = filter::check("filters", &request.filters)?;
        let range = range_of!(request, now_us)?;
        Ok(Self {
            series: Series::of(&request.by, &request.every, &range, now_us)?,
            journeys: Journeys {
                gap_us: gap_us(&request.gap)?,
                needs: field::needs(&[actor.followed(), by], &filters),
                actor,
                label,
                marked: None,
                mark: None,
                filters,
                range,
                needs_beginnings: by_origin.is_some(),
            },
            is_by_origin: by_origin.is_some(),
        })
    }

    pub(super) fn answer(
        &self,
        points: Points,
        labels: &Texts,
    ) -> Result<Vec<proto::SessionsPoint>, QueryError> {
        let points = points
            .all
            .into_iter()
            .map(|((label, bucket), counts)| Point {
                group: labels.text(label).map(str::to_owned),
                bucket,
                value: counts.reported(),
            });
        let points = (self.series).filled(points.collect(), &proto::SessionsPoint::default())?;
        let placed = |point: Point<_>| proto::SessionsPoint {
            group: point.group,
            bucket: point.bucket.map(range::text),
            ..point.value
        };
        Ok(points.into_iter().map(placed).collect())
    }
}

impl Report for Sessions {
    type Counts = Points;

    fn journeys(&self) -> &Journeys {
        &self.journeys
    }

    fn add(
        &self,
        points: &mut Points,
        actor: &Timeline,
        session: &[Entry],
    ) -> Result<usize, QueryError> {
        if std::mem::replace(&mut points.earliest_us, actor.earliest_us) != actor.earliest_us {
            let first = (!points.all.is_empty()).then_some(actor.earliest_us);
            let open = first.and_then(|at_us| self.series.bucket(&mut points.buckets, at_us));
            for ((_, bucket), counts) in &mut points.all {
                if *bucket < open {
                    counts.finish();
                } else if counts.actors.len() > counts.distinct * 3 / 2 {
                    counts.merge_actors();
                }
            }
            points.bytes = points.all.values().map(Counts::bytes).sum();
        }
        let (first, last) = (session[0], session[session.len() - 1]);
        let bucket = self.series.bucket(&mut points.buckets, first.at_us);
        let label = if self.is_by_origin {
            origin::of_session(session)
        } else {
            first.label
        };
        let counts = points.all.entry((label, bucket)).or_default();
        let before = counts.bytes();
        if counts.actors.last() != Some(&actor.key) {
            push(&mut counts.actors, actor.key);
        }
        counts.bounces += u64::from(session.len() == 1);
        counts.events += session.len() as u64;
        counts.sessions += 1;
        let duration_us = last.at_us.saturating_sub(first.at_us);
        match u32::try_from(duration_us) {
            Ok(short_us) => push(&mut counts.short_us, short_us),
            Err(_) => push(&mut counts.long_us, duration_us),
        }
        points.bytes += counts.bytes() - before;
        self.series.check_size(points.all.len())?;
        Ok(points.bytes)
    }
}

/// Grows a list by a quarter at a time, because these can take most of a query's memory.
fn push<T>(all: &mut Vec<T>, value: T) {
    if all.len() == all.capacity() {
        all.reserve_exact(all.len() / 4 + 4);
    }
    all.push(value);
}

impl Counts {
    fn bytes(&self) -> usize {
        self.actors.capacity() * size_of::<Key>()
            + self.short_us.capacity() * size_of::<u32>()
            + self.long_us.capacity() * size_of::<i64>()
    }

    fn duration_ms(&mut self, rank: usize) -> f64 {
        let duration_us = match rank.checked_sub(self.short_us.len()) {
            Some(rank) => *self.long_us.select_nth_unstable(rank).1,
            None => (*self.short_us.select_nth_unstable(rank).1).into(),
        };
        duration_us as f64 / 1_000.0
    }

    /// The actors of each period are in order, so this sort only merges.
    fn merge_actors(&mut self) {
        self.actors.sort_by_key(|actor| actor.number());
        self.actors.dedup();
        self.distinct = self.actors.len();
    }

    /// Replaces the lists by their figures.
    fn finish(&mut self) {
        if let Some(last) = (self.short_us.len() + self.long_us.len()).checked_sub(1) {
            let middle = [last / 2, last.div_ceil(2)].map(|rank| self.duration_ms(rank));
            self.median_ms = percentile(&middle, 0.5);
            self.merge_actors();
            (self.actors, self.short_us, self.long_us) = Default::default();
        }
    }

    fn reported(mut self) -> proto::SessionsPoint {
        self.finish();
        proto::SessionsPoint {
            sessions: self.sessions,
            actors: self.distinct as u64,
            bounces: self.bounces,
            bounce_rate: Some(share(self.bounces, self.sessions)),
            median_duration_ms: self.median_ms,
            events_per_session: Some(share(self.events, self.sessions)),
            ..proto::SessionsPoint::default()
        }
    }
}
