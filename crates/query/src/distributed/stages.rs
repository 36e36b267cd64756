//! Cuts a finished plan into stages.
//!
//! An operator that treats each partition by itself can run on all workers, with the partitions of
//! their shares. An exchange by hash becomes a shuffle between them. The largest subtrees of such
//! operators become stages, and everything else stays on the coordinator.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{NullEquality, Result, not_impl_err};
use datafusion::physical_expr::conjunction;
use datafusion::physical_expr::expressions::{Column, IsNotNullExpr};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{
    Distribution, ExecutionPlanProperties as _, Partitioning, PlanProperties, displayable,
    replace_children_if_necessary,
};
use datafusion_distributed::{NetworkBoundaryExt as _, NetworkCoalesceExec, NetworkShuffleExec};
use watershed_lake::Pinned;
use watershed_schema::TenantId;

use super::fragment::{Body, Fragment};
use super::operators::{Expr, Operators, Tree};
use super::shares::{Scanned, Share};
use crate::codec::Codec;
use crate::codec::Input;
use crate::codec::encode;
use crate::optimizer::distinct::Distinct;
use crate::persons::Links;
use crate::plans::{self, Plan, with_inputs};
use crate::runtime::check_cancelled;
use crate::session::Executable;
use crate::spill::parts::InParts;
use crate::spill::sort::ExternalSort;
use crate::{Engine, Nodes, Progress};

/// Sending this many bytes of links costs about as much as a row of the query.
const LINK_BYTES_PER_ROW: u64 = 16;

pub(super) struct Stages {
    /// The coordinator's operators, over network boundaries and their stages.
    pub(super) plan: Plan,
    /// The scans that the workers share.
    pub(super) scans: Vec<Scanned>,
    pub(super) tables: Vec<Pinned>,
    pub(super) links: Option<Arc<Links>>,
    /// For `EXPLAIN`.
    pub(super) text: String,
}

impl Stages {
    pub(super) fn of(
        engine: &Engine,
        tenant: &TenantId,
        query: &Executable,
        workers: usize,
    ) -> Result<Self> {
        let operators = Operators {
            codec: Codec::new(None),
            context: Arc::clone(&query.context),
            tenant: tenant.clone(),
            hot: Arc::clone(&engine.hot),
            tables: Vec::new(),
            progress: Progress::default(),
        };
        let mut cutter = Cutter {
            operators,
            workers,
            scans: Vec::new(),
            texts: Vec::new(),
            gathered: Vec::new(),
        };
        let mut plan = Arc::clone(&query.plan);
        if partitions(&plan) > 1 {
            plan = Arc::new(CoalescePartitionsExec::new(plan));
        }
        let plan = cutter.on_coordinator(plan)?;
        let mut numbers = cutter.gathered.into_iter();
        let shown = Arc::clone(&plan).transform_down(|node| {
            let Some(number) = node.is_network_boundary().then(|| numbers.next()).flatten() else {
                return Ok(Transformed::no(node));
            };
            let input = Input {
                number,
                properties: Arc::clone(node.properties()),
            };
            Ok(Transformed::new(
                Arc::new(input) as Plan,
                true,
                TreeNodeRecursion::Jump,
            ))
        })?;
        cutter.texts.push(format!(
            "On this node:\n{}",
            displayable(&*shown.data).indent(false)
        ));
        Ok(Self {
            plan,
            scans: cutter.scans,
            tables: cutter.operators.tables,
            links: cutter.operators.codec.links.get().cloned(),
            text: cutter.texts.join("\n"),
        })
    }

    /// Whether the workers get enough of the work.
    pub(super) fn pay(&self, nodes: &dyn Nodes, rows_min: u64) -> bool {
        let rows: u64 = self.scans.iter().map(|scan| scan.weight(nodes)).sum();
        let link_bytes = self.links.as_ref().map_or(0, |links| links.bytes() as u64);
        !self.scans.is_empty() && rows.saturating_sub(link_bytes / LINK_BYTES_PER_ROW) >= rows_min
    }
}

struct Cutter {
    operators: Operators,
    workers: usize,
    scans: Vec<Scanned>,
    /// One for each finished stage.
    texts: Vec<String>,
    /// The numbers of the stages that the coordinator reads.
    gathered: Vec<usize>,
}

/// The lower part of a stage.
struct Partial {
    tree: Tree,
    /// As a worker will decode it.
    decoded: Plan,
    /// The network boundaries below it.
    inputs: Vec<Plan>,
}

fn partitions(plan: &Plan) -> usize {
    plan.output_partitioning().partition_count()
}

fn columns(plan: &Plan) -> Vec<(Expr, String)> {
    let column =
        |(at, name): (usize, &String)| (Arc::new(Column::new(name, at)) as Expr, name.clone());
    plan.schema()
        .fields()
        .iter()
        .map(|field| field.name())
        .enumerate()
        .map(column)
        .collect()
}

