//! Columns of `events` that are computed when they are read, and the table `persons`.
//!
//! A column exists only for a request that names it, so `SELECT *` does not pay for it, and it is
//! answered for rows of any age.

mod deferred;
pub(crate) mod dimensions;
pub(crate) mod missed;
mod needs;
pub(crate) mod numbered;
pub(crate) mod packings;
mod person_id;
mod person_table;
mod read_links;
pub(crate) mod reading;
pub(crate) mod row;
pub mod visits;

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::{JoinType, Result};
use datafusion::datasource::provider_as_source;
use datafusion::functions_aggregate::expr_fn::{array_agg, bool_or, count, max, min};
use datafusion::logical_expr::{Expr, ExprFunctionExt as _, LogicalPlanBuilder, when};
use datafusion::prelude::{DataFrame, coalesce, col, lit};
use watershed_schema::{COMPUTED, Column, EventType, TenantId};

use crate::functions::{ID_KEY, JSON_GET};
use crate::persons::{Keys, latest_traits};
use crate::runtime::{self, Scope};
use crate::{Engine, Optimization, QueryError};

pub(crate) use deferred::DeferredLinks;
pub use needs::Needs;
use person_id::{Resolver, scanned};
use person_table::PersonTable;
pub(crate) use person_table::with_used_traits;

pub(crate) const PERSON_ID: &str = "person_id";
pub(crate) const PERSON: &str = "person";
const GROUP_ID: &str = "group_id";
const GROUP: &str = "group";

/// The computed columns. The first four depend on other events.
pub(crate) const NAMES: &[&str] = &{
    let (mut names, mut at) = ([""; COMPUTED.len()], 0);
    while at < names.len() {
        names[at] = COMPUTED[at].name;
        at += 1;
    }
    names
};

/// The columns of a table that is joined to the events.
const KEY: &str = "_key";
const VALUE: &str = "_value";

impl Engine {
    /// Adds the needed columns to a scan of the tenant's events.
    pub(crate) async fn with_computed(
        &self,
        tenant: &TenantId,
        needs: &Needs,
        events: DataFrame,
        deferred: Option<&DeferredLinks>,
    ) -> Result<DataFrame, QueryError> {
        if needs.is_empty() {
            return Ok(events);
        }
        let of = |error| QueryError::of(error, self.limits.memory_bytes);
        let mut events = events;
        if needs.reads_other_events() {
            let resolver = Resolver::of(self, tenant, &events, deferred).await?;
            let mut traits = None;
            // A join of the links needs the memory.
            if needs.has(PERSON) && resolver.has_links && reads_packs(needs) {
                let (events, _) = scanned(tenant, &events)?;
                traits = Some(PersonTable::of_traits(
                    self,
                    events,
                    needs.person_keys.clone(),
                ));
            }
            let all = resolver.with_person_id(events);
            events = all
                .and_then(|all| with_persons(all, needs, traits))
                .map_err(of)?;
            // `person` and `group` bring their ids with them.
            if !needs.taken.is_empty() {
                let taken = needs
                    .taken
                    .iter()
                    .map(|name| datafusion::common::Column::new_unqualified(*name));
                events = events.drop_columns(&Vec::from_iter(taken)).map_err(of)?;
            }
        }
        let (mut added, mut needs) = (Vec::new(), needs.clone());
        needs
            .fingerprints
            .retain(|_| self.reads_earlier_fingerprints);
        for name in NAMES.iter().filter(|name| needs.has(name)) {
            added.extend(
                row::value(name, &needs)
                    .map_err(of)?
                    .map(|value| value.alias(*name)),
            );
        }
        extended(events, added).map_err(of)
    }

    /// The table `persons` for a scan of the tenant's events.
    pub(crate) async fn persons(
        &self,
        tenant: &TenantId,
        events: DataFrame,
        needs: &Needs,
        deferred: Option<&DeferredLinks>,
    ) -> Result<Arc<dyn TableProvider>, QueryError> {
        if reads_packs(needs) {
            return Ok(Arc::new(PersonTable::of_all(
                self,
                scanned(tenant, &events)?.0,
            )));
        }
        let resolver = Resolver::of(self, tenant, &events, deferred).await?;
        let persons = persons(&resolver).map(DataFrame::into_view);
        persons.map_err(|error| QueryError::of(error, self.limits.memory_bytes))
    }
}

/// Whether persons come from packs. A few are looked up instead, and the texts of packs cannot spill.
pub(crate) fn reads_packs(needs: &Needs) -> bool {
    !needs.names_persons
        && !Scope::current().is_spilling()
        && runtime::applies(Optimization::PreparedPacks)
}

