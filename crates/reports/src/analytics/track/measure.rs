//! The aggregate of a track request, and the conversion of its columns into values.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch};
use arrow::datatypes::{Float64Type, Int64Type};
use datafusion::functions_aggregate::expr_fn::{count, count_distinct, max, min};
use datafusion::logical_expr::{AggregateUDF, Expr, when};
use watershed_query::QueryError;
use watershed_query::analysis::field::{Actor, Field};
use watershed_query::analysis::{EXACT_SUM, Percentile};
use watershed_schema::proto;

#[derive(Debug, PartialEq)]
pub(super) enum Measure {
    Count,
    Unique(Box<Actor>),
    Sum(Field),
    Avg(Field),
    Min(Field),
    Max(Field),
    CountDistinct(Field),
    Percentile(Field, f64),
}

const NAMES: &str = "count, unique, sum, avg, min, max, count_distinct, percentile";
const VALUE: &str = "_value";
/// The count of values that are no numbers.
pub(super) const SKIPPED: &str = "_skipped";
const NUMBERS: &str = "_numbers";

impl Measure {
    pub(super) fn of(request: &proto::TrackRequest) -> Result<Self, QueryError> {
        let label = request.aggregate.as_str();
        let field = || match request.field.as_str() {
            "" => Err(QueryError::invalid(
                "field",
                format!("is missing: {label} needs one"),
            )),
            field => Field::of("field", field),
        };
        let measure = match label {
            "" | "count" if request.field.is_empty() => Self::Count,
            "unique" if request.field.is_empty() => {
                Self::Unique(Box::new(Actor::of(&request.actor)?))
            }
            "" | "count" | "unique" => {
                return Err(QueryError::invalid(
                    "field",
                    "is for aggregates other than count and unique",
                ));
            }
            "sum" => Self::Sum(field()?),
            "avg" => Self::Avg(field()?),
            "min" => Self::Min(field()?),
            "max" => Self::Max(field()?),
            "count_distinct" => Self::CountDistinct(field()?),
            "percentile" => Self::Percentile(field()?, request.q),
            _ => {
                return Err(QueryError::invalid(
                    "aggregate",
                    format!("{label:?} is not one of {NAMES}"),
                ));
            }
        };
        if !(0.0..=1.0).contains(&request.q) {
            return Err(QueryError::invalid(
                "q",
                format!("{} is not between 0 and 1", request.q),
            ));
        }
        if request.q != 0.0 && !matches!(measure, Self::Percentile(..)) {
            return Err(QueryError::invalid("q", "is for percentile alone"));
        }
        if !request.actor.is_empty() && !matches!(measure, Self::Unique(_)) {
            return Err(QueryError::invalid("actor", "is for unique alone"));
        }
        measure.aggregates().map(|_| measure)
    }

    pub(super) fn aggregates(&self) -> Result<Vec<Expr>, QueryError> {
        let number = |field: &Field| field.number("field");
        let mut aggregates = match self {
            Self::Count => Vec::new(),
            Self::Unique(actor) => vec![count_distinct(actor.id.clone()).alias(VALUE)],
            Self::Sum(field) => vec![EXACT_SUM.call(vec![number(field)?]).alias(VALUE)],
            Self::Avg(field) => {
                let value = number(field)?;
                vec![
                    EXACT_SUM.call(vec![value.clone()]).alias(VALUE),
                    count(value).alias(NUMBERS),
                ]
            }
            Self::Min(field) => vec![min(number(field)?).alias(VALUE)],
            Self::Max(field) => vec![max(number(field)?).alias(VALUE)],
            Self::CountDistinct(field) => vec![count_distinct(field.text()).alias(VALUE)],
            Self::Percentile(field, part) => {
                let percentile = Arc::new(AggregateUDF::from(Percentile::at(*part)));
                vec![percentile.call(vec![number(field)?]).alias(VALUE)]
            }
        };
        if let Self::Sum(field)
        | Self::Avg(field)
        | Self::Min(field)
        | Self::Max(field)
        | Self::Percentile(field, _) = self
        {
            let other = when(number(field)?.is_null(), field.text()).end();
            aggregates.push(count(other.map_err(QueryError::internal)?).alias(SKIPPED));
        }
        Ok(aggregates)
    }

    /// The value for no events.
    pub(super) fn of_nothing(&self) -> Option<f64> {
        matches!(
            self,
            Self::Count | Self::Unique(_) | Self::Sum(_) | Self::CountDistinct(_)
        )
        .then_some(0.0)
    }

    pub(super) fn values(&self, rows: &RecordBatch) -> Result<Vec<Option<f64>>, QueryError> {
        Ok(match self {
            Self::Count => counts(&column(rows, watershed_query::analysis::source::EVENTS)?),
            Self::Unique(_) | Self::CountDistinct(_) => counts(&column(rows, VALUE)?),
            Self::Avg(_) => {
                let (sums, counts) = (
                    doubles(&column(rows, VALUE)?),
                    counts(&column(rows, NUMBERS)?),
                );
                sums.into_iter()
                    .zip(counts)
                    .map(|(sum, count)| Some(sum? / count?))
                    .collect()
            }
            Self::Sum(_) => doubles(&column(rows, VALUE)?)
                .into_iter()
                .map(|sum| sum.or(Some(0.0)))
                .collect(),
            Self::Min(_) | Self::Max(_) | Self::Percentile(..) => doubles(&column(rows, VALUE)?),
        })
    }
}

fn column(rows: &RecordBatch, name: &str) -> Result<ArrayRef, QueryError> {
    rows.column_by_name(name)
        .cloned()
        .ok_or_else(|| QueryError::Internal(format!("column {name} is missing")))
}

fn doubles(values: &ArrayRef) -> Vec<Option<f64>> {
    values.as_primitive::<Float64Type>().iter().collect()
}

fn counts(values: &ArrayRef) -> Vec<Option<f64>> {
    values
        .as_primitive::<Int64Type>()
        .iter()
        .map(|count| count.map(|count| count as f64))
        .collect()
}
