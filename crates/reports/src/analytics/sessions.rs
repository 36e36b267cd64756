//! Sessions: their number, bounces and length, by group and time bucket.

use std::collections::BTreeMap;

use watershed_panels::Origin;
use watershed_query::QueryError;
use watershed_query::analysis::field::{self, Actor, Field};
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::{ByTime, Entry, Texts, filter, percentile};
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
}

#[derive(Default)]
pub(super) struct Counts {
    last_actor: Option<u64>,
    actors: u64,
    bounces: u64,
    events: u64,
    durations_ms: Vec<f64>,
}

impl Sessions {
    pub(super) fn of(request: &proto::SessionsRequest, now_us: i64) -> Result<Self, QueryError> {
        let actor = Actor::of(&request.actor)?;
        let by_origin = Origin::from_name(&request.by);
        let (by, label) = match by_origin {
            Some(by) => (origin::field(by), Some(origin::label(by)?)),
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

    fn add(&self, points: &mut Points, actor: u64, session: &[Entry]) -> Result<usize, QueryError> {
        let (first, last) = (session[0], session[session.len() - 1]);
        let bucket = self.series.bucket(&mut points.buckets, first.at_us);
        let label = if self.is_by_origin {
            origin::of_session(session)
        } else {
            first.label
        };
        let counts = points.all.entry((label, bucket)).or_default();
        counts.actors += u64::from(counts.last_actor.replace(actor) != Some(actor));
        counts.bounces += u64::from(session.len() == 1);
        counts.events += session.len() as u64;
        (counts.durations_ms).push(last.at_us.saturating_sub(first.at_us) as f64 / 1_000.0);
        self.series.check_size(points.all.len())?;
        Ok(2 * size_of::<f64>())
    }
}

impl Counts {
    fn reported(mut self) -> proto::SessionsPoint {
        let sessions = self.durations_ms.len() as u64;
        self.durations_ms.sort_unstable_by(f64::total_cmp);
        proto::SessionsPoint {
            sessions,
            actors: self.actors,
            bounces: self.bounces,
            bounce_rate: Some(share(self.bounces, sessions)),
            median_duration_ms: percentile(&self.durations_ms, 0.5),
            events_per_session: Some(share(self.events, sessions)),
            ..proto::SessionsPoint::default()
        }
    }
}
