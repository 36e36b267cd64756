//! A row for each person, made of timelines: the table `persons`, and the traits that are joined to events.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryBuilder, BooleanBuilder, Int64Builder, ListBuilder, RecordBatch,
    RecordBatchOptions, StringBuilder, TimestampMicrosecondBuilder,
};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::catalog::streaming::StreamingTable;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{
    Expr, LogicalPlan, TableProviderFilterPushDown, TableScan, TableType,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::{TryStreamExt as _, stream};
use watershed_schema::Kind;
use watershed_schema::arrow::data_type;

use super::packings::{Packings, has_id};
use super::reading::{ALL_TIME, Actors, IDS, Input, Meaning, Numbered, Reading};
use super::row::has_product_type;
use super::{KEY, PERSON_ID, VALUE};
use crate::hot::TIER;
use crate::packs::Who;
use crate::persons::Keys;
use crate::plans::Plan;
use crate::runtime::Scope;
use crate::scan::events::Events;
use crate::timelines::{Timeline, Wanted};
use crate::{Engine, Progress, QueryError, keys_first};

const TRAITS: &str = "traits";
const DEVICES: &str = "anonymous_ids";
const IS_USER: &str = "is_identified";
const FIGURES: [&str; 3] = ["first_seen", "last_seen", "events"];

#[derive(Clone, Debug)]
pub(super) struct PersonTable {
    engine: Engine,
    events: Events,
    schema: SchemaRef,
    /// Whether it has only the persons with traits.
    is_of_traits: bool,
    /// Whether the statement wants only users.
    is_of_users: bool,
    /// The traits that it reads.
    traits: Keys,
}

impl PersonTable {
    /// The table `persons`.
    pub(super) fn of_all(engine: &Engine, events: Events) -> Self {
        let fields = [
            Field::new(PERSON_ID, DataType::Utf8, true),
            Field::new(IS_USER, DataType::Boolean, true),
            Field::new(TRAITS, DataType::Utf8, true),
            Field::new(DEVICES, DataType::new_list(DataType::Utf8, true), true),
            Field::new("first_seen", data_type(Kind::Time), true),
            Field::new("last_seen", data_type(Kind::Time), true),
            Field::new("events", DataType::Int64, false),
        ];
        Self::of(engine, events, fields.into(), None)
    }

    /// The key of each person, and these traits.
    pub(super) fn of_traits(engine: &Engine, events: Events, keys: Keys) -> Self {
        let fields = [(KEY, DataType::Binary), (VALUE, DataType::Utf8)];
        let fields = fields.map(|(name, kind)| Field::new(name, kind, true));
        Self::of(engine, events, fields.into(), Some(keys))
    }

    fn of(engine: &Engine, mut events: Events, fields: Vec<Field>, keys: Option<Keys>) -> Self {
        (events.is_of_all_time, events.progress) = (true, Progress::default());
        Self {
            engine: engine.watched(Progress::default()),
            events,
            schema: Arc::new(Schema::new(fields)),
            is_of_traits: keys.is_some(),
            traits: keys.unwrap_or(Keys::All),
            is_of_users: false,
        }
    }

    fn has(&self, column: &str) -> bool {
        self.schema.fields().find(column).is_some()
    }

    fn inputs(&self, all: &Packings) -> Result<Vec<Input>> {
        let mut inputs = Vec::new();
        if !self.is_of_traits {
            let others = (!has_product_type()).and(has_id());
            let others = all.rows(
                &all.scan,
                others,
                None,
                vec![datafusion::prelude::col(TIER)],
            )?;
            inputs.extend([all.product(None, None)?, others].map(|one| (one, Meaning::Counted)));
        }
        if self.is_of_traits || self.has(TRAITS) {
            inputs.push((all.traits()?, Meaning::Traits));
        }
        if self.has(PERSON_ID) || self.has(DEVICES) {
            inputs.push((all.ids()?, Meaning::Ids));
        }
        let needs_events = !self.is_of_users || FIGURES.iter().any(|name| self.has(name));
        let input = |(packing, meaning)| Input {
            packing,
            wanted: Wanted {
                is_roll_call: !needs_events && matches!(meaning, Meaning::Counted),
                ..ALL_TIME
            },
            meaning,
        };
        Ok(inputs.into_iter().map(input).collect())
    }

    async fn read(&self, context: &TaskContext) -> Result<Reading> {
        let all = Packings::of(&self.engine, self.events.clone())?;
        let actors = Actors {
            are_persons: true,
            has_unknown: false,
            traits: self.traits.clone(),
        };
        let reading = Box::pin(Reading::new(&all, actors, context.memory_pool())).await;
        let mut reading = reading.map_err(passed_on)?;
        let read = Box::pin(reading.read(&all, self.inputs(&all)?)).await;
        read.map(|()| reading).map_err(passed_on)
    }

    fn next(&self, reading: &mut Reading) -> Result<Option<RecordBatch>> {
        let mut rows = Rows::default();
        let has_more = reading.next(&mut |person, texts| {
            if person.who == Who::User || !self.is_of_users {
                rows.add(person, texts);
            }
            Ok(0)
        });
        let options = RecordBatchOptions::new().with_row_count(Some(rows.count));
        let columns = self.schema.fields().iter().map(|field| rows.finish(field));
        let batch = RecordBatch::try_new_with_options(
            Arc::clone(&self.schema),
            columns.collect(),
            &options,
        );
        Ok(has_more.map_err(passed_on)?.then_some(batch?))
    }
}

/// Lets the table `persons` read only the traits that an optimized plan names, if it takes nothing but paths of them.
pub(crate) fn with_used_traits(plan: LogicalPlan) -> Result<LogicalPlan> {
    let changed = plan.transform_up(|node| {
        let is_reader = matches!(node, LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_));
        let (mut below, mut path, mut exprs) = (&node, Vec::new(), Vec::new());
        while is_reader
            && (path.is_empty()
                || matches!(
                    below,
                    LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_)
                ))
        {
            exprs.push(below);
            below = below.inputs()[0];
            path.push(0);
        }
        let LogicalPlan::TableScan(scan) = below else {
            return Ok(Transformed::no(node));
        };
        let table = source_as_provider(&scan.source).ok().filter(|_| is_reader);
        let table = table.and_then(|table| table.downcast_ref::<PersonTable>().cloned());
        let Some(mut table) = table.filter(|table| !table.is_of_traits) else {
            return Ok(Transformed::no(node));
        };
        table.traits = Keys::default();
        for expr in exprs.into_iter().flat_map(LogicalPlan::expressions) {
            add_traits(&expr, &mut table.traits)?;
        }
        let scan = LogicalPlan::TableScan(TableScan {
            source: provider_as_source(Arc::new(table)),
            ..scan.clone()
        });
        keys_first::changed(node, &path, &|_| Ok(scan.clone())).map(Transformed::yes)
    });
    Ok(changed?.data)
}

