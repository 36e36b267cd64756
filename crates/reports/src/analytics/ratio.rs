//! Events of one kind for each of another, counted in one pass.

use arrow::array::RecordBatch;
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::logical_expr::{Expr, when};
use datafusion::prelude::{DataFrame, lit};
use watershed_query::QueryError;
use watershed_query::analysis::range::Range;
use watershed_query::analysis::run::{Analysis, total};
use watershed_query::analysis::source::Source;
use watershed_query::analysis::{Needs, field, filter};
use watershed_schema::proto;

use super::step::{Step, any_name};

#[derive(Debug)]
pub(crate) struct Ratio {
    a: Step,
    b: Step,
    filters: Vec<String>,
    needs: Needs,
    pub(crate) range: Range,
}

impl Ratio {
    pub(crate) fn of(request: &proto::RatioRequest, now_us: i64) -> Result<Self, QueryError> {
        let a = Step::of("a", request.a.as_ref())?;
        let b = Step::of("b", request.b.as_ref())?;
        let filters = filter::check("filters", &request.filters)?;
        Ok(Self {
            needs: field::needs(&[], filters.iter().chain(&a.filters).chain(&b.filters)),
            a,
            b,
            filters,
            range: range_of!(request, now_us)?,
        })
    }
}

impl Analysis for Ratio {
    type Fold = (u64, u64);

    fn needs(&self) -> &Needs {
        &self.needs
    }

    fn plan(&self, source: &Source) -> Result<DataFrame, QueryError> {
        let of = |error| QueryError::of(error, 0);
        let counted = |step: &Step, name| {
            Ok(count(
                when(step.condition(source)?, lit(1_i64))
                    .end()
                    .map_err(of)?,
            )
            .alias(name))
        };
        let filters = filter::all_of("filters", &self.filters, source)?;
        let conditions = self
            .range
            .condition()
            .into_iter()
            .chain(filters)
            .fold(any_name([&self.a, &self.b]), Expr::and);
        let aggregates = [counted(&self.a, "_a"), counted(&self.b, "_b")]
            .into_iter()
            .collect::<Result<Vec<_>, QueryError>>()?;
        let aggregates = aggregates.into_iter().chain(source.tallies()).collect();
        source
            .events
            .clone()
            .filter(conditions)
            .map_err(of)?
            .aggregate(Vec::new(), aggregates)
            .map_err(of)
    }

    fn take(&self, (a, b): &mut (u64, u64), rows: &RecordBatch) -> Result<(), QueryError> {
        *a += total(rows, "_a");
        *b += total(rows, "_b");
        Ok(())
    }

    fn bytes(&self, _: &(u64, u64)) -> usize {
        0
    }
}
