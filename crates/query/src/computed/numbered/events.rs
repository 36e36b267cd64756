//! A scan of product events that reads packs. It returns them person by person, and those without one last.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, Int32Array, Int64Array, RecordBatch, StringArray, TimestampMicrosecondArray,
};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::streaming::StreamingTable;
use datafusion::common::{DataFusionError, Result};
use datafusion::datasource::provider_as_source;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, when};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use datafusion::prelude::{col, lit};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use watershed_schema::Column;

use super::{Held, PERSON_OF};
use crate::Engine;
use crate::computed::column;
use crate::computed::dimensions::{names_only, of_dimensions};
use crate::computed::packings::{DIMENSIONS, Packings, between, no_text};
use crate::computed::person_table::passed_on;
use crate::computed::reading::{Actors, Input, Meaning, Reading};
use crate::computed::row::PRODUCT_TYPES;
use crate::functions::arena::Texts;
use crate::hot::TIER;
use crate::packs::Who;
use crate::persons::Keys;
use crate::scan::events::Events;
use crate::scan::predicates::{Predicates, one_of};
use crate::timelines::{Entry, Wanted};

/// With more names, it reads the packs of all.
const NAMES_MAX: usize = 16;

/// The replacement of a scan and of the filter above it.
pub(super) struct Scan {
    pub(super) plan: LogicalPlan,
    table: Table,
}

#[derive(Clone, Debug)]
struct Table {
    engine: Engine,
    events: Events,
    schema: SchemaRef,
    predicates: Predicates,
    /// A condition on the dimensions, and the names that it allows.
    wanted: Expr,
    names: Option<BTreeSet<String>>,
    /// The dimensions that an entry has as its label and its mark.
    texts: Vec<String>,
    has_unknown: bool,
}

impl Scan {
    /// It takes a scan of events and the nodes above it.
    pub(super) fn of(engine: &Engine, nodes: &[&LogicalPlan]) -> Result<Option<Self>> {
        let [
            LogicalPlan::TableScan(scan),
            LogicalPlan::Filter(filter),
            above @ ..,
        ] = nodes
        else {
            return Ok(None);
        };
        let reader = (above.iter()).find(|node| !matches!(node, LogicalPlan::SubqueryAlias(_)));
        let events = Events::of(scan).filter(|events| events.subset.is_none());
        let (Some(reader), Some(events), None) = (reader, events, scan.fetch) else {
            return Ok(None);
        };
        let ids = [Column::ActorId, Column::AnonymousId].map(column);
        let is_person = |expr: &Expr| matches!(expr, Expr::ScalarFunction(call) if call.name() == PERSON_OF && call.args == ids);
        let (mut wanted, mut times, mut has_unknown) = (Vec::new(), Vec::new(), true);
        for part in split_conjunction(&filter.predicate) {
            match (of_dimensions(part), unnormalize_col(part.clone())) {
                (Some(own), _) => wanted.push(own),
                (_, Expr::IsNotNull(tested)) if is_person(&tested) => has_unknown = false,
                (_, own) if names_only(&own, &[Column::Timestamp.name()]) => times.push(own),
                _ => return Ok(None),
            }
        }
        let exprs = [reader.expressions(), times.clone()].concat();
        let used = BTreeSet::from_iter(
            exprs
                .iter()
                .flat_map(Expr::column_refs)
                .map(|one| one.name()),
        );
        let (mut fields, mut texts) = (Vec::new(), Vec::new());
        for field in scan.projected_schema.fields() {
            let name = field.name().as_str();
            fields.push(match Held::in_scan(name) {
                _ if !used.contains(name) => continue,
                Held::User | Held::Device => Field::new(name, DataType::Int64, true),
                Held::Same if name != Column::Timestamp.name() => {
                    texts.push(name.to_owned());
                    Field::clone(field)
                }
                _ => Field::clone(field),
            });
        }
        if !used.contains(Column::AnonymousId.name())
            || !used.contains(Column::ActorId.name())
            || texts.len() > 2
            || !texts.iter().all(|name| DIMENSIONS.contains(&name.as_str()))
        {
            return Ok(None);
        }
        let mut lists = wanted.iter().filter_map(one_of);
        let names =
            lists.find(|(name, all)| *name == Column::EventName.name() && all.len() <= NAMES_MAX);
        let table = Table {
            engine: engine.clone(),
            events,
            schema: Arc::new(Schema::new(fields)),
            predicates: Predicates::of(&[&wanted[..], &times].concat()),
            names: names.map(|(_, all)| all.into_iter().map(str::to_owned).collect()),
            wanted: conjunction(wanted).unwrap_or(lit(true)),
            texts,
            has_unknown,
        };
        let rows =
            StreamingTable::try_new(Arc::clone(&table.schema), vec![Arc::new(table.clone())])?;
        let rows = rows.with_sort_order(vec![column(Column::ActorId).sort(true, false)]);
        let source = provider_as_source(Arc::new(rows));
        let mut plan = LogicalPlanBuilder::scan(scan.table_name.clone(), source, None)?;
        if let Some(times) = conjunction(times) {
            plan = plan.filter(times)?;
        }
        let plan = plan.build()?;
        Ok(Some(Self { plan, table }))
    }