fn add_traits(expr: &Expr, keys: &mut Keys) -> Result<()> {
    let is_traits = |part: &Expr| {
        part.try_as_col()
            .is_some_and(|column| column.name() == TRAITS)
    };
    let visited = expr.apply(|part| {
        if let Expr::ScalarFunction(call) = part
            && matches!(call.name(), "json_get" | "json_number")
            && let [json, path] = &call.args[..]
            && let Some(Some(path)) = path.as_literal().and_then(ScalarValue::try_as_str)
            && is_traits(json)
        {
            keys.add(path.split('.').next().unwrap_or_default());
            return Ok(TreeNodeRecursion::Jump);
        }
        if is_traits(part)
            || matches!(
                part,
                Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_)
            )
        {
            *keys = Keys::All;
        }
        Ok(TreeNodeRecursion::Continue)
    });
    visited.map(drop)
}

/// The errors after which a query starts again keep their kind.
pub(super) fn passed_on(error: QueryError) -> DataFusionError {
    match error {
        QueryError::Memory { message, .. } => DataFusionError::ResourcesExhausted(message),
        QueryError::Hot(cause) => DataFusionError::External(Box::new(cause)),
        QueryError::Lake(cause) if cause.is_retryable() => {
            DataFusionError::External(Box::new(cause))
        }
        other => Scope::current().fail(other),
    }
}

#[derive(Default)]
struct Rows {
    count: usize,
    /// The traits of the last person.
    pairs: Vec<u32>,
    keys: BinaryBuilder,
    ids: StringBuilder,
    are_users: BooleanBuilder,
    traits: StringBuilder,
    devices: ListBuilder<StringBuilder>,
    first: TimestampMicrosecondBuilder,
    last: TimestampMicrosecondBuilder,
    events: Int64Builder,
}

impl Rows {
    fn add(&mut self, person: &Timeline, texts: &mut Numbered) {
        texts.traits_of(person, &mut self.pairs);
        let times = person.events.iter().map(|one| one.at_us);
        let ids = person.notes.iter().filter(|note| note.steps == IDS);
        let mut devices = Vec::from_iter(ids.clone().map(|note| note.mark).filter(|id| *id != 0));
        devices.sort_unstable();
        devices.dedup();
        let user = ids.map(|note| note.label).find(|id| *id != 0);
        let id = user.or(devices.first().copied());
        let text = |id| texts.labels.text(id);
        self.count += 1;
        self.keys.append_value(person.key.0);
        self.ids.append_option(id.and_then(text));
        self.are_users.append_value(person.who == Who::User);
        self.traits.append_option(texts.traits.json(&self.pairs));
        (self.devices).append_option((!devices.is_empty()).then(|| devices.into_iter().map(text)));
        self.first.append_option(times.clone().min());
        self.last.append_option(times.max());
        self.events.append_value(person.events.len() as i64);
    }

    fn finish(&mut self, field: &Field) -> ArrayRef {
        let times = |all: &mut TimestampMicrosecondBuilder| {
            all.finish().with_data_type(field.data_type().clone())
        };
        match field.name().as_str() {
            KEY => Arc::new(self.keys.finish()),
            PERSON_ID => Arc::new(self.ids.finish()),
            IS_USER => Arc::new(self.are_users.finish()),
            TRAITS | VALUE => Arc::new(self.traits.finish()),
            DEVICES => Arc::new(self.devices.finish()),
            "first_seen" => Arc::new(times(&mut self.first)),
            "last_seen" => Arc::new(times(&mut self.last)),
            _ => Arc::new(self.events.finish()),
        }
    }
}

impl PartitionStream for PersonTable {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let table = self.clone();
        let rows = stream::once(Box::pin(async move {
            let mut reading = table.read(&context).await?;
            let batches = std::iter::from_fn(move || table.next(&mut reading).transpose());
            Ok::<_, DataFusionError>(stream::iter(batches))
        }));
        Box::pin(RecordBatchStreamAdapter::new(
            Arc::clone(&self.schema),
            rows.try_flatten(),
        ))
    }
}

#[async_trait]
impl TableProvider for PersonTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        _: Option<usize>,
    ) -> Result<Plan> {
        let mut table = self.clone();
        let mut columns = filters.iter().filter_map(Expr::try_as_col);
        table.is_of_users = columns.any(|column| column.name() == IS_USER);
        if let Some(wanted) = projection {
            table.schema = Arc::new(self.schema.project(wanted)?);
        }
        let rows = StreamingTable::try_new(Arc::clone(&table.schema), vec![Arc::new(table)])?;
        rows.scan(state, None, &[], None).await
    }
}
