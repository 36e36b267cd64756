//! Counts, funnels, cohorts, ratios, sessions, visits and paths as plans over `events`.

/// The range of a request with the fields `since`, `from`, `to` and `timezone`.
macro_rules! range_of {
    ($request:expr, $now_us:expr) => {
        Range::of(
            &$request.since,
            &$request.from,
            &$request.to,
            &$request.timezone,
            $now_us,
        )
    };
}

mod cohort;
mod differences;
mod dropoff;
pub(crate) mod facets;
mod funnel;
mod journeys;
mod missing;
mod origin;
mod paths;
mod ratio;
mod series;
mod sessions;
pub(crate) mod statistics;
mod step;
pub(crate) mod track;
pub(crate) mod visits;
mod watch;

use futures::future::BoxFuture;
use watershed_query::{Engine, QueryError};
use watershed_schema::{TenantId, proto};

use visits::{Visits, VisitsRequest, VisitsResponse};

/// Longest name of an event, bytes.
const NAME_BYTES_MAX: usize = 1_024;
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

/// The result of a request. Dropping it cancels the query.
type Answer<T> = BoxFuture<'static, Result<T, QueryError>>;

/// The requests of `analytics.proto`, and that of visits. [`QueryError::InvalidSpec`] names a field that is invalid.
pub trait Analytics {
    /// One aggregate over events of a name. `now_us` is the caller's clock.
    fn track(
        &self,
        tenant: &TenantId,
        request: &proto::TrackRequest,
        now_us: i64,
    ) -> Answer<proto::TrackResponse>;

    /// The number of actors that reach each step of a funnel.
    fn funnel(
        &self,
        tenant: &TenantId,
        request: &proto::FunnelRequest,
        now_us: i64,
    ) -> Answer<proto::FunnelResponse>;

    /// The retention of cohorts.
    fn cohort(
        &self,
        tenant: &TenantId,
        request: &proto::CohortRequest,
        now_us: i64,
    ) -> Answer<proto::CohortResponse>;

    /// Events of one kind for each of another.
    fn ratio(
        &self,
        tenant: &TenantId,
        request: &proto::RatioRequest,
        now_us: i64,
    ) -> Answer<proto::RatioResponse>;

    /// Sessions, from the pauses between the events of each actor.
    fn sessions(
        &self,
        tenant: &TenantId,
        request: &proto::SessionsRequest,
        now_us: i64,
    ) -> Answer<proto::SessionsResponse>;

    /// The same sessions by their origin, with conversions and revenue.
    fn visits(
        &self,
        tenant: &TenantId,
        request: &VisitsRequest,
        now_us: i64,
    ) -> Answer<VisitsResponse>;

    /// The most frequent sequences of events after or before an event.
    fn paths(
        &self,
        tenant: &TenantId,
        request: &proto::PathsRequest,
        now_us: i64,
    ) -> Answer<proto::PathsResponse>;

    /// The differences between the actors that left a funnel before a step and those that went on.
    fn dropoff(
        &self,
        tenant: &TenantId,
        request: &proto::DropoffRequest,
        now_us: i64,
    ) -> Answer<proto::DropoffResponse>;
}

impl Analytics for Engine {
    fn track(
        &self,
        tenant: &TenantId,
        request: &proto::TrackRequest,
        now_us: i64,
    ) -> Answer<proto::TrackResponse> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            Box::pin(track::Track::of(&request, now_us)?.run(&engine, &tenant, now_us)).await
        })
    }

    fn funnel(
        &self,
        tenant: &TenantId,
        request: &proto::FunnelRequest,
        now_us: i64,
    ) -> Answer<proto::FunnelResponse> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let funnel = funnel::Funnel::of(&request, now_us)?;
            let (groups, texts, coverage) = engine
                .follow(&tenant, now_us, &funnel, &funnel.range)
                .await?;
            Ok(proto::FunnelResponse {
                groups: funnel.answer(groups, &texts)?,
                coverage: Some(coverage),
            })
        })
    }

    fn cohort(
        &self,
        tenant: &TenantId,
        request: &proto::CohortRequest,
        now_us: i64,
    ) -> Answer<proto::CohortResponse> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let cohort = cohort::CohortSpec::of(&request, now_us)?;
            let (cohorts, texts, coverage) = engine
                .follow(&tenant, now_us, &cohort, &cohort.range)
                .await?;
            Ok(proto::CohortResponse {
                cohorts: cohort.answer(cohorts, &texts, now_us),
                coverage: Some(coverage),
            })
        })
    }

    fn ratio(
        &self,
        tenant: &TenantId,
        request: &proto::RatioRequest,
        now_us: i64,
    ) -> Answer<proto::RatioResponse> {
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

    fn sessions(
        &self,
        tenant: &TenantId,
        request: &proto::SessionsRequest,
        now_us: i64,
    ) -> Answer<proto::SessionsResponse> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let sessions = sessions::Sessions::of(&request, now_us)?;
            let (counts, labels, coverage) =
                journeys::count(&sessions, &engine, &tenant, now_us).await?;
            Ok(proto::SessionsResponse {
                points: sessions.answer(counts, &labels)?,
                coverage: Some(coverage),
            })
        })
    }

    fn visits(
        &self,
        tenant: &TenantId,
        request: &VisitsRequest,
        now_us: i64,
    ) -> Answer<VisitsResponse> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let visits = Visits::of(&request)?;
            let (counts, texts, _) = journeys::count(&visits, &engine, &tenant, now_us).await?;
            Ok(visits.answer(counts, &texts))
        })
    }

    fn paths(
        &self,
        tenant: &TenantId,
        request: &proto::PathsRequest,
        now_us: i64,
    ) -> Answer<proto::PathsResponse> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let paths = paths::Paths::of(&request, now_us)?;
            let (counts, labels, coverage) =
                journeys::count(&paths, &engine, &tenant, now_us).await?;
            let (paths, sessions) = paths.answer(&counts, &labels);
            Ok(proto::PathsResponse {
                paths,
                sessions,
                coverage: Some(coverage),
            })
        })
    }

    fn dropoff(
        &self,
        tenant: &TenantId,
        request: &proto::DropoffRequest,
        now_us: i64,
    ) -> Answer<proto::DropoffResponse> {
        let (tenant, request) = (tenant.clone(), request.clone());
        self.run_query(|engine| async move {
            let dropoff = dropoff::Dropoff::of(&request, now_us)?;
            dropoff.run(&engine, &tenant, now_us).await
        })
    }
}
