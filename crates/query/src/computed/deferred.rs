//! Reads the links of a statement after it is optimized, so that a lookup reads only its own.
//!
//! **Invariant:** a plan gets the owner of every anonymous id that decides the person of a row which
//! meets the conditions of its scan. If those ids are many or unknown, it gets all links.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use arrow::array::AsArray as _;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::datasource::provider_as_source;
use datafusion::execution::{FunctionRegistry as _, SendableRecordBatchStream};
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableScan, lit};
use futures::TryStreamExt as _;
use parking_lot::Mutex;
use watershed_schema::Column;

use super::column;
use super::read_links::{self, Kind};
use crate::persons::{ID_BYTES_MAX, Links, PlanLinks};
use crate::scan::events::Events;
use crate::scan::predicates::Predicates;
use crate::session::Planner;
use crate::{Engine, Optimization, Progress, QueryError, functions, runtime};

/// The most anonymous ids and scans of a lookup.
const IDS_MAX: usize = 1_024;
const SCANS_MAX: usize = 4;
/// A scan that selects more rows with an anonymous id is no lookup.
const ROWS_MAX: usize = 50_000;
/// Lookups are slow in files whose index lacks the ids. All links take longer, but only once.
const TIME_MAX: Duration = Duration::from_secs(5);
/// A slice has so many blocks. A file of less than one has no word index.
const SLICE_BLOCKS: u64 = 16;

type Ids = BTreeSet<String>;

/// The links that a planned statement still lacks.
#[derive(Default)]
pub(crate) struct DeferredLinks {
    wanted: Mutex<Option<(Box<Events>, PlanLinks)>>,
    is_off: AtomicBool,
}

impl DeferredLinks {
    /// Forgets the plan of an earlier attempt.
    pub(crate) fn begin(&self) {
        *self.wanted.lock() = None;
    }

    /// Lets the next plan read its links first, and join them if they do not fit. False if it did so already.
    pub(crate) fn turn_off(&self) -> bool {
        !self.is_off.swap(true, Relaxed)
    }

    /// The place for the links of these events.
    pub(super) fn of(&self, events: &Events) -> Option<PlanLinks> {
        let new = || (Box::new(events.clone()), PlanLinks::default());
        (!self.is_off.load(Relaxed))
            .then(|| Arc::clone(&self.wanted.lock().get_or_insert_with(new).1))
    }

    /// Gives the plan all links.
    pub(crate) async fn read_all(&self, engine: &Engine) -> Result<(), QueryError> {
        let wanted = self.wanted.lock().take();
        if let Some((events, place)) = wanted.filter(|(_, place)| place.get().is_none()) {
            let links = Box::pin(engine.links(*events)).await?;
            place.get_or_init(|| links);
        }
        Ok(())
    }

    /// Gives an optimized plan its links, and turns its conditions on `person_id` into lookups of ids.
    pub(crate) async fn resolve(
        &self,
        engine: &Engine,
        planner: &Planner,
        plan: LogicalPlan,
    ) -> Result<LogicalPlan, QueryError> {
        let Some((mut events, place)) = self.wanted.lock().clone() else {
            return Ok(plan);
        };
        events.progress = Progress::default();
        let mut lookup = Lookup {
            engine,
            planner,
            events: &events,
            devices: BTreeMap::new(),
        };
        if events.pending.is_none()
            && events.subset.is_none()
            && runtime::is_on(Optimization::KeysFirst)
            && let Ok(Some(links)) =
                tokio::time::timeout(TIME_MAX, Box::pin(lookup.run(&plan))).await
            && runtime::applies(Optimization::KeysFirst)
        {
            place.get_or_init(|| links);
        }
        self.read_all(engine).await?;
        if lookup.devices.is_empty() || !runtime::applies(Optimization::KeysFirst) {
            return Ok(plan);
        }
        let plan = plan.transform_up_with_subqueries(|node| lookup.restricted(node));
        Ok(plan.map_err(QueryError::internal)?.data)
    }
}