/// An exchange whose consumers do not rely on an order.
fn is_unordered_exchange(node: &Plan) -> bool {
    node.is::<RepartitionExec>() && node.output_ordering().is_none()
}

/// Whether the result is still right if there are further partitions on other nodes.
fn works_by_partition(node: &Plan) -> bool {
    if node.is::<SortExec>() || node.is::<ExternalSort>() {
        return partitions(node) > 1;
    }
    // A single partition satisfies any requirement, but only on a single node.
    let mut inputs = node
        .input_distribution_requirements()
        .into_per_child()
        .into_iter()
        .zip(node.children());
    node.fetch().is_none()
        && (!node.is::<RepartitionExec>() || is_unordered_exchange(node))
        && inputs.all(|(required, input)| match required {
            Distribution::UnspecifiedDistribution => true,
            Distribution::SinglePartition => false,
            _ => matches!(input.output_partitioning(), Partitioning::Hash(_, 2..)),
        })
}

/// An input of a join without the rows that cannot match. A shuffle would send them all to one node.
fn without_null_keys(node: &Plan, side: usize, input: &Plan) -> Result<Plan> {
    let operator = node
        .downcast_ref::<InParts>()
        .map_or(node, |parts| &parts.operator);
    let join = operator.downcast_ref::<HashJoinExec>().filter(|join| {
        join.null_equality() == NullEquality::NullEqualsNothing
            && <[bool; 2]>::from(join.join_type().on_lr_is_preserved())[side]
    });
    let Some(join) = join else {
        return Ok(Arc::clone(input));
    };
    let keys = join
        .on()
        .iter()
        .map(|(left, right)| [left, right][side])
        .filter(|key| key.is::<Column>());
    let condition =
        conjunction(keys.map(|key| Arc::new(IsNotNullExpr::new(Arc::clone(key))) as Expr));
    let filtered = |rows: &Plan| {
        FilterExec::try_new(condition, Arc::clone(rows)).map(|it| Arc::new(it) as Plan)
    };
    match input.downcast_ref::<RepartitionExec>() {
        Some(exchange) => with_inputs(Arc::clone(input), vec![filtered(exchange.input())?]),
        None => filtered(input),
    }
}

impl Cutter {
    fn on_coordinator(&mut self, node: Plan) -> Result<Plan> {
        check_cancelled()?;
        let takes_any_partitions = node.is::<CoalescePartitionsExec>()
            || node.is::<SortPreservingMergeExec>()
            || node.is::<InParts>()
            || is_unordered_exchange(&node);
        let mut inputs = Vec::new();
        for input in node.children() {
            inputs.push(
                match takes_any_partitions.then(|| self.gather(input)).flatten() {
                    Some(gathered) => gathered,
                    None => self.on_coordinator(Arc::clone(input))?,
                },
            );
        }
        replace_children_if_necessary(node, inputs)
    }

    /// The partitions of a subtree from all workers, if it can run there.
    fn gather(&mut self, node: &Plan) -> Option<Plan> {
        let (scans, stages) = (self.scans.len(), self.texts.len());
        let gathered = self.on_workers(node).and_then(|partial| {
            let properties = PlanProperties::clone(node.properties())
                .with_partitioning(Partitioning::UnknownPartitioning(partitions(node)));
            let stage = self.finish(partial, Arc::new(properties), "sent to this node")?;
            NetworkCoalesceExec::try_new(stage, self.workers, 1)
        });
        match gathered {
            Ok(gathered) if self.scans.len() > scans => {
                self.gathered.push(self.texts.len());
                return Some(Arc::new(gathered));
            }
            Ok(_) => {}
            Err(reason) => tracing::debug!(%reason, "a part of a plan is not distributed"),
        }
        self.scans.truncate(scans);
        self.texts.truncate(stages);
        None
    }

