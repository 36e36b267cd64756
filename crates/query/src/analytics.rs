//! Counts, funnels, cohorts, ratios, sessions and paths as plans over `events`.
//!
//! Requests are the messages of `analytics.proto`. A client's text becomes a literal or, for conditions, an
//! expression, never a part of SQL.

mod cohort;
mod dropoff;
pub(crate) mod facets;
mod field;
mod filter;
mod funnel;
mod journeys;
pub(crate) mod json_paths;
mod paths;
pub(crate) mod range;
mod ratio;
mod run;
mod series;
mod sessions;
mod source;
mod statistics;
mod step;
mod track;

use futures::future::BoxFuture;
use watershed_schema::{TenantId, proto};

use crate::{Engine, QueryError};

/// Longest name of an event, bytes.
const NAME_BYTES_MAX: usize = 1_024;
/// Longest path of a field, bytes.
const FIELD_BYTES_MAX: usize = 1_024;
/// Longest condition, bytes.
const FILTER_BYTES_MAX: usize = 16 << 10;
/// Most conditions of one list.
const FILTERS_MAX: usize = 32;
/// Most values of an answer: points, or groups times steps, or cohorts times periods.
const POINTS_MAX: usize = 100_000;
/// Most paths or features of an answer.
const LISTED_MAX: u32 = 1_000;

/// A count of a request, in which 0 means the default.
fn count_or(field: &str, count: u32, default: u32, max: u32) -> Result<usize, QueryError> {
    if count > max {
        return Err(QueryError::invalid(
            field,
            format!("{count} is not between 1 and {max}"),
        ));
    }
    Ok(if count == 0 { default } else { count } as usize)
}

impl Engine {
    /// One aggregate over events of a name. `now_us` is the caller's clock.
    ///
    /// # Errors
    /// [`QueryError`]; [`QueryError::InvalidSpec`] names the field.
    pub fn track(
        &self,
        tenant: &TenantId,
        request: &proto::TrackRequest,
        now_us: i64,
    ) -> BoxFuture<'static, Result<proto::TrackResponse, QueryError>> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let track = track::Track::of(&request, now_us)?;
            let (points, coverage) = engine
                .analyse(&tenant, now_us, &track, &track.range)
                .await?;
            Ok(proto::TrackResponse {
                skipped: points.skipped,
                points: track.answer(points)?,
                coverage: Some(coverage),
            })
        })
    }

    /// The number of actors that reach each step of a funnel.
    ///
    /// # Errors
    /// As [`Engine::track`].
    pub fn funnel(
        &self,
        tenant: &TenantId,
        request: &proto::FunnelRequest,
        now_us: i64,
    ) -> BoxFuture<'static, Result<proto::FunnelResponse, QueryError>> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let funnel = funnel::Funnel::of(&request, now_us)?;
            let (groups, coverage) = engine
                .analyse(&tenant, now_us, &funnel, &funnel.range)
                .await?;
            Ok(proto::FunnelResponse {
                groups: funnel.answer(groups)?,
                coverage: Some(coverage),
            })
        })
    }

    /// The retention of cohorts.
    ///
    /// # Errors
    /// As [`Engine::track`].
    pub fn cohort(
        &self,
        tenant: &TenantId,
        request: &proto::CohortRequest,
        now_us: i64,
    ) -> BoxFuture<'static, Result<proto::CohortResponse, QueryError>> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let cohort = cohort::CohortSpec::of(&request, now_us)?;
            let (cohorts, coverage) = engine
                .analyse(&tenant, now_us, &cohort, &cohort.range)
                .await?;
            Ok(proto::CohortResponse {
                cohorts: cohort.answer(cohorts, now_us),
                coverage: Some(coverage),
            })
        })
    }

    /// Events of one kind for each of another.
    ///
    /// # Errors
    /// As [`Engine::track`].
    pub fn ratio(
        &self,
        tenant: &TenantId,
        request: &proto::RatioRequest,
        now_us: i64,
    ) -> BoxFuture<'static, Result<proto::RatioResponse, QueryError>> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let ratio = ratio::Ratio::of(&request, now_us)?;
            let ((a, b), coverage) = engine
                .analyse(&tenant, now_us, &ratio, &ratio.range)
                .await?;
            let value = if b == 0 { 0.0 } else { a as f64 / b as f64 };
            Ok(proto::RatioResponse {
                a,
                b,
                value,
                coverage: Some(coverage),
            })
        })
    }

    /// Sessions, from the pauses between the events of each actor.
    ///
    /// # Errors
    /// As [`Engine::track`].
    pub fn sessions(
        &self,
        tenant: &TenantId,
        request: &proto::SessionsRequest,
        now_us: i64,
    ) -> BoxFuture<'static, Result<proto::SessionsResponse, QueryError>> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let sessions = sessions::Sessions::of(&request, now_us)?;
            let journeys = &sessions.journeys;
            let (events, coverage) = engine
                .analyse(&tenant, now_us, journeys, &journeys.range)
                .await?;
            Ok(proto::SessionsResponse {
                points: sessions.answer(events)?,
                coverage: Some(coverage),
            })
        })
    }

    /// The most frequent sequences of events after or before an event.
    ///
    /// # Errors
    /// As [`Engine::track`].
    pub fn paths(
        &self,
        tenant: &TenantId,
        request: &proto::PathsRequest,
        now_us: i64,
    ) -> BoxFuture<'static, Result<proto::PathsResponse, QueryError>> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let paths = paths::Paths::of(&request, now_us)?;
            let journeys = &paths.journeys;
            let (events, coverage) = engine
                .analyse(&tenant, now_us, journeys, &journeys.range)
                .await?;
            let (paths, sessions) = paths.answer(events);
            Ok(proto::PathsResponse {
                paths,
                sessions,
                coverage: Some(coverage),
            })
        })
    }

    /// The differences between the actors that left a funnel before a step and those that went on.
    ///
    /// # Errors
    /// As [`Engine::track`].
    pub fn dropoff(
        &self,
        tenant: &TenantId,
        request: &proto::DropoffRequest,
        now_us: i64,
    ) -> BoxFuture<'static, Result<proto::DropoffResponse, QueryError>> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let dropoff = dropoff::Dropoff::of(&request, now_us)?;
            dropoff.run(&engine, &tenant, now_us).await
        })
    }
}
