//! The usage of tenants (`docs/reference/usage.md`).
//!
//! Stored events are counted in the lake's files, by way of its ledgers, and in the logs above its
//! watermark, so they equal SQL's counts. Received ones come from the meters of the nodes.

mod ledgers;
mod quota;
mod recorder;
mod sources;

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use watershed_access::{Access, Caller, Refusal};
use watershed_actors::now_us;
use watershed_query::{QueryError, UsageSource};
use watershed_schema::TenantId;
use watershed_schema::proto::{LargestResponse, UsageRequest, UsageResponse, UsageRow};
use watershed_supervision::boxed;
use watershed_usage::{Counts, Day, Tally};

use crate::Service;
use crate::failure::Failures;
pub(crate) use quota::Quotas;
use quota::Use;
pub(crate) use recorder::load_meter;
use sources::Reading;
pub(crate) use sources::Sources;

const DAYS_DEFAULT: i64 = 30;
const DAYS_MAX: i64 = 1_831;
const ROWS_MAX: usize = 100_000;
const FIELDS: [&str; 4] = ["tenant", "day", "type", "service"];

impl Service {
    /// The events and bytes of the caller's tenant, or of all.
    #[boxed]
    pub async fn usage(
        &self,
        caller: &Caller,
        request: UsageRequest,
    ) -> Result<UsageResponse, Refusal> {
        let tenant = match request.all_tenants {
            true => caller.require(Access::ClusterAdmin).map(|()| None)?,
            false => Some(caller.tenant_for(Access::Query)?),
        };
        let today = Day::of(now_us());
        let last = day("to", &request.to)?.unwrap_or(today);
        let first = day("from", &request.from)?.unwrap_or(last.before(DAYS_DEFAULT - 1));
        if !(0..DAYS_MAX).contains(&(last.0 - first.0)) {
            return Err(Refusal::Invalid(format!(
                "from, to: {first} to {last} is not a range of 1 to {DAYS_MAX} days"
            )));
        }
        let by = Vec::from_iter(
            request
                .by
                .split(',')
                .map(str::trim)
                .filter(|name| !name.is_empty()),
        );
        if let Some(name) = by.iter().find(|name| !FIELDS.contains(name)) {
            return Err(Refusal::Invalid(format!(
                "by: \"{name:.40}\" is not one of {}",
                FIELDS.join(", ")
            )));
        }
        self.allow_many_queries();
        let Reading { tally, silent } =
            Box::pin(self.read_usage(caller, &(first..=last), tenant.as_ref())).await?;
        let rows = rows(
            &tally,
            FIELDS.map(|name| by.is_empty() || by.contains(&name)),
            caller.is_operator(),
        );
        if rows.len() > ROWS_MAX {
            return Err(Refusal::Invalid(format!(
                "by: the result has {} rows, limit {ROWS_MAX}; name fewer fields or days",
                rows.len()
            )));
        }
        let mut warnings = self.quota_warnings(&tally.part(&(today..=today), &[]), today)?;
        if silent > 0 {
            warnings.push(format!("{silent} of the nodes did not answer, so the latest received and dropped events may be missing"));
        }
        Ok(UsageResponse { rows, warnings })
    }

    /// The tenants that the caller may query and that store events of the last 30 days, by name.
    #[boxed]
    pub async fn tenants(&self, caller: &Caller) -> Result<Vec<String>, Refusal> {
        caller.require(Access::Catalog)?;
        let (today, only) = (Day::of(now_us()), caller.only_tenant());
        let days = today.before(DAYS_DEFAULT - 1)..=today;
        let reading = Box::pin(self.read_usage(caller, &days, only.as_ref())).await?;
        let stored = (reading.tally.iter()).filter(|(_, counts)| counts.stored.events > 0);
        let mut names = BTreeSet::from_iter(stored.map(|(key, _)| key.tenant));
        names
            .retain(|name| TenantId::new(name).is_ok_and(|tenant| caller.may_query(Some(&tenant))));
        Ok(names.into_iter().map(str::to_owned).collect())
    }

