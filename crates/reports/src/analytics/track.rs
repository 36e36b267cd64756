//! One aggregate over events of a name, split by a field and by time.

mod measure;
mod persons;

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::datatypes::TimestampMicrosecondType;
use datafusion::logical_expr::Expr;
use datafusion::prelude::{DataFrame, col, lit};
use watershed_query::analysis::field::{self, Field};
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::run::{Analysis, total};
use watershed_query::analysis::source::Source;
use watershed_query::analysis::{Calendar, Needs, TIME_BUCKET, filter};
use watershed_query::{Engine, QueryError};
use watershed_schema::{Column, TenantId, proto};

use super::series::{Point, Series};
use super::step;
use measure::{Measure, SKIPPED};
use persons::Persons;

#[derive(Debug)]
pub(crate) struct Track {
    event: String,
    measure: Measure,
    filters: Vec<String>,
    by: Option<Field>,
    series: Series,
    /// As in the request.
    timezone: String,
    needs: Needs,
    range: Range,
    /// Whether events without a person count in the coverage and the groups.
    has_unknown: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Points {
    points: Vec<Point<Option<f64>>>,
    text_bytes: usize,
    skipped: u64,
}

const GROUP: &str = "_group";
const BUCKET: &str = "_bucket";

impl Track {
    pub(crate) fn of(request: &proto::TrackRequest, now_us: i64) -> Result<Self, QueryError> {
        step::check_name("event", &request.event)?;
        let range = range_of!(request, now_us)?;
        let by = Field::optional("by", &request.by)?;
        let measure = Measure::of(request)?;
        let filters = filter::check("filters", &request.filters)?;
        let measured = match &measure {
            Measure::Unique(actor) => actor.followed(),
            _ => &request.field,
        };
        Ok(Self {
            event: request.event.clone(),
            needs: field::needs(&[&request.by, measured], &filters),
            measure,
            filters,
            by,
            series: Series::of(&request.by, &request.every, &range, now_us)?,
            timezone: request.timezone.clone(),
            range,
            has_unknown: true,
        })
    }

    /// The same count of persons, which skips the events without one.
    pub(crate) fn without_unknown(self) -> Self {
        Self {
            has_unknown: false,
            ..self
        }
    }

    pub(crate) async fn run(
        mut self,
        engine: &Engine,
        tenant: &TenantId,
        now_us: i64,
    ) -> Result<proto::TrackResponse, QueryError> {
        // Timelines would keep each of the many spans and lines that have no person.
        let are_few =
            !(self.has_unknown && self.event.is_empty()) || self.needs.has("is_product_event");
        let (points, coverage) = match &self.measure {
            Measure::Unique(actor) if actor.is_person() && are_few => {
                let persons = Persons(&self, actor);
                let (counts, labels, coverage) =
                    engine.follow(tenant, now_us, &persons, &self.range).await?;
                (counts.points(&labels), coverage)
            }
            measure => {
                if let Measure::Unique(actor) = measure {
                    self.needs.add(&actor.field);
                }
                engine.analyse(tenant, now_us, &self, &self.range).await?
            }
        };
        Ok(proto::TrackResponse {
            skipped: points.skipped,
            points: self.answer(points)?,
            coverage: Some(coverage),
        })
    }

    fn conditions(&self, source: &Source) -> Result<Option<Expr>, QueryError> {
        let named = (!self.event.is_empty()).then(|| step::named(&self.event));
        let filters = filter::all_of("filters", &self.filters, source)?;
        Ok(named
            .into_iter()
            .chain(self.range.condition())
            .chain(filters)
            .reduce(Expr::and))
    }

    /// In order, with what has no events filled in.
    fn answer(&self, points: Points) -> Result<Vec<proto::TrackPoint>, QueryError> {
        let points = self
            .series
            .filled(points.points, &self.measure.of_nothing())?;
        let reported = |point: Point<_>| proto::TrackPoint {
            group: point.group,
            bucket: point.bucket.map(range::text),
            value: point.value,
        };
        Ok(points.into_iter().map(reported).collect())
    }
}

impl Analysis for Track {
    type Fold = Points;

    fn needs(&self) -> &Needs {
        &self.needs
    }

    fn plan(&self, source: &Source) -> Result<DataFrame, QueryError> {
        let of = |error| QueryError::of(error, 0);
        let events = source.events.clone();
        let events = match self.conditions(source)? {
            Some(conditions) => events.filter(conditions).map_err(of)?,
            None => events,
        };
        let by = self.by.as_ref().map(|field| field.text().alias(GROUP));
        let bucket = |calendar: Calendar| {
            let mut arguments = vec![lit(calendar.grain.as_str()), col(Column::Timestamp.name())];
            arguments.extend((!self.timezone.is_empty()).then(|| lit(&self.timezone)));
            TIME_BUCKET.call(arguments).alias(BUCKET)
        };
        let groups = by
            .into_iter()
            .chain(self.series.every.map(bucket))
            .collect();
        let aggregates = self
            .measure
            .aggregates()?
            .into_iter()
            .chain(source.tallies())
            .collect();
        events.aggregate(groups, aggregates).map_err(of)
    }

    fn take(&self, points: &mut Points, rows: &RecordBatch) -> Result<(), QueryError> {
        let groups = rows
            .column_by_name(GROUP)
            .map(|groups| groups.as_string::<i32>());
        let buckets = rows
            .column_by_name(BUCKET)
            .map(|buckets| buckets.as_primitive::<TimestampMicrosecondType>());
        points.skipped += total(rows, SKIPPED);
        let values = self.measure.values(rows)?;
        for (row, value) in values.into_iter().enumerate() {
            if buckets.is_some_and(|buckets| buckets.is_null(row)) {
                continue;
            }
            let group = groups
                .filter(|groups| groups.is_valid(row))
                .map(|groups| groups.value(row).to_owned());
            points.text_bytes += group.as_ref().map_or(0, String::len);
            points.points.push(Point {
                group,
                bucket: buckets.map(|buckets| buckets.value(row)),
                value,
            });
        }
        self.series.check_size(points.points.len())
    }

    fn bytes(&self, points: &Points) -> usize {
        points.points.capacity() * size_of::<Point<Option<f64>>>() + points.text_bytes
    }
}
