//! Drop-off: the features that distinguish actors who left a funnel from those who went on.
//!
//! It takes several scans of the same pinned events: the funnel, what was known of each actor at the
//! previous step ([`known`]), and the telemetry that each met afterwards ([`met`]).

mod features;
mod known;
mod met;
mod sample;
mod scans;
mod subjects;

use watershed_query::analysis::run::Analysis as _;
use watershed_query::analysis::source::Source;
use watershed_query::analysis::{Attempts, Needs};
use watershed_query::{Engine, QueryError};
use watershed_schema::{TenantId, proto};

use super::funnel::Funnel;
use super::{LISTED_MAX, count_or};
use features::Features;
use sample::Sample;
use scans::Scans;
use subjects::{Subject, Subjects};

/// With fewer actors on a side, a response says that it is no evidence.
const ACTORS_MIN: usize = 10;

#[derive(Debug)]
pub(super) struct Dropoff {
    /// The funnel up to the step in question.
    funnel: Funnel,
    needs: Needs,
    limit: usize,
    may_sample: bool,
}

impl Dropoff {
    pub(super) fn of(request: &proto::DropoffRequest, now_us: i64) -> Result<Self, QueryError> {
        let whole = request.funnel.as_ref();
        let whole = whole.ok_or_else(|| QueryError::invalid("funnel", "is missing"))?;
        if !whole.by.is_empty() {
            return Err(QueryError::invalid(
                "funnel.by",
                "is not supported here; use a filter",
            ));
        }
        let mut funnel = Funnel::of(whole, now_us)?;
        let (step, steps) = (request.step as usize, funnel.steps.len());
        if !(2..=steps).contains(&step) {
            let message = format!("{step} is not between 2 and the number of steps, {steps}");
            return Err(QueryError::invalid("step", message));
        }
        funnel.steps.truncate(step);
        funnel.rules.steps = step;
        let mut needs = funnel.needs().clone();
        (known::CONTEXT
            .iter()
            .chain(&[met::HAS_FAILED, met::IS_SLOW]))
        .for_each(|field| needs.add(field));
        Ok(Self {
            funnel,
            needs,
            limit: count_or("limit", request.limit, 20, LISTED_MAX)?,
            may_sample: request.sample,
        })
    }

    pub(super) async fn run(
        &self,
        engine: &Engine,
        tenant: &TenantId,
        now_us: i64,
    ) -> Result<proto::DropoffResponse, QueryError> {
        let mut attempts = Attempts::begin();
        loop {
            match Box::pin(self.once(engine, tenant, now_us)).await {
                Err(error) if attempts.should_retry(&error) => {}
                result => return result,
            }
        }
    }

    async fn once(
        &self,
        engine: &Engine,
        tenant: &TenantId,
        now_us: i64,
    ) -> Result<proto::DropoffResponse, QueryError> {
        let source = Source::pin(engine, tenant, &self.needs).await?;
        let mut scans = Scans::new(&source);
        let (mut all, [events, hot]) = Box::pin(Subject::all(&self.funnel, &mut scans)).await?;
        let sample = match self.may_sample {
            true => Box::pin(Sample::draw(engine, tenant, &mut all)).await?,
            false => Sample::whole(&all),
        };
        let [left, continued] = sample.sizes;
        let (mut features, subjects) = (
            Features::new(all.len()),
            Subjects::new(all, sample.followed_us),
        );
        scans.hold(subjects.bytes() + features.bytes())?;
        if left > 0 {
            Box::pin(known::add(
                &self.funnel,
                &subjects,
                &mut scans,
                &mut features,
            ))
            .await?;
            Box::pin(met::add(&self.funnel, &subjects, &mut scans, &mut features)).await?;
        }
        Ok(proto::DropoffResponse {
            share: sample.share,
            followed_ms: sample.followed_us.map(|us| us as f64 / 1_000.0),
            left: left as u64,
            continued: continued as u64,
            features: features.ranked(&sample, self.limit),
            too_few: left.min(continued) < ACTORS_MIN,
            coverage: Some(source.coverage(&self.funnel.range, now_us, events, hot)),
        })
    }
}
