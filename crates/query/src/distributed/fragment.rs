//! The stand-in for a stage, whose operators are encoded elsewhere.

use std::fmt;
use std::sync::{Arc, Weak};

use datafusion::common::{Result, exec_datafusion_err, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use datafusion_proto::physical_plan::{PhysicalExtensionCodec, PhysicalProtoConverterExtension};

use crate::plans::Plan;

/// Owns the stages of one query on a worker.
pub(super) trait Host: Send + Sync {
    /// Decodes a stage, and returns its number here.
    fn load(
        &self,
        stage: &[u8],
        inputs: &[Plan],
        context: &TaskContext,
    ) -> Result<(usize, Arc<PlanProperties>)>;

    fn execute(&self, stage: usize, partition: usize) -> Result<SendableRecordBatchStream>;
}

/// All operators of a stage as one. The library would encode their functions by name.
#[derive(Debug)]
pub(super) struct Fragment {
    pub(super) body: Body,
    /// The network boundaries that it reads from.
    pub(super) inputs: Vec<Plan>,
    pub(super) properties: Arc<PlanProperties>,
}

#[derive(Clone, Debug)]
pub(super) enum Body {
    Encoded(Arc<[u8]>),
    /// Weak, because the library keeps plans beyond the end of their query.
    Loaded(Weak<dyn Host>, usize),
}

pub(super) fn unless_ended<T: ?Sized>(part: &Weak<T>) -> Result<Arc<T>> {
    part.upgrade()
        .ok_or_else(|| exec_datafusion_err!("the query has ended on this node"))
}

impl DisplayAs for Fragment {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for Fragment {
    watershed_execution::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "Fragment"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        self.inputs.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, inputs: Vec<Plan>) -> Result<Plan> {
        let (body, properties) = (self.body.clone(), Arc::clone(&self.properties));
        Ok(Arc::new(Self {
            body,
            inputs,
            properties,
        }))
    }

    fn execute(&self, partition: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        match &self.body {
            Body::Encoded(_) => internal_err!("a stage was not sent to its workers"),
            Body::Loaded(host, stage) => unless_ended(host)?.execute(*stage, partition),
        }
    }
}

/// Without a host, it only encodes.
#[derive(Debug)]
pub(super) struct FragmentCodec(pub(super) Option<Weak<dyn Host>>);

impl PhysicalExtensionCodec for FragmentCodec {
    fn try_encode(
        &self,
        node: Plan,
        bytes: &mut Vec<u8>,
        _: &dyn PhysicalProtoConverterExtension,
    ) -> Result<()> {
        let Some(Fragment {
            body: Body::Encoded(stage),
            ..
        }) = node.downcast_ref()
        else {
            return internal_err!("{} is outside a stage", node.name());
        };
        bytes.extend_from_slice(stage);
        Ok(())
    }

    fn try_decode(
        &self,
        bytes: &[u8],
        inputs: &[Plan],
        context: &TaskContext,
        _: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Plan> {
        let Some(host) = &self.0 else {
            return internal_err!("only workers decode stages");
        };
        let (stage, properties) = unless_ended(host)?.load(bytes, inputs, context)?;
        Ok(Arc::new(Fragment {
            body: Body::Loaded(host.clone(), stage),
            inputs: Vec::new(),
            properties,
        }))
    }
}
