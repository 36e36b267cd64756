//! The responses of analytics as series.

use chrono::DateTime;
use watershed_panels::Labels;
use watershed_schema::proto::{CohortResponse, FunnelResponse, MissingEvent, TrackResponse};

use super::series::Shape;
use super::table::Points;

fn ms_of(text: &str) -> i64 {
    DateTime::parse_from_rfc3339(text).map_or(0, |time| time.timestamp_millis())
}

fn labels_of(by: &str, group: Option<&String>, more: Option<(&str, String)>) -> Labels {
    let pairs = group
        .map(|group| (by, group.clone()))
        .into_iter()
        .chain(more);
    pairs
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

pub(super) fn warning(MissingEvent { name, nearest }: &MissingEvent) -> String {
    let hint = (nearest.iter()).map(|nearest| format!("; did you mean {nearest:?}?"));
    format!(
        "no event in this time range is named {name:?}{}",
        String::from_iter(hint)
    )
}

pub(super) fn of_count(by: &str, response: &TrackResponse) -> Points {
    let mut all = Points::new();
    for point in &response.points {
        let ms = point.bucket.as_deref().map_or(0, ms_of);
        let points = all
            .entry(labels_of(by, point.group.as_ref(), None))
            .or_default();
        points.extend(point.value.map(|value| (ms, value)));
    }
    all
}

pub(super) fn of_funnel(by: &str, response: &FunnelResponse, shape: Shape) -> Points {
    let mut all = Points::new();
    for group in &response.groups {
        let labels = |step| labels_of(by, group.group.as_ref(), step);
        if shape == Shape::Single {
            let conversion = group.steps.last().filter(|_| group.steps[0].actors > 0);
            all.extend(conversion.map(|last| (labels(None), vec![(0, last.from_first)])));
            continue;
        }
        for (step, number) in group.steps.iter().zip(1..) {
            all.insert(
                labels(Some(("step", format!("{number}. {}", step.event)))),
                vec![(0, step.actors as f64)],
            );
        }
    }
    all
}

pub(super) fn of_cohorts(by: &str, response: &CohortResponse, shape: Shape) -> Points {
    let mut all = Points::new();
    for cohort in &response.cohorts {
        let labels = |period| labels_of(by, cohort.group.as_ref(), period);
        for (period, entry) in cohort
            .entries
            .iter()
            .enumerate()
            .filter(|(_, entry)| !entry.incomplete)
        {
            let point = (ms_of(&cohort.start), entry.share);
            if shape != Shape::Single {
                all.entry(labels(Some(("period", period.to_string()))))
                    .or_default()
                    .push(point);
            } else if period == 1 {
                all.insert(labels(None), vec![point]);
            }
        }
    }
    all
}
