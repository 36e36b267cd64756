//! Values by group and time bucket, in order and with the buckets in which nothing happened.

use std::collections::HashMap;

use watershed_query::QueryError;
use watershed_query::analysis::range::Range;
use watershed_query::analysis::{ByTime, Calendar, Grain};

use super::POINTS_MAX;

/// One value of a result.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Point<V> {
    pub(super) group: Option<String>,
    pub(super) bucket: Option<i64>,
    pub(super) value: V,
}

/// The groups and buckets that a request asks for.
#[derive(Debug)]
pub(super) struct Series {
    is_split: bool,
    pub(super) every: Option<Calendar>,
    /// Times that are covered even without events.
    from_us: Option<i64>,
    to_us: Option<i64>,
}

impl Series {
    pub(super) fn of(
        by: &str,
        every: &str,
        range: &Range,
        now_us: i64,
    ) -> Result<Self, QueryError> {
        let grain = Grain::from_name(every);
        if grain.is_none() && !every.is_empty() {
            let message = format!("{every:?} is not one of {}", Grain::NAMES);
            return Err(QueryError::invalid("every", message));
        }
        Ok(Self {
            is_split: !by.is_empty(),
            every: grain.map(|grain| Calendar {
                grain,
                zone: range.zone,
            }),
            from_us: range.from_us,
            to_us: range.to_us.or(range.is_until_now.then_some(now_us)),
        })
    }

    /// The start of the bucket of a time.
    #[inline]
    pub(super) fn bucket(&self, known: &mut ByTime, at_us: i64) -> Option<i64> {
        (self.every).map(|every| known.get(at_us, |at_us| every.floor(at_us)))
    }

    pub(super) fn check_size(&self, points: usize) -> Result<(), QueryError> {
        if points <= POINTS_MAX {
            return Ok(());
        }
        Err(QueryError::invalid(
            if self.is_split { "by" } else { "every" },
            format!(
                "more than {POINTS_MAX} values in the result: choose fewer groups or longer buckets"
            ),
        ))
    }

    /// Every bucket of every group, in order.
    pub(super) fn filled<V: Clone>(
        &self,
        mut points: Vec<Point<V>>,
        empty: &V,
    ) -> Result<Vec<Point<V>>, QueryError> {
        points.sort_by(|one, other| {
            (one.group.is_none(), &one.group, one.bucket).cmp(&(
                other.group.is_none(),
                &other.group,
                other.bucket,
            ))
        });
        let mut groups = Vec::from_iter(points.iter().map(|point| &point.group));
        groups.dedup();
        if groups.is_empty() && !self.is_split {
            groups.push(&None);
        }
        let buckets = self.buckets(&points, groups.len())?;
        let known: HashMap<_, _> = points
            .iter()
            .map(|point| ((&point.group, point.bucket), &point.value))
            .collect();
        let point = |group: &Option<String>, bucket: Option<i64>| Point {
            group: group.clone(),
            bucket,
            value: known
                .get(&(group, bucket))
                .copied()
                .unwrap_or(empty)
                .clone(),
        };
        let all = groups
            .iter()
            .flat_map(|group| buckets.iter().map(|bucket| point(group, *bucket)));
        Ok(all.collect())
    }

    fn buckets<V>(
        &self,
        points: &[Point<V>],
        groups: usize,
    ) -> Result<Vec<Option<i64>>, QueryError> {
        let Some(calendar) = self.every else {
            return Ok(vec![None]);
        };
        let seen = || points.iter().filter_map(|point| point.bucket);
        let (first, last) = (
            seen().chain(self.from_us).min(),
            seen().chain(self.to_us).max(),
        );
        let Some((first, last)) = first.zip(last).filter(|_| groups > 0) else {
            return Ok(Vec::new());
        };
        let starts =
            std::iter::successors(Some(calendar.floor(first)), |at| Some(calendar.next(*at)));
        let starts = starts.take_while(|at| *at <= last).map(Some);
        let buckets = Vec::from_iter(starts.take(POINTS_MAX / groups + 1));
        if buckets.len() * groups > POINTS_MAX {
            return Err(QueryError::invalid(
                "every",
                format!("too many values in the result, limit {POINTS_MAX}: choose longer buckets"),
            ));
        }
        Ok(buckets)
    }
}