    /// The largest attributes, log patterns and metrics of the caller's tenant in the last 24 hours.
    #[boxed]
    pub async fn largest(&self, caller: &Caller) -> Result<LargestResponse, Refusal> {
        self.allow_many_queries();
        self.report(
            caller,
            |reader| async move { reader.largest(now_us()).await },
        )
        .await
    }

    /// The caller's right to the tenant, or to all for `None`, is not checked here.
    pub(crate) async fn read_usage(
        &self,
        caller: &Caller,
        days: &std::ops::RangeInclusive<Day>,
        tenant: Option<&TenantId>,
    ) -> Result<Reading, Refusal> {
        self.check_lake(caller).await?;
        let reading = self.usage_sources.read(days, tenant).await;
        reading.map_err(|error| Failures::of(caller).query(&error))
    }

    fn quota_warnings(&self, tally: &Tally, today: Day) -> Result<Vec<String>, Refusal> {
        let (view, settings, mut warnings) =
            (self.parts.node.cluster(), self.settings(), Vec::new());
        let mut names = Vec::from_iter(tally.iter().map(|(key, _)| key.tenant));
        names.dedup();
        for tenant in names
            .into_iter()
            .filter_map(|name| TenantId::new(name).ok())
        {
            let limits = self
                .policies
                .of(&view, &tenant)?
                .limits(&tenant, &settings.bounds);
            let used = Use::of(tally.total(today, tenant.as_str()).kept(), &limits);
            warnings.extend(used.map(|used| used.describe(tenant.as_str())));
        }
        Ok(warnings)
    }
}

fn day(field: &str, text: &str) -> Result<Option<Day>, Refusal> {
    match chrono::NaiveDate::parse_from_str(text, "%F") {
        _ if text.is_empty() => Ok(None),
        Ok(date) => Ok(Some(Day::of(
            date.and_time(chrono::NaiveTime::MIN)
                .and_utc()
                .timestamp_micros(),
        ))),
        Err(_) => Err(Refusal::Invalid(format!(
            "{field}: \"{text:.40}\" is not a day such as 2026-03-01"
        ))),
    }
}

/// The sums by those of [`FIELDS`] that are chosen.
fn rows(
    tally: &Tally,
    [tenant, day, event_type, service]: [bool; 4],
    shows_files: bool,
) -> Vec<UsageRow> {
    let mut groups = BTreeMap::<_, Counts>::new();
    for (key, counts) in tally.iter() {
        let names = [
            (tenant, key.tenant),
            (event_type, key.event_type),
            (service, key.service),
        ];
        let names = names.map(|(is_chosen, name)| if is_chosen { name } else { "" });
        *groups.entry((day.then_some(key.day), names)).or_default() += counts;
    }
    let row = |((day, names), counts): ((Option<Day>, [&str; 3]), Counts)| {
        let [tenant, event_type, service] = names.map(str::to_owned);
        UsageRow {
            tenant,
            day: day.map(|day| day.to_string()).unwrap_or_default(),
            event_type,
            service,
            received_events: counts.received.events,
            received_bytes: counts.received.bytes,
            dropped_events: counts.dropped.events,
            dropped_bytes: counts.dropped.bytes,
            stored_events: counts.stored.events,
            stored_bytes: shows_files.then_some(counts.stored.bytes),
        }
    };
    groups.into_iter().map(row).collect()
}

impl UsageSource for Sources {
    fn last_days(
        &self,
        tenant: TenantId,
        days: i64,
    ) -> BoxFuture<'static, Result<Vec<UsageRow>, QueryError>> {
        let (sources, today) = (self.clone(), Day::of(now_us()));
        let read = async move {
            let reading = sources
                .read(&(today.before(days - 1)..=today), Some(&tenant))
                .await?;
            Ok(rows(&reading.tally, [true; 4], false))
        };
        read.boxed()
    }
}