/// Its steps return `None` after an error too: the general path reports it, if it meets it.
struct Lookup<'a> {
    engine: &'a Engine,
    planner: &'a Planner,
    /// Of all time.
    events: &'a Events,
    /// For the persons that a scan names, the anonymous ids that may be theirs.
    devices: BTreeMap<Vec<String>, Ids>,
}

impl Lookup<'_> {
    /// The links of the plan, unless it is better to use all.
    async fn run(&mut self, plan: &LogicalPlan) -> Option<Arc<Links>> {
        let scans = scans(plan)?;
        if !names_persons(plan) {
            return Some(self.engine.link_cache.empty().links);
        }
        for (scan, events) in &scans {
            let mut predicates = Predicates::of(&scan.filters);
            let persons = std::mem::take(&mut predicates.persons);
            if !persons.is_empty()
                && !self.devices.contains_key(&persons)
                && has_index(events, &predicates).await
            {
                let devices = self.devices_of(&persons).await?;
                self.devices.insert(persons, devices);
            }
        }
        let linking = Predicates {
            not_null: vec![Column::AnonymousId],
            ..Predicates::default()
        };
        // Panels and rules run again and again.
        if self.engine.frame.is_some()
            || self.engine.has_links(self.events).await
            || !has_index(self.events, &linking).await
        {
            return None;
        }
        let mut ids = Ids::new();
        for (scan, events) in scans {
            match self.devices.get(&Predicates::of(&scan.filters).persons) {
                Some(devices) => self.add(&mut ids, devices.iter().map(String::as_str))?,
                None => Box::pin(self.add_selected(&mut ids, scan, events)).await?,
            }
        }
        let mut links = self.engine.link_cache.empty().links;
        if !ids.is_empty() {
            for kind in Kind::ALL {
                let mut rows = self.link_rows(kind, one_of(kind.parts().0, &ids)).await?;
                while let Some(batch) = rows.try_next().await.ok()? {
                    read_links::add(&mut links, &batch);
                }
            }
        }
        Some(links)
    }

    /// Adds the ids that can have an owner.
    fn add<'a>(&self, ids: &mut Ids, more: impl Iterator<Item = &'a str>) -> Option<()> {
        for id in more {
            if id.len() <= ID_BYTES_MAX
                && !ids.contains(id)
                && !self.engine.placeholders().contains(id)
            {
                ids.insert(id.to_owned());
            }
        }
        (ids.len() <= IDS_MAX).then_some(())
    }

    async fn link_rows(
        &self,
        kind: Kind,
        mut condition: Expr,
    ) -> Option<SendableRecordBatchStream> {
        if matches!(kind, Kind::Alias) {
            // These skip files and blocks.
            let has_word = functions::registry().udf("has_word").ok()?;
            condition = condition
                .and(column(Column::Data).is_not_null())
                .and(has_word.call(vec![column(Column::EventName), lit("alias")]));
        }
        Box::pin(self.engine.link_rows(self.events.clone(), kind, condition))
            .await
            .ok()
    }

    /// An anonymous id without an owner is a person too.
    async fn devices_of(&self, persons: &[String]) -> Option<Ids> {
        let mut ids =
            (persons.len() <= IDS_MAX).then(|| Ids::from_iter(persons.iter().cloned()))?;
        for kind in Kind::ALL {
            let mut rows = self
                .link_rows(kind, one_of(column(Column::ActorId), persons))
                .await?;
            while let Some(batch) = rows.try_next().await.ok()? {
                self.add(
                    &mut ids,
                    batch.column(0).as_string_opt::<i32>()?.iter().flatten(),
                )?;
            }
        }
        Some(ids)
    }

    /// Adds the anonymous ids of the rows without a user that a scan may select.
    async fn add_selected(
        &self,
        ids: &mut Ids,
        mut scan: TableScan,
        mut events: Events,
    ) -> Option<()> {
        let [user, device] = [Column::ActorId, Column::AnonymousId].map(column);
        events.progress = Progress::default();
        scan.filters = unnormalize_cols(scan.filters.into_iter().filter(is_known));
        scan.filters.push(device.clone().is_not_null());
        (scan.source, scan.fetch) = (provider_as_source(Arc::new(events)), None);
        let all = conjunction(scan.filters.clone())?;
        let rows = LogicalPlanBuilder::from(LogicalPlan::TableScan(scan)).filter(all);
        let plan = rows
            .and_then(|rows| rows.project([user, device])?.build())
            .ok()?;
        let (mut batches, mut rows_left) = (
            self.planner.eager(&plan).await.ok()?.execute().ok()?,
            ROWS_MAX,
        );
        while let Some(batch) = batches.try_next().await.ok()? {
            rows_left = rows_left.checked_sub(batch.num_rows())?;
            let [users, devices] = [0, 1].map(|at| batch.column(at).as_string_opt::<i32>());
            let pairs = users?.iter().zip(devices?);
            let anonymous =
                pairs.filter(|(user, _)| self.engine.placeholders().real(*user).is_none());
            self.add(ids, anonymous.filter_map(|(_, device)| device))?;
        }
        Some(())
    }

    /// Adds a condition that follows from the scan's persons, and that the word index can check.
    fn restricted(&self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::TableScan(mut scan) = node else {
            return Ok(Transformed::no(node));
        };
        let persons = Predicates::of(&scan.filters).persons;
        let Some(devices) = self.devices.get(&persons).filter(|_| reads_devices(&scan)) else {
            return Ok(Transformed::no(LogicalPlan::TableScan(scan)));
        };
        let condition = one_of(column(Column::ActorId), &persons)
            .or(one_of(column(Column::AnonymousId), devices));
        scan.filters.push(condition.clone());
        let rows = LogicalPlanBuilder::from(LogicalPlan::TableScan(scan));
        rows.filter(condition)?.build().map(Transformed::yes)
    }
}