    fn on_workers(&mut self, node: &Plan) -> Result<Partial> {
        check_cancelled()?;
        if !works_by_partition(node) {
            return not_impl_err!("{} needs all rows", node.name());
        }
        if let Some(scanned) = Scanned::of(node)? {
            let scan = self.operators.encode_scan(node)?;
            let decoded = self.operators.decode_scan(&scan, &Share::default())?;
            if decoded.schema() != node.schema() {
                return not_impl_err!("a scan that decodes with other columns");
            }
            let tree = Tree::Scan(scan, self.scans.len());
            self.scans.push(scanned);
            return Ok(Partial {
                tree,
                decoded,
                inputs: Vec::new(),
            });
        }
        let inputs = node
            .children()
            .into_iter()
            .enumerate()
            .map(|(side, input)| self.on_workers(&without_null_keys(node, side, input)?));
        let mut inputs = inputs.collect::<Result<Vec<_>>>()?;
        if let Some(exchange) = node.downcast_ref::<RepartitionExec>()
            && let Partitioning::Hash(keys, count) = exchange.partitioning()
        {
            return self.shuffle(inputs.remove(0), keys, *count);
        }
        // These two bring equal keys together within a node, so those must first reach the same one.
        if let Some(parts) = node.downcast_ref::<InParts>() {
            let shuffled = inputs
                .into_iter()
                .zip(&parts.keys)
                .map(|(input, keys)| self.shuffle(input, keys, partitions(node)));
            inputs = shuffled.collect::<Result<_>>()?;
        } else if node.is::<Distinct>() {
            let keys = Vec::from_iter(columns(node).into_iter().map(|(key, _)| key));
            let on_each = self.add(node, inputs)?;
            let shuffled = self.shuffle(on_each, &keys, partitions(node))?;
            let again = Distinct::new(Arc::clone(&shuffled.decoded), keys, node.schema());
            return self.add(&(Arc::new(again) as Plan), vec![shuffled]);
        }
        self.add(node, inputs)
    }

    /// Puts an operator on top of its inputs, if a worker would decode the same operator.
    fn add(&self, node: &Plan, below: Vec<Partial>) -> Result<Partial> {
        let operator = self.operators.encode(node)?;
        let decoded = Vec::from_iter(below.iter().map(|input| Arc::clone(&input.decoded)));
        let decoded = self.operators.decode(&operator, &decoded)?;
        let [before, after] = [node, &decoded].map(|it| displayable(&**it).one_line().to_string());
        if before != after
            || decoded.schema() != node.schema()
            || partitions(&decoded) != partitions(node)
        {
            return not_impl_err!("{before} decodes as {after}");
        }
        // An order may rely on a column being constant, which is not known after a shuffle.
        for (order, input) in decoded
            .required_input_ordering()
            .into_iter()
            .zip(decoded.children())
        {
            if let Some(order) = order
                && !input
                    .equivalence_properties()
                    .ordering_satisfy_requirement(order.into_single())?
            {
                return not_impl_err!("{} lacks its order", node.name());
            }
        }
        let (trees, inputs): (_, Vec<_>) = below
            .into_iter()
            .map(|input| (input.tree, input.inputs))
            .unzip();
        Ok(Partial {
            tree: Tree::Operator(operator, trees),
            decoded,
            inputs: inputs.concat(),
        })
    }

    fn project(&self, input: Partial, wanted: Vec<(Expr, String)>) -> Result<Partial> {
        if wanted.len() == input.decoded.schema().fields().len() {
            return Ok(input);
        }
        let node: Plan = Arc::new(ProjectionExec::try_new(wanted, Arc::clone(&input.decoded))?);
        self.add(&node, vec![input])
    }

    /// Ends a stage, and begins one in which equal keys are in the same of each worker's `count` partitions.
    fn shuffle(&mut self, input: Partial, keys: &[Expr], count: usize) -> Result<Partial> {
        let names = Vec::from_iter(keys.iter().map(ToString::to_string)).join(", ");
        // The library encodes the keys, so they must not call functions.
        let (kept, mut keys) = (columns(&input.decoded), keys.to_vec());
        let mut sent = kept.clone();
        for key in keys.iter_mut().filter(|key| !key.is::<Column>()) {
            let name = format!("_shuffle_key_{}", sent.len());
            let column = Arc::new(Column::new(&name, sent.len()));
            sent.push((std::mem::replace(key, column), name));
        }
        let input = self.project(input, sent)?;
        let schema = input.decoded.schema();
        let properties = plans::unordered(Arc::clone(&schema), partitions(&input.decoded));
        let stage = self.finish(input, properties, &format!("shuffled by {names}"))?;
        let exchange = RepartitionExec::try_new(stage, Partitioning::Hash(keys, count))?;
        let received = Partial {
            tree: Tree::Input,
            decoded: Arc::new(Input {
                number: self.texts.len(),
                properties: plans::unordered(schema, count),
            }),
            inputs: vec![Arc::new(NetworkShuffleExec::try_new(
                Arc::new(exchange),
                self.workers,
            )?)],
        };
        self.project(received, kept)
    }

    fn finish(
        &mut self,
        stage: Partial,
        properties: Arc<PlanProperties>,
        destination: &str,
    ) -> Result<Plan> {
        let (number, operators) = (
            self.texts.len() + 1,
            displayable(&*stage.decoded).indent(false),
        );
        self.texts.push(format!(
            "Stage {number} on {} nodes, {destination}:\n{operators}",
            self.workers
        ));
        Ok(Arc::new(Fragment {
            body: Body::Encoded(encode(&stage.tree)?.into()),
            inputs: stage.inputs,
            properties,
        }))
    }
}