fn column(column: Column) -> Expr {
    col(column.name())
}

/// Whether an event is a Segment call of this type.
fn is_call(name: &str) -> Expr {
    let is_track = column(Column::EventType).eq(lit(EventType::Track.as_str()));
    is_track.and(column(Column::EventName).eq(lit(name)))
}

fn extended(rows: DataFrame, added: impl IntoIterator<Item = Expr>) -> Result<DataFrame> {
    let all = rows.schema().columns().into_iter().map(Expr::Column);
    let all: Vec<_> = all.chain(added).collect();
    rows.select(all)
}

fn with_persons(all: DataFrame, needs: &Needs, table: Option<PersonTable>) -> Result<DataFrame> {
    let latest = |call, key: Expr, json: Expr, keys: &Keys| {
        let calls = all.clone().filter(is_call(call))?;
        calls.aggregate(vec![key.alias(KEY)], vec![merged(json, keys).alias(VALUE)])
    };
    let traits = || column(Column::Traits);
    let mut events = all.clone();
    if let Some(table) = table {
        let table = LogicalPlanBuilder::scan("_traits", provider_as_source(Arc::new(table)), None)?;
        let table = DataFrame::new(all.clone().into_parts().0, table.build()?);
        events = joined(
            events,
            ID_KEY.call(vec![col(PERSON_ID)]),
            table,
            col(VALUE).alias(PERSON),
        )?;
    } else if needs.has(PERSON) {
        let table = latest("identify", col(PERSON_ID), traits(), &needs.person_keys)?;
        events = joined(events, col(PERSON_ID), table, col(VALUE).alias(PERSON))?;
    }
    if needs.has(GROUP_ID) || needs.has(GROUP) {
        let group = || column(Column::ResourceId);
        let order = [Column::Timestamp, Column::Sequence].map(|by| column(by).sort(true, true));
        let last = datafusion::functions_aggregate::expr_fn::last_value(group(), order.into());
        let calls = all.clone().filter(is_call("group"))?;
        let members = calls.aggregate(vec![col(PERSON_ID).alias(KEY)], vec![last.alias(VALUE)])?;
        let own = coalesce(vec![
            when(is_call("group"), group()).end()?,
            JSON_GET.call(vec![column(Column::Context), lit("groupId")]),
            col(VALUE),
        ]);
        events = joined(events, col(PERSON_ID), members, own.alias(GROUP_ID))?;
    }
    if needs.has(GROUP) {
        let key = column(Column::ResourceId);
        let table = latest("group", key, traits(), &needs.group_keys)?;
        events = joined(events, col(GROUP_ID), table, col(VALUE).alias(GROUP))?;
    }
    Ok(events)
}

/// The latest value of each key of these JSON objects.
fn merged(json: Expr, keys: &Keys) -> Expr {
    let order = [Column::Timestamp, Column::Sequence].map(column);
    latest_traits(keys.clone()).call([json].into_iter().chain(order).collect())
}

/// The events with one more column, made of the row of `table` whose key equals their `key`.
fn joined(events: DataFrame, key: Expr, table: DataFrame, added: Expr) -> Result<DataFrame> {
    let kept = events.schema().columns().into_iter().map(Expr::Column);
    let columns: Vec<_> = kept.chain([added]).collect();
    // The left side of a join is the one that is held in memory.
    let both = table.join_on(events, JoinType::Right, [col(KEY).eq(key)])?;
    both.select(columns)
}

fn persons(resolver: &Resolver) -> Result<DataFrame> {
    let real = |id| resolver.real(column(id));
    let ids = array_agg(real(Column::AnonymousId)).distinct();
    let ids = ids
        .filter(real(Column::AnonymousId).is_not_null())
        .build()?;
    let traits = when(is_call("identify"), column(Column::Traits)).end()?;
    let columns = vec![
        bool_or(real(Column::ActorId).is_not_null()).alias("is_identified"),
        merged(traits, &Keys::All).alias("traits"),
        ids.alias("anonymous_ids"),
        min(column(Column::Timestamp)).alias("first_seen"),
        max(column(Column::Timestamp)).alias("last_seen"),
        count(lit(1_i64)).alias("events"),
    ];
    (resolver.with_person_id(resolver.all_time.clone())?)
        .filter(col(PERSON_ID).is_not_null())?
        .aggregate(vec![col(PERSON_ID)], columns)
}
