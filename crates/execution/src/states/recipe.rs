//! The computation from a scan of the lake to a partial aggregate, apart from its files and times.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Result, not_impl_datafusion_err, not_impl_err};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::execution::TaskContext;
use datafusion::logical_expr::{Operator, Volatility};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Column as ColumnExpr, lit};
use datafusion::physical_expr::projection::ProjectionExprs;
use datafusion::physical_expr::scalar_subquery::ScalarSubqueryExpr;
use datafusion::physical_expr::{
    PhysicalExpr, ScalarFunctionExpr, conjunction_opt, split_conjunction,
};
use datafusion::physical_plan::ExecutionPlan as _;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion_proto::physical_plan::DefaultPhysicalProtoConverter;
use datafusion_proto::physical_plan::to_proto::{
    serialize_physical_aggr_expr, serialize_physical_expr,
};
use datafusion_proto::protobuf::physical_expr_node::ExprType;
use prost::Message as _;
use watershed_lake::Pinned;
use watershed_schema::TenantId;
use xxhash_rust::xxh3::xxh3_128;

use super::times::Times;
use crate::codec::{Codec, encode};
use crate::packs::aggregate::Packer;
use crate::plans::{self, Plan};
use crate::scan::lake::Scan;
use crate::scan::lake::portable::{FilePart, LakeScan};
use crate::scan::lake::words::{column, constant};
use crate::scan::predicates::Predicates;
use crate::{Optimization, Progress, runtime};

type Expr = Arc<dyn PhysicalExpr>;

/// An operator that treats each row by itself.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// With the columns that it keeps, unless these are all.
    Filter(Expr, Option<Vec<usize>>),
    Project(ProjectionExprs),
}

impl Step {
    pub(super) fn of(node: &Plan) -> Option<Self> {
        if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
            return Some(Self::Project(projection.projection_expr().clone()));
        }
        let filter = node.downcast_ref::<FilterExec>()?;
        let kept = filter.projection().as_ref().map(|kept| kept.to_vec());
        (node.fetch().is_none()).then(|| Self::Filter(Arc::clone(filter.predicate()), kept))
    }

    fn over(&self, input: Plan) -> Result<Plan> {
        Ok(match self {
            Self::Project(columns) => {
                Arc::new(ProjectionExec::try_new(columns.iter().cloned(), input)?)
            }
            Self::Filter(condition, kept) => {
                let filter = FilterExecBuilder::new(Arc::clone(condition), input);
                Arc::new(filter.apply_projection(kept.clone())?.build()?)
            }
        })
    }
}

#[derive(Clone, Debug)]
pub(super) struct Recipe {
    pub(super) tenant: TenantId,
    /// The hash of all of it, and the length of what was hashed.
    pub(super) key: (u128, usize),
    /// The hash without `partition`.
    pub(super) shared_key: u128,
    /// The condition for one value of the first group. One scan can then prepare the states of all values.
    pub(super) partition: Option<Expr>,
    /// The columns of a state.
    pub(super) schema: SchemaRef,
    scanned: SchemaRef,
    conditions: Vec<Expr>,
    projection: ProjectionExprs,
    steps: Vec<Step>,
    groups: PhysicalGroupBy,
    calls: Vec<Arc<AggregateFunctionExpr>>,
    filters: Vec<Option<Expr>>,
    aggregated: SchemaRef,
}

impl Recipe {
    /// Fails if the result depends on more than the rows. With `drops_dynamic`, the filters that other
    /// operators fill in while they run are left out.
    pub(super) fn of(
        scan: &LakeScan<'_>,
        steps: Vec<Step>,
        partial: &AggregateExec,
        context: &TaskContext,
        drops_dynamic: bool,
    ) -> Result<(Self, Times)> {
        let (source, mut times) = (&scan.config.file_source, Times::default());
        let predicate = source.filter();
        let conditions = predicate
            .iter()
            .flat_map(split_conjunction)
            // A dynamic filter reaches another node as this constant.
            .filter(|one| !lit(true).eq(*one))
            .filter(|one| !(times.take(one) || drops_dynamic && plans::is_dynamic(one)));
        let mut conditions = Vec::from_iter(conditions.cloned());
        let first = partial.group_expr().expr().first().map(|(group, _)| group);
        let partition = conditions
            .iter()
            .find(|one| value_in(one, first).is_some())
            .cloned();
        let name = partition.as_ref().and_then(|one| value_in(one, first));
        conditions.retain(|one| partition.as_ref() != Some(one));
        let projection = source.projection().cloned();
        let mut recipe = Self {
            tenant: scan.tenant.clone(),
            key: (0, 0),
            shared_key: 0,
            partition: partition.clone(),
            schema: partial.schema(),
            scanned: Arc::clone(scan.config.file_schema()),
            conditions,
            projection: projection.ok_or_else(|| not_impl_datafusion_err!("no projection"))?,
            steps,
            groups: partial.group_expr().clone(),
            calls: partial.aggr_expr().to_vec(),
            filters: partial.filter_expr().to_vec(),
            aggregated: partial.input_schema(),
        };
        let text = recipe.description(context)?;
        recipe.shared_key = xxh3_128(&text);
        recipe.key = match name {
            Some(name) => (recipe.key_for(name), text.len() + name.len()),
            None => (recipe.shared_key, text.len()),
        };
        Ok((recipe, times))
    }

    /// The packer, if its states are packs. These hardly shrink when they are compressed.
    pub(super) fn packer(&self) -> Option<&Packer> {
        Packer::of(&self.calls)
    }

    /// The bounds that a scan of one slice applies, of those that cut it.
    pub(super) fn applied(&self, times: Times) -> Times {
        match self.packer() {
            Some(packer) if packer.may_exceed_range => Times::default(),
            _ => times,
        }
    }

