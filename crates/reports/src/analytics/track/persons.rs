//! The number of persons in each group and bucket, from their timelines.

use datafusion::common::HashMap;
use datafusion::prelude::lit;
use watershed_query::QueryError;
use watershed_query::analysis::field::{Actor, Field};
use watershed_query::analysis::source::Source;
use watershed_query::analysis::timelines::{Report, Selection, Step};
use watershed_query::analysis::{ByTime, Needs, Texts, Timeline, Who, filter};

use super::{Points, Track};
use crate::analytics::series::Point;
use crate::analytics::step;

pub(super) struct Persons<'a>(pub(super) &'a Track, pub(super) &'a Actor);

#[derive(Default)]
pub(super) struct Counts {
    /// By the label and the bucket: the persons, and the number of the last one.
    all: HashMap<(u32, Option<i64>), (u64, u64)>,
    timelines: u64,
    buckets: ByTime,
}

impl Counts {
    pub(super) fn points(self, labels: &Texts) -> Points {
        let point = |((label, bucket), (persons, _)): (_, (u64, _))| Point {
            group: labels.text(label).map(str::to_owned),
            bucket,
            value: Some(persons as f64),
        };
        Points {
            points: self.all.into_iter().map(point).collect(),
            ..Points::default()
        }
    }
}

impl Report for Persons<'_> {
    type Fold = Counts;

    fn needs(&self) -> &Needs {
        &self.0.needs
    }

    fn selection(&self, source: &Source) -> Result<Selection, QueryError> {
        let Self(track, actor) = self;
        let named = if track.event.is_empty() {
            lit(true)
        } else {
            step::named(&track.event)
        };
        let filter = filter::all_of("filters", &track.filters, source)?;
        Ok(Selection {
            label: track.by.as_ref().map(Field::text),
            // Their groups are listed too.
            has_unknown: track.has_unknown,
            is_ordered: false,
            ..Selection::of(actor, track.range, filter, vec![Step::of(named)])
        })
    }

    fn take(&self, counts: &mut Counts, person: &Timeline) -> Result<usize, QueryError> {
        let (series, mut last) = (&self.0.series, None);
        counts.timelines += 1;
        for event in &person.events {
            let point = (event.label, series.bucket(&mut counts.buckets, event.at_us));
            if last.replace(point) != Some(point) {
                let (persons, newest) = counts.all.entry(point).or_default();
                *persons += u64::from(*newest != counts.timelines && person.who != Who::Unknown);
                *newest = counts.timelines;
            }
        }
        series.check_size(counts.all.len())?;
        Ok(counts.all.allocation_size())
    }
}
