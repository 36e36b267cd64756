//! The operators that may travel, encoded one by one.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::{Result, internal_datafusion_err, not_impl_datafusion_err, not_impl_err};
use datafusion::execution::TaskContext;
use datafusion::physical_expr::projection::{ProjectionExpr, ProjectionExprs};
use datafusion::physical_expr_common::physical_expr::snapshot_physical_expr_opt;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::unnest::UnnestExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{ExecutionPlanProperties as _, PhysicalExpr, WindowExpr};
use datafusion_proto::physical_plan::AsExecutionPlan as _;
use datafusion_proto::physical_plan::from_proto::parse_physical_expr;
use datafusion_proto::physical_plan::to_proto::serialize_physical_expr;
use datafusion_proto::protobuf::{self, PhysicalPlanNode};
use prost::Message;
use serde::{Deserialize, Serialize};
use watershed_lake::Pinned;
use watershed_schema::{EVENT_TYPES, TenantId};

use super::shares::Share;
use crate::codec::Codec;
use crate::codec::Input;
use crate::optimizer::distinct::Distinct;
use crate::plans::{Plan, with_inputs};
use crate::scan::hot::{self, HotScan};
use crate::scan::lake::{self, portable::LakeScan};
use crate::scan::predicates::Predicates;
use crate::spill::partial::{self, InChunks};
use crate::spill::parts::{self, InParts};
use crate::spill::sort::{self, ExternalSort};
use crate::{HotTier, Progress};

pub(super) type Expr = Arc<dyn PhysicalExpr>;
/// An operator, expression or schema in DataFusion's protobuf.
type Proto = Vec<u8>;

/// The operators of a stage.
#[derive(Serialize, Deserialize)]
pub(super) enum Tree {
    /// The next of the stage's inputs.
    Input,
    /// A scan, and the number of its share.
    Scan(Scan, usize),
    Operator(Operator, Vec<Self>),
}

#[derive(Serialize, Deserialize)]
pub(super) enum Operator {
    BuiltIn(Proto),
    /// DataFusion decodes an empty projection as all columns.
    JoinWithoutColumns(Proto),
    InChunks(Proto),
    ExternalSort(Proto),
    InParts {
        operator: Box<Self>,
        keys: Vec<Vec<Proto>>,
        threads: usize,
    },
    Distinct {
        keys: Vec<Proto>,
        schema: Proto,
    },
}

/// It names no tenant: a worker reads only that of the query.
#[derive(Serialize, Deserialize)]
pub(super) struct Scan {
    schema: Proto,
    partitions: usize,
    tier: Tier,
}

#[derive(Serialize, Deserialize)]
enum Tier {
    Lake {
        table: u128,
        predicate: Option<Proto>,
        projection: Vec<(Proto, String)>,
    },
    Hot {
        from_us: Option<i64>,
        to_us: Option<i64>,
        seen_from_us: Option<i64>,
        event_types: u32,
        names: Vec<u64>,
    },
}

/// The surroundings of one query's operators on one node.
pub(super) struct Operators {
    pub(super) codec: Codec,
    pub(super) context: Arc<TaskContext>,
    pub(super) tenant: TenantId,
    pub(super) hot: Arc<dyn HotTier>,
    /// They give access to the files, whichever snapshot they are at.
    pub(super) tables: Vec<Pinned>,
    pub(super) progress: Progress,
}

/// Whether DataFusion's encoding keeps all that matters of one of its operators.
fn is_portable(node: &Plan) -> bool {
    // It drops FILTER, IGNORE NULLS and the reversal of a function, and offers no other way to see them.
    let are_plain = |windows: &[Arc<dyn WindowExpr>]| {
        let text = format!("{windows:?}");
        !["filter: Some", "ignore_nulls: true", "is_reversed: true"]
            .iter()
            .any(|mark| text.contains(mark))
    };
    if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        !aggregate.aggr_expr().iter().any(|call| call.is_reversed())
    } else if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        !join.null_aware
    } else if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>() {
        are_plain(window.window_expr())
    } else if let Some(window) = node.downcast_ref::<WindowAggExec>() {
        are_plain(window.window_expr())
    } else {
        node.is::<ProjectionExec>()
            || node.is::<FilterExec>()
            || node.is::<UnionExec>()
            || node.is::<RepartitionExec>()
            || node.is::<SortExec>()
            || node.is::<UnnestExec>()
            || node.is::<CooperativeExec>()
            || node.is::<EmptyExec>()
    }
}