    /// The key of the same recipe with this value.
    pub(super) fn key_for(&self, value: &str) -> u128 {
        xxh3_128(&[&self.shared_key.to_le_bytes()[..], value.as_bytes()].concat())
    }

    fn description(&self, context: &TaskContext) -> Result<Vec<u8>> {
        let codec = Codec::new(None);
        let of_expr = |expr: &Expr| {
            if expr.exists(|part| Ok(varies(part)))? {
                return not_impl_err!("{expr} may vary");
            }
            Ok(serialize_physical_expr(&without_aliases(expr)?, &codec)?.encode_to_vec())
        };
        let of_all = |all: &[Expr]| all.iter().map(of_expr).collect::<Result<Vec<_>>>();
        let of_columns = |all: &ProjectionExprs| of_all(&Vec::from_iter(all.expr_iter()));
        let mut steps = Vec::new();
        for step in &self.steps {
            steps.push(match step {
                Step::Filter(condition, kept) => (Some((of_expr(condition)?, kept)), Vec::new()),
                Step::Project(columns) => (None, of_columns(columns)?),
            });
        }
        let mut calls = Vec::new();
        for (call, filter) in self.calls.iter().zip(&self.filters) {
            let operands = call.all_expressions();
            let operands = of_all(&[operands.args, operands.order_by_exprs].concat())?;
            let converter = DefaultPhysicalProtoConverter {};
            let mut encoded = serialize_physical_aggr_expr(Arc::clone(call), &codec, &converter)?;
            // These have the aliases.
            if let Some(ExprType::AggregateExpr(call)) = &mut encoded.expr_type {
                (call.expr, call.human_display) = Default::default();
            }
            let filter = of_all(filter.as_slice())?;
            calls.push((
                encoded.encode_to_vec(),
                operands,
                call.is_reversed(),
                filter,
            ));
        }
        let scan = (of_all(&self.conditions)?, of_columns(&self.projection)?);
        let groups = of_all(&self.groups.input_exprs())?;
        if codec.links.get().is_some() {
            return not_impl_err!("persons change with later events");
        }
        let zone = &context.session_config().options().execution.time_zone;
        // An engine that is compared with another one must compute its own states.
        let switches = Vec::from_iter(Optimization::ALL.iter().map(|one| runtime::is_on(*one)));
        Ok(encode(&(
            (
                self.tenant.as_str(),
                zone,
                switches,
                self.partition.is_some(),
            ),
            scan,
            steps,
            groups,
            calls,
        ))?)
    }

    /// The plan for the state of these rows.
    pub(super) fn over_rows(
        &self,
        pinned: &Pinned,
        parts: &[FilePart],
        times: Times,
        context: &TaskContext,
    ) -> Result<Plan> {
        let scan = Scan {
            pinned,
            tenant: &self.tenant,
            predicates: &Predicates::default(),
            schema: &self.scanned,
            progress: &Progress::default(),
        };
        let conditions = times.conditions(&self.scanned)?.into_iter();
        let predicate = conjunction_opt(
            conditions.chain(self.partition.iter().chain(&self.conditions).cloned()),
        );
        let rows = scan.rebuild(
            &context.runtime_env(),
            parts,
            1,
            predicate,
            &self.projection,
        )?;
        let rows = (self.steps.iter()).try_fold(rows, |rows, step| step.over(rows))?;
        self.aggregate(
            AggregateMode::Partial,
            self.groups.clone(),
            self.filters.clone(),
            rows,
        )
    }

    /// The plan that merges states into one.
    pub(super) fn over_states(&self, states: Vec<RecordBatch>) -> Result<Plan> {
        let states = MemorySourceConfig::try_new_exec(&[states], Arc::clone(&self.schema), None)?;
        let (groups, filters) = (self.groups.as_final(), vec![None; self.calls.len()]);
        self.aggregate(AggregateMode::PartialReduce, groups, filters, states)
    }

    fn aggregate(
        &self,
        mode: AggregateMode,
        groups: PhysicalGroupBy,
        filters: Vec<Option<Expr>>,
        input: Plan,
    ) -> Result<Plan> {
        let (calls, schema) = (self.calls.clone(), Arc::clone(&self.aggregated));
        Ok(Arc::new(AggregateExec::try_new(
            mode, groups, calls, filters, input, schema,
        )?))
    }
}

/// The optimizer numbers its aliases through the whole statement. Their positions identify them too.
fn without_aliases(expr: &Expr) -> Result<Expr> {
    let nameless = Arc::clone(expr).transform_up(|part| {
        Ok(match part.downcast_ref::<ColumnExpr>() {
            Some(column) if column.name().starts_with("__") => {
                Transformed::yes(Arc::new(ColumnExpr::new("", column.index())) as Expr)
            }
            _ => Transformed::no(part),
        })
    });
    Ok(nameless?.data)
}

/// The text in `column = '…'`, if that is the column of a group.
fn value_in<'a>(condition: &'a Expr, group: Option<&Expr>) -> Option<&'a str> {
    let binary = condition.downcast_ref::<BinaryExpr>()?;
    let is_group = column(binary.left())? == column(group?)?;
    constant(binary.right()).filter(|_| is_group && *binary.op() == Operator::Eq)
}

fn varies(expr: &Expr) -> bool {
    let call = expr.downcast_ref::<ScalarFunctionExpr>();
    call.is_some_and(|call| call.fun().signature().volatility != Volatility::Immutable)
        || expr.is_volatile_node()
        || expr.is::<ScalarSubqueryExpr>()
        || expr.snapshot_generation() != 0
}