    /// Whether the packs of product events have all of its rows.
    pub(super) async fn is_complete(&self) -> Result<bool> {
        let Table {
            predicates, names, ..
        } = &self.table;
        let types = &predicates.event_types;
        let is_product = !types.is_empty() && types.iter().all(|one| PRODUCT_TYPES.contains(one));
        if !is_product && names.is_none() {
            return Ok(false);
        }
        let all = Packings::of(&self.table.engine, self.table.events.clone())?;
        let range = between(predicates.from_us, predicates.to_us);
        if range.is_none() {
            // Other engines can write rows without a time.
            let (_, files) = all
                .product_files(Predicates::default())
                .await
                .map_err(passed_on)?;
            if files
                .iter()
                .any(|file| file.statistics.times_us().is_none())
            {
                return Ok(false);
            }
        }
        let names = BTreeSet::from_iter(names.iter().flatten().map(String::as_str));
        Ok(is_product || all.absent_from_others(names.clone(), range).await? == names)
    }
}

/// Events with the number of their person.
#[derive(Default)]
struct Rows {
    persons: Vec<i64>,
    entries: Vec<Entry>,
    last_person: i64,
    unknown: Vec<Entry>,
}

impl Table {
    async fn read(&self, context: &TaskContext) -> Result<Reading> {
        let all = Packings::of(&self.engine, self.events.clone())?;
        let Predicates { from_us, to_us, .. } = self.predicates;
        let [label, mark] = [0, 1].map(|at| self.texts.get(at).map_or_else(no_text, col));
        let steps = when(self.wanted.clone(), lit(0_i64)).end()?;
        let compiled = all.compiled(&DIMENSIONS, vec![steps, label, mark, col(TIER)])?;
        let names = match &self.names {
            Some(names) => Vec::from_iter(names.iter().map(|name| Some(name.as_str()))),
            None => vec![None],
        };
        let mut inputs = Vec::new();
        for name in names {
            inputs.push(Input {
                packing: all.product(name, between(from_us, to_us))?,
                meaning: Meaning::Events(Some(compiled.clone())),
                wanted: Wanted::within(from_us, to_us),
            });
        }
        let actors = Actors {
            are_persons: true,
            has_unknown: self.has_unknown,
            traits: Keys::default(),
        };
        let reading = Box::pin(Reading::new(&all, actors, context.memory_pool())).await;
        let mut reading = reading.map_err(passed_on)?;
        let read = Box::pin(reading.read(&all, inputs)).await;
        read.map(|()| reading).map_err(passed_on)
    }

    /// The events of the next persons, or none after the last.
    fn next(
        &self,
        reading: &mut Reading,
        rows: &mut Rows,
        size: usize,
    ) -> Result<Vec<RecordBatch>> {
        rows.persons.clear();
        rows.entries.clear();
        let mut has_more = true;
        while has_more && rows.entries.len() < size {
            let read = reading.next(&mut |person, _| {
                if person.who == Who::Unknown {
                    rows.unknown.extend_from_slice(&person.events);
                } else {
                    rows.last_person += 1;
                    rows.entries.extend_from_slice(&person.events);
                    rows.persons.resize(rows.entries.len(), rows.last_person);
                }
                // The columns are a copy.
                Ok(2 * (rows.entries.capacity() + rows.unknown.capacity()) * size_of::<Entry>())
            });
            has_more = read.map_err(passed_on)?;
        }
        let texts = &reading.texts.labels;
        if rows.entries.is_empty() {
            let last = rows
                .unknown
                .split_off(rows.unknown.len().saturating_sub(size));
            let batch = (!last.is_empty())
                .then(|| self.batch(Int64Array::new_null(last.len()), &last, texts));
            return batch.into_iter().collect();
        }
        let parts = rows.persons.chunks(size).zip(rows.entries.chunks(size));
        parts
            .map(|(persons, entries)| self.batch(persons.to_vec().into(), entries, texts))
            .collect()
    }

    fn batch(&self, persons: Int64Array, entries: &[Entry], texts: &Texts) -> Result<RecordBatch> {
        let persons: ArrayRef = Arc::new(persons);
        let column = |field: &Arc<Field>| -> ArrayRef {
            let all = entries.iter();
            match Column::from_name(field.name()) {
                Some(Column::ActorId | Column::AnonymousId) => Arc::clone(&persons),
                Some(Column::Timestamp) => {
                    let times =
                        TimestampMicrosecondArray::from_iter_values(all.map(|one| one.at_us));
                    Arc::new(times.with_data_type(field.data_type().clone()))
                }
                Some(Column::Shard) => {
                    Arc::new(Int32Array::from_iter_values(all.map(|one| one.shard)))
                }
                Some(Column::Sequence) => {
                    Arc::new(Int64Array::from_iter_values(all.map(|one| one.seq)))
                }
                _ => {
                    let is_label = self.texts.first() == Some(field.name());
                    let own =
                        all.map(|one| texts.text(if is_label { one.label } else { one.mark }));
                    Arc::new(StringArray::from_iter(own))
                }
            }
        };
        let columns = self.schema.fields().iter().map(column).collect();
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }
}

impl PartitionStream for Table {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let (table, size) = (self.clone(), context.session_config().batch_size());
        let rows = stream::once(Box::pin(async move {
            let (mut reading, mut rows) = (table.read(&context).await?, Rows::default());
            let next = std::iter::from_fn(move || {
                let batches = table.next(&mut reading, &mut rows, size);
                (!batches.as_ref().is_ok_and(Vec::is_empty)).then_some(batches)
            });
            let batches = stream::iter(next).map_ok(|all| stream::iter(all).map(Ok));
            Ok::<_, DataFusionError>(batches.try_flatten())
        }));
        let schema = Arc::clone(&self.schema);
        Box::pin(RecordBatchStreamAdapter::new(schema, rows.try_flatten()))
    }
}