fn parse<T: Message + Default>(bytes: &[u8]) -> Result<T> {
    T::decode(bytes).map_err(|error| internal_datafusion_err!("{error}"))
}

fn encode_schema(schema: &Schema) -> Result<Proto> {
    Ok(protobuf::Schema::try_from(schema)?.encode_to_vec())
}

fn decode_schema(bytes: &[u8]) -> Result<SchemaRef> {
    Ok(Arc::new(Schema::try_from(&parse::<protobuf::Schema>(
        bytes,
    )?)?))
}

impl Operators {
    /// An operator without its inputs. Fails if it may not travel.
    pub(super) fn encode(&self, node: &Plan) -> Result<Operator> {
        let keys = |keys: &Vec<Expr>| {
            keys.iter()
                .map(|key| self.encode_expr(key))
                .collect::<Result<_>>()
        };
        Ok(if let Some(chunks) = node.downcast_ref::<InChunks>() {
            Operator::InChunks(self.built_in(Arc::clone(&chunks.partial))?)
        } else if let Some(external) = node.downcast_ref::<ExternalSort>() {
            Operator::ExternalSort(self.built_in(Arc::clone(&external.sort) as _)?)
        } else if let Some(parts) = node.downcast_ref::<InParts>() {
            Operator::InParts {
                operator: Box::new(self.encode(&parts.operator)?),
                keys: parts.keys.iter().map(keys).collect::<Result<_>>()?,
                threads: node.output_partitioning().partition_count(),
            }
        } else if let Some(distinct) = node.downcast_ref::<Distinct>() {
            Operator::Distinct {
                keys: keys(&distinct.keys)?,
                schema: encode_schema(&node.schema())?,
            }
        } else if node.is::<HashJoinExec>() && node.schema().fields().is_empty() {
            Operator::JoinWithoutColumns(self.built_in(Arc::clone(node))?)
        } else {
            Operator::BuiltIn(self.built_in(Arc::clone(node))?)
        })
    }

    fn built_in(&self, node: Plan) -> Result<Proto> {
        if !is_portable(&node) {
            return not_impl_err!("{}", node.name());
        }
        let input = |(number, input): (usize, &Plan)| {
            Arc::new(Input {
                number,
                properties: Arc::clone(input.properties()),
            }) as Plan
        };
        let inputs = node.children().into_iter().enumerate().map(input).collect();
        Ok(
            PhysicalPlanNode::try_from_physical_plan(with_inputs(node, inputs)?, &self.codec)?
                .encode_to_vec(),
        )
    }

    pub(super) fn decode(&self, operator: &Operator, inputs: &[Plan]) -> Result<Plan> {
        let built_in = |bytes: &Proto| {
            let codec = Codec {
                inputs: inputs.to_vec(),
                ..self.codec.clone()
            };
            parse::<PhysicalPlanNode>(bytes)?.try_into_physical_plan(&self.context, &codec)
        };
        let keys_of = |(keys, input): (&Vec<Proto>, &Plan)| {
            keys.iter()
                .map(|key| self.decode_expr(key, &input.schema()))
                .collect::<Result<_>>()
        };
        let changed = || not_impl_datafusion_err!("an operator that decodes as another");
        Ok(match operator {
            Operator::BuiltIn(bytes) => built_in(bytes)?,
            Operator::JoinWithoutColumns(bytes) => {
                let join = built_in(bytes)?;
                let join = join.downcast_ref::<HashJoinExec>().ok_or_else(changed)?;
                Arc::new(join.with_projection(Some(Vec::new()))?)
            }
            Operator::InChunks(bytes) => partial::replace(&built_in(bytes)?).ok_or_else(changed)?,
            Operator::ExternalSort(bytes) => sort::external(
                built_in(bytes)?
                    .downcast_ref()
                    .cloned()
                    .ok_or_else(changed)?,
            ),
            Operator::InParts {
                operator,
                keys,
                threads,
            } => {
                let keys = keys
                    .iter()
                    .zip(inputs)
                    .map(keys_of)
                    .collect::<Result<_>>()?;
                parts::in_parts(self.decode(operator, inputs)?, keys, *threads)
            }
            Operator::Distinct { keys, schema } => Arc::new(Distinct::new(
                Arc::clone(&inputs[0]),
                keys_of((keys, &inputs[0]))?,
                decode_schema(schema)?,
            )),
        })
    }

    fn encode_expr(&self, expr: &Expr) -> Result<Proto> {
        // The filter that a sort updates while it runs is added again on the worker.
        let fixed = snapshot_physical_expr_opt(Arc::clone(expr))?.data;
        Ok(serialize_physical_expr(&fixed, &self.codec)?.encode_to_vec())
    }

