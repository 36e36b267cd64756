//! The stand-in for an input that is encoded elsewhere.

use std::fmt;
use std::sync::Arc;

use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};

use crate::plans::Plan;

/// A numbered input of an operator or of a stage. It cannot run.
#[derive(Debug)]
pub struct Input {
    pub number: usize,
    pub properties: Arc<PlanProperties>,
}

impl DisplayAs for Input {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[Stage {}]", self.number)
    }
}

impl ExecutionPlan for Input {
    crate::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "Input"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        Vec::new()
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Plan>) -> Result<Plan> {
        Ok(self)
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("input {} was not connected", self.number)
    }
}
