//! Adds `person_id` to events: from the links in memory or, if those do not fit, by a join that can spill.

use std::sync::Arc;

use datafusion::common::{Result, ScalarValue, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::functions::string::expr_fn::octet_length;
use datafusion::functions_aggregate::expr_fn::first_value;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, ScalarUDF};
use datafusion::prelude::{DataFrame, coalesce, col, lit};
use watershed_schema::{Column, TenantId};

use super::read_links::Kind;
use super::{DeferredLinks, KEY, PERSON_ID, VALUE, column, extended, joined};
use crate::persons::{ID_BYTES_MAX, person_of};
use crate::scan::events::Events;
use crate::{Engine, Progress, QueryError};

pub(super) struct Resolver {
    /// The function of `actor_id` and `anonymous_id`.
    person: ScalarUDF,
    pub(super) has_links: bool,
    /// The same events, whatever the range of a panel or a rule is.
    pub(super) all_time: DataFrame,
}

/// The events of a plain scan, and the name of its table.
pub(super) fn scanned(
    tenant: &TenantId,
    scan: &DataFrame,
) -> Result<(Events, TableReference), QueryError> {
    let scanned = match scan.logical_plan() {
        LogicalPlan::TableScan(scan) => Events::of(scan).map(|it| (it, scan.table_name.clone())),
        _ => None,
    };
    let scanned = scanned.filter(|(events, _)| events.tenant == *tenant);
    scanned.ok_or_else(|| QueryError::internal("not a scan of events"))
}

impl Resolver {
    /// A resolver with at least the links of these events.
    pub(super) async fn of(
        engine: &Engine,
        tenant: &TenantId,
        events: &DataFrame,
        deferred: Option<&DeferredLinks>,
    ) -> Result<Self, QueryError> {
        let (mut scanned, name) = scanned(tenant, events)?;
        let (links, has_links) = match deferred.and_then(|deferred| deferred.of(&scanned)) {
            Some(links) => (links, true),
            None => match Box::pin(engine.links(scanned.clone())).await {
                Err(QueryError::Links) => (Arc::new(engine.link_cache.empty().links.into()), false),
                links => (Arc::new(links?.into()), true),
            },
        };
        (scanned.is_of_all_time, scanned.progress) = (true, Progress::default());
        let scan = LogicalPlanBuilder::scan(name, provider_as_source(Arc::new(scanned)), None);
        let plan = scan.and_then(LogicalPlanBuilder::build);
        let (state, _) = events.clone().into_parts();
        Ok(Self {
            person: person_of(links),
            has_links,
            all_time: DataFrame::new(state, plan.map_err(QueryError::internal)?),
        })
    }

    /// The id, unless it is a placeholder.
    pub(super) fn real(&self, id: Expr) -> Expr {
        self.person.call(vec![id, lit(ScalarValue::Utf8(None))])
    }

    pub(super) fn with_person_id(&self, events: DataFrame) -> Result<DataFrame> {
        let (user, device) = (column(Column::ActorId), column(Column::AnonymousId));
        if self.has_links {
            return extended(
                events,
                [self.person.call(vec![user, device]).alias(PERSON_ID)],
            );
        }
        let person = coalesce(vec![self.real(user), col(VALUE), self.real(device)]);
        let key = column(Column::AnonymousId);
        joined(events, key, self.owners()?, person.alias(PERSON_ID))
    }

    /// Each anonymous id with the user of its earliest link.
    fn owners(&self) -> Result<DataFrame> {
        let may_link = |id: Expr| {
            let is_short = octet_length(id.clone()).lt_eq(lit(ID_BYTES_MAX as i64));
            is_short.and(self.real(id).is_not_null())
        };
        let links = |kind: Kind| {
            let ((anonymous, is_of_kind), user) = (kind.parts(), column(Column::ActorId));
            let links = is_of_kind
                .and(may_link(user.clone()))
                .and(may_link(anonymous.clone()));
            let columns = [anonymous.alias(KEY), user, column(Column::Timestamp)];
            self.all_time.clone().filter(links)?.select(columns)
        };
        let order = [Column::Timestamp, Column::ActorId].map(|by| column(by).sort(true, false));
        let owner = first_value(column(Column::ActorId), order.into()).alias(VALUE);
        let all = links(Kind::BothIds)?.union(links(Kind::Alias)?)?;
        all.aggregate(vec![col(KEY)], vec![owner])
    }
}
