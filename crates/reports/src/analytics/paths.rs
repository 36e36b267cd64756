//! Paths: the most frequent sequences of events after or before an event.

use std::cmp::Reverse;

use datafusion::common::HashMap;
use datafusion::prelude::{coalesce, col};
use watershed_query::QueryError;
use watershed_query::analysis::field::{self, Actor, Field};
use watershed_query::analysis::range::Range;
use watershed_query::analysis::{Entry, Texts, Timeline, filter, visits};
use watershed_schema::{Column, proto};

use super::journeys::{Journeys, Report, gap_us, is_marked};
use super::statistics::share;
use super::step::Step;
use super::{LISTED_MAX, count_or};

const DEPTH_MAX: u32 = 10;
/// An estimate of the memory of a distinct path.
const PATH_BYTES: usize = 96;

/// The sessions, by the labels of their path.
type Counts = HashMap<Box<[u32]>, u64>;

#[derive(Debug)]
pub(super) struct Paths {
    journeys: Journeys,
    is_before: bool,
    depth: usize,
    limit: usize,
}

impl Paths {
    pub(super) fn of(request: &proto::PathsRequest, now_us: i64) -> Result<Self, QueryError> {
        if !["", "after", "before"].contains(&request.direction.as_str()) {
            let message = format!("{:?} is not one of after, before", request.direction);
            return Err(QueryError::invalid("direction", message));
        }
        let step = Step::of("event", request.event.as_ref())?;
        let actor = Actor::of(&request.actor)?;
        let (field, label) = match request.label.as_str() {
            "page" => {
                let page = visits::page().and_then(visits::of_views);
                ("", Some(page.map_err(QueryError::internal)?))
            }
            field => (
                field,
                Field::optional("label", field)?.as_ref().map(Field::text),
            ),
        };
        let filters = filter::check("filters", &request.filters)?;
        let name = col(Column::EventName.name());
        Ok(Self {
            is_before: request.direction == "before",
            depth: count_or("depth", request.depth, 3, DEPTH_MAX)?,
            limit: count_or("limit", request.limit, 10, LISTED_MAX)?,
            journeys: Journeys {
                gap_us: gap_us(&request.gap)?,
                needs: field::needs(
                    &[actor.followed(), field],
                    filters.iter().chain(&step.filters),
                ),
                actor,
                label: Some(match label {
                    Some(label) => coalesce(vec![label, name]),
                    None => name,
                }),
                marked: Some(step),
                mark: None,
                filters,
                range: range_of!(request, now_us)?,
                needs_beginnings: false,
            },
        })
    }

    fn path<'a>(&self, session: &'a [Entry]) -> Option<&'a [Entry]> {
        let at = session.iter().position(is_marked)?;
        Some(if self.is_before {
            &session[at.saturating_sub(self.depth)..=at]
        } else {
            &session[at..session.len().min(at + self.depth + 1)]
        })
    }

    /// The paths, and the number of all sessions that have one.
    pub(super) fn answer(&self, paths: &Counts, labels: &Texts) -> (Vec<proto::EventPath>, u64) {
        let mut frequent = Vec::new();
        for (at, (path, sessions)) in paths.iter().enumerate() {
            let texts = path
                .iter()
                .map(|code| labels.text(*code).unwrap_or_default());
            frequent.push((Reverse(*sessions), Vec::from_iter(texts)));
            if at % self.limit == 0 {
                frequent.sort();
                frequent.truncate(self.limit);
            }
        }
        frequent.sort();
        let total = paths.values().sum();
        let reported = |(Reverse(sessions), labels): (_, Vec<&str>)| proto::EventPath {
            labels: labels.into_iter().map(str::to_owned).collect(),
            sessions,
            share: share(sessions, total),
        };
        (
            frequent
                .into_iter()
                .take(self.limit)
                .map(reported)
                .collect(),
            total,
        )
    }
}

impl Report for Paths {
    type Counts = Counts;

    fn journeys(&self) -> &Journeys {
        &self.journeys
    }

    fn add(
        &self,
        paths: &mut Counts,
        _: &Timeline,
        session: &[Entry],
    ) -> Result<usize, QueryError> {
        if let Some(path) = self.path(session) {
            *paths
                .entry(path.iter().map(|entry| entry.label).collect())
                .or_default() += 1;
        }
        Ok(paths.len() * PATH_BYTES)
    }
}
