//! Drop-off: the features that distinguish actors who left a funnel from those who went on.
//!
//! It takes several scans of the same pinned events: the funnel, what was known of each actor at the
//! previous step ([`known`]), and the telemetry that each met afterwards ([`met`]).

mod evidence;
mod features;
mod known;
mod met;
mod owners;
mod releases;
mod scans;
mod signals;
mod subjects;

use watershed_query::analysis::source::Source;
use watershed_query::analysis::timelines::Report as _;
use watershed_query::analysis::{Attempts, Needs};
use watershed_query::{Engine, QueryError};
use watershed_schema::{TenantId, proto};

use super::funnel::Funnel;
use super::{LISTED_MAX, count_or};
use features::Counted;
use scans::Scans;
use subjects::Subjects;

/// With fewer actors on a side, a response says that it is no evidence.
const ACTORS_MIN: f64 = 10.0;
/// A range that ended this recently is meant to end now.
const JUST_NOW_US: i64 = 60_000_000;

#[derive(Debug)]
pub(super) struct Dropoff {
    /// The funnel up to the step in question.
    funnel: Funnel,
    needs: Needs,
    limit: usize,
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
        needs.add(&funnel.actor.field);
        (known::CONTEXT
            .iter()
            .chain(&[met::HAS_FAILED, met::IS_SLOW]))
        .for_each(|field| needs.add(field));
        Ok(Self {
            funnel,
            needs,
            limit: count_or("limit", request.limit, 20, LISTED_MAX)?,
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
        let (subjects, [events, hot]) = Box::pin(Subjects::of(&self.funnel, &source)).await?;
        scans.hold(subjects.bytes())?;
        let (mut counted, mut traced) = (Vec::new(), 0);
        if subjects.count() > 0 {
            counted = Box::pin(known::count(&self.funnel, &subjects, &mut scans)).await?;
            scans.hold(subjects.bytes() + counted.iter().map(Counted::bytes).sum::<usize>())?;
            let met = Box::pin(met::count(&self.funnel, &subjects, &mut scans)).await?;
            counted.extend(met.features);
            traced = met.traced;
        }
        let mut features =
            watershed_memory::request::compute(|| evidence::ranked(counted, subjects.sizes));
        let is_truncated = features.len() > self.limit;
        features.truncate(self.limit);
        let mut response = proto::DropoffResponse {
            left: subjects.left,
            undecided: subjects.undecided,
            continued: subjects.count() as u64 - subjects.left,
            traced,
            features,
            is_truncated,
            too_few: subjects.sizes.iter().any(|size| size.round() < ACTORS_MIN),
            share: 1.0,
            followed_ms: Some(subjects.followed_us as f64 / 1_000.0),
            unknowns: Vec::new(),
            coverage: Some(source.coverage(&self.funnel.range, now_us, events, hot)),
        };
        response.unknowns = self.unknowns(&response, now_us);
        Ok(response)
    }

    /// Says what a response could not see, each with its remedy.
    fn unknowns(&self, response: &proto::DropoffResponse, now_us: i64) -> Vec<String> {
        let (all, traced) = (response.left + response.continued, response.traced);
        if all == 0 {
            return vec![
                "No actor reached the previous step. Check its filters, or choose a longer range."
                    .to_owned(),
            ];
        }
        let remedy = "Give one span of each trace the attribute user.id or session.id.";
        let requests = match traced {
            0 => Some(format!(
                "No request names one of these actors, so what they met in the backend is unknown. {remedy}"
            )),
            _ => (2 * traced < all).then(|| {
                format!("Requests name only {traced} of the {all} actors, so what the others met in the backend is unknown. {remedy}")
            }),
        };
        let few = response.too_few.then(|| {
            format!("On one side, fewer than {ACTORS_MIN} actors were watched long enough, so differences are leads and not evidence. Choose a longer range, or wait.")
        });
        let is_cut = (self.funnel.cut_at_us()).is_some_and(|at_us| at_us < now_us - JUST_NOW_US);
        let cut = (is_cut && response.undecided > 0).then(|| {
            "The range ends before the window of some actors does. The option follow counts their later steps.".to_owned()
        });
        [requests, few, cut].into_iter().flatten().collect()
    }
}