fn one_of<'a>(id: Expr, values: impl IntoIterator<Item = &'a String>) -> Expr {
    id.in_list(values.into_iter().map(lit).collect(), false)
}

fn reads_devices(scan: &TableScan) -> bool {
    scan.projected_schema
        .has_column_with_unqualified_name(Column::AnonymousId.name())
}

/// The scans whose rows may need links. `None` if they are many, or if a view hides some.
fn scans(plan: &LogicalPlan) -> Option<Vec<(TableScan, Events)>> {
    let (mut scans, mut has_view) = (Vec::new(), false);
    let visited = plan.apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            has_view |= scan.source.get_logical_plan().is_some();
            let events = Events::of(scan).filter(|_| reads_devices(scan));
            scans.extend(events.map(|events| (scan.clone(), events)));
        }
        Ok(TreeNodeRecursion::Continue)
    });
    (visited.is_ok() && !has_view && scans.len() <= SCANS_MAX).then_some(scans)
}

/// False if the optimizer has left no use of the links.
fn names_persons(plan: &LogicalPlan) -> bool {
    let is_person =
        |part: &Expr| Ok(matches!(part, Expr::ScalarFunction(call) if call.name() == "person_of"));
    let visited = plan.apply_with_subqueries(|node| {
        node.apply_expressions(|expr| {
            Ok(match expr.exists(is_person)? {
                true => TreeNodeRecursion::Stop,
                false => TreeNodeRecursion::Continue,
            })
        })
    });
    !matches!(visited, Ok(TreeNodeRecursion::Continue))
}

/// Whether a condition selects the same rows each time, and without links.
fn is_known(condition: &Expr) -> bool {
    let is_open = |part: &Expr| {
        Ok(match part {
            Expr::ScalarFunction(call) if call.name() == "person_of" => true,
            Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_) => true,
            _ => part.is_volatile_node(),
        })
    };
    !condition.exists(is_open).unwrap_or(true)
}

/// Whether one of the files is long enough for a word index.
async fn has_index(events: &Events, predicates: &Predicates) -> bool {
    let Some(table) = events.tables().first() else {
        return false;
    };
    let rows_min = table.slice_rows_max() / SLICE_BLOCKS;
    let selected = events.select(predicates).await;
    selected.is_ok_and(|mut selected| {
        selected
            .take_files()
            .iter()
            .any(|(_, file)| file.rows >= rows_min)
    })
}