    fn decode_expr(&self, bytes: &[u8], schema: &Schema) -> Result<Expr> {
        parse_physical_expr(&parse(bytes)?, &self.context, schema, &self.codec)
    }

    pub(super) fn encode_scan(&mut self, node: &Plan) -> Result<Scan> {
        let (schema, tier) = if let Some(HotScan { predicates, .. }) = node.downcast_ref() {
            let tier = Tier::Hot {
                from_us: predicates.from_us,
                to_us: predicates.to_us,
                seen_from_us: predicates.seen_from_us,
                event_types: predicates.type_mask(),
                names: predicates.names.clone(),
            };
            (node.schema(), tier)
        } else if let Some(LakeScan { config, pinned, .. }) = LakeScan::of(node)
            && let Some(projection) = config.file_source.projection()
            && config.output_ordering.is_empty()
        {
            self.tables.push(pinned.clone());
            let column = |column: &ProjectionExpr| {
                Ok((self.encode_expr(&column.expr)?, column.alias.clone()))
            };
            let tier = Tier::Lake {
                table: pinned.table.metadata().uuid().as_u128(),
                predicate: config
                    .file_source
                    .filter()
                    .map(|filter| self.encode_expr(&filter))
                    .transpose()?,
                projection: projection.iter().map(column).collect::<Result<_>>()?,
            };
            (Arc::clone(config.file_schema()), tier)
        } else {
            return not_impl_err!("{}", node.name());
        };
        Ok(Scan {
            schema: encode_schema(&schema)?,
            partitions: node.output_partitioning().partition_count(),
            tier,
        })
    }

    pub(super) fn decode_scan(&self, scan: &Scan, share: &Share) -> Result<Plan> {
        let (schema, tenant, progress) =
            (&decode_schema(&scan.schema)?, &self.tenant, &self.progress);
        match &scan.tier {
            Tier::Hot {
                from_us,
                to_us,
                seen_from_us,
                event_types,
                names,
            } => {
                let predicates = &Predicates {
                    from_us: *from_us,
                    to_us: *to_us,
                    seen_from_us: *seen_from_us,
                    event_types: EVENT_TYPES
                        .iter()
                        .map(|(kind, _)| *kind)
                        .filter(|kind| kind.mask() & event_types != 0)
                        .collect(),
                    names: names.clone(),
                    ..Predicates::default()
                };
                let hot = hot::Scan {
                    hot: &self.hot,
                    tenant,
                    predicates,
                    schema,
                    progress,
                };
                Ok(hot.in_partitions(&share.ranges, scan.partitions))
            }
            Tier::Lake {
                table,
                predicate,
                projection,
            } => {
                let pinned = self
                    .tables
                    .iter()
                    .find(|it| it.table.metadata().uuid().as_u128() == *table);
                let pinned = pinned
                    .ok_or_else(|| internal_datafusion_err!("the tenant has no table {table:x}"))?;
                let predicate = predicate
                    .as_ref()
                    .map(|bytes| self.decode_expr(bytes, schema))
                    .transpose()?;
                let column = |(bytes, name): &(Proto, String)| {
                    Ok(ProjectionExpr::new(self.decode_expr(bytes, schema)?, name))
                };
                let projection = ProjectionExprs::new(
                    projection.iter().map(column).collect::<Result<Vec<_>>>()?,
                );
                let lake = lake::Scan {
                    pinned,
                    tenant,
                    predicates: &Predicates::default(),
                    schema,
                    progress,
                };
                lake.rebuild(
                    &self.context.runtime_env(),
                    &share.files,
                    scan.partitions,
                    predicate,
                    &projection,
                )
            }
        }
    }

    pub(super) fn decode_tree(
        &self,
        tree: &Tree,
        shares: &[Share],
        inputs: &mut std::slice::Iter<'_, Plan>,
    ) -> Result<Plan> {
        match tree {
            Tree::Input => inputs
                .next()
                .cloned()
                .ok_or_else(|| internal_datafusion_err!("a stage lacks an input")),
            Tree::Scan(scan, share) => self.decode_scan(scan, &shares[*share]),
            Tree::Operator(operator, below) => {
                let below = below
                    .iter()
                    .map(|tree| self.decode_tree(tree, shares, inputs));
                self.decode(operator, &below.collect::<Result<Vec<_>>>()?)
            }
        }
    }
}
