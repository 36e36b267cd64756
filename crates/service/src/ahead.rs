//! The rounds in which states are computed ahead, and the choice of the tenants whose views get them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use watershed_actors::now_us;
use watershed_query::{QueryError, Settled, WorkAhead};
use watershed_reports::summaries;
use watershed_schema::TenantId;
use watershed_supervision::boxed;
use watershed_usage::Day;

use crate::Service;

/// Each costs a scan of each file that it shares.
const TENANTS_MAX: usize = 32;

impl Service {
    /// Keeps the states of the aggregates in use ready, and those of the built-in views for the tenants
    /// with `events_min` events in two days.
    #[boxed]
    pub async fn keep_states_ready(&self, interval: Duration, events_min: u64) -> Infallible {
        let (mut work, mut done) = (WorkAhead::new(&self.engine, interval), None);
        let prepared_at = metrics::gauge!("watershed_views_prepared_timestamp_seconds");
        prepared_at.set(0.0);
        let failures = metrics::counter!("watershed_views_failures_total");
        failures.increment(0);
        let (mut was_failing, mut is_behind) = (false, false);
        loop {
            if !(is_behind && work.is_idle()) {
                drop(tokio::time::timeout(interval, self.ahead.notified()).await);
            }
            let start_us = now_us();
            let round = self.prepare_views(&mut work, done, events_min).await;
            if let Some(error) = round.as_ref().err().filter(|_| !was_failing) {
                tracing::warn!(%error, "the built-in views are not prepared, so their first visit may be slow; retrying");
            }
            (was_failing, is_behind) = (round.is_err(), matches!(round, Ok(None)));
            failures.increment(was_failing.into());
            done = round.ok().flatten();
            if done.is_some() {
                prepared_at.set(start_us as f64 / 1e6);
            }
            work.for_used().await;
        }
    }

    /// Returns the settled files, if none of them needs more work.
    async fn prepare_views(
        &self,
        work: &mut WorkAhead,
        done: Option<Settled>,
        events_min: u64,
    ) -> Result<Option<Settled>, QueryError> {
        if events_min == 0 {
            return Ok(Some(Settled::default()));
        }
        let settled = work.settled().await?;
        if Some(settled) == done || settled.events < events_min {
            return Ok(Some(settled));
        }
        let (end_us, last) = (settled.end_us, Day::of(settled.end_us));
        let tally = Box::pin(self.usage_sources.read(&(last.before(1)..=last), None))
            .await?
            .tally;
        let mut events = BTreeMap::<&str, u64>::new();
        for (key, counts) in tally.iter() {
            *events.entry(key.tenant).or_default() += counts.stored.events;
        }
        let mut busy = Vec::from_iter(
            events
                .into_iter()
                .filter(|(_, events)| *events >= events_min),
        );
        busy.sort_by_key(|(_, events)| Reverse(*events));
        let tenants = Vec::from_iter(
            busy.into_iter()
                .take(TENANTS_MAX)
                .filter_map(|(name, _)| TenantId::new(name).ok()),
        );
        let statements = self
            .engine
            .run_query(
                |engine| async move { Ok(summaries::statements(end_us, engine.placeholders())) },
            )
            .await?;
        Ok(work
            .for_views(&tenants, &statements, end_us)
            .await?
            .then_some(settled))
    }
}
