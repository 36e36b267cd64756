//! Evaluates the conditions of a search in its first step, in the order of a lake scan.

use std::sync::{Arc, OnceLock};

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;
use datafusion::common::DFSchema;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::Expr;
use datafusion::physical_expr::conjunction_opt;
use datafusion::physical_plan::PhysicalExpr;
use datafusion::physical_plan::filter::batch_filter;

use crate::QueryError;
use crate::runtime::Scope;
use crate::scan::lake::conditions::cannot_fail;
use crate::scan::lake::words::Words;

/// The treatment of a row for which a condition fails.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnError {
    Fail,
    Match,
}

/// False if a tier, a limit or a cancellation caused the error.
pub(super) fn is_caused_by_a_value(error: &DataFusionError) -> bool {
    !Scope::current().is_ending()
        && matches!(
            QueryError::classify(error, 0, ""),
            QueryError::InvalidSql { .. }
        )
}

pub(super) struct Conditions {
    /// Those that cannot fail.
    pub(super) comparisons: Vec<Expr>,
    /// The comparisons together, then each of the others.
    steps: Vec<Arc<dyn PhysicalExpr>>,
    words: OnceLock<Option<Words>>,
}

impl Conditions {
    pub(super) fn new(state: &SessionState, filters: &[Expr], schema: &SchemaRef) -> Result<Self> {
        let schema = DFSchema::try_from(Arc::clone(schema))?;
        let (mut comparisons, mut first, mut others) = (Vec::new(), Vec::new(), Vec::new());
        for filter in filters {
            let compiled = state.create_physical_expr(filter.clone(), &schema)?;
            if cannot_fail(&compiled) {
                comparisons.push(filter.clone());
                first.push(compiled);
            } else {
                others.push(compiled);
            }
        }
        let steps = conjunction_opt(first).into_iter().chain(others).collect();
        Ok(Self {
            comparisons,
            steps,
            words: OnceLock::new(),
        })
    }

    /// The words that the comparisons require.
    pub(super) fn words(&self) -> Option<&Words> {
        let first = self
            .steps
            .first()
            .filter(|_| !self.comparisons.is_empty())?;
        self.words.get_or_init(|| Words::of(first)).as_ref()
    }

    pub(super) fn matches(&self, batch: &RecordBatch, on_error: OnError) -> Result<RecordBatch> {
        let mut steps = self.steps.iter();
        let matches = steps.try_fold(batch.clone(), |rows, step| match rows.num_rows() {
            0 => Ok(rows),
            _ => batch_filter(&rows, step),
        });
        match matches {
            Err(error) if on_error == OnError::Match && is_caused_by_a_value(&error) => {
                let (rows, half) = (batch.num_rows(), batch.num_rows() / 2);
                if half == 0 {
                    return Ok(batch.clone());
                }
                let halves = [
                    self.matches(&batch.slice(0, half), on_error)?,
                    self.matches(&batch.slice(half, rows - half), on_error)?,
                ];
                Ok(concat_batches(batch.schema_ref(), &halves)?)
            }
            result => result,
        }
    }
}
