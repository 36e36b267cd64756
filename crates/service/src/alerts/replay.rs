//! Runs rules over the past, with the state machine that runs them live.

use std::collections::BTreeSet;

use futures::stream::{self, StreamExt as _};
use prost::Message as _;
use tokio::runtime::Handle;
use watershed_access::{Access, Caller, Refusal};
use watershed_alerts::{Activity, Matches, Rule, RuleFile, RuleState, Sample, Source};
use watershed_documents::{Span, at_most};
use watershed_memory::request;
use watershed_panels::{Labels, QueryKind};
use watershed_promql::Steps;
use watershed_query::Frame;
use watershed_reports::measures::{Times, common_divisor, grouping};
use watershed_schema::proto::{RuleTest, TestRulesRequest, TestRulesResponse};
use watershed_schema::{TenantId, seen};
use watershed_supervision::boxed;

use super::activity::Watch;
use super::evaluate::{BOUNDS, frame, newest_ms, sample, whole, window};
use super::{Evaluator, Share, may_be_late, set_first_late, to_proto};
use crate::objects::mistake;
use crate::panels::series::{Found, Series, condition, split};
use crate::panels::table::{Bounds, Layout};
use crate::{Service, TimeRange};

const RULES_MAX: usize = 200;
const ALERTS_MAX: usize = 1_000;
/// The evaluations of a search or a measure, whose past is one statement; of PromQL; and of a rule that needs a
/// query for each.
const STEPS_MAX: i64 = 130_000;
const PROMQL_STEPS_MAX: i64 = 11_000;
/// Each bucket of a measure is added up once for each window that has it.
const MEASURE_SUMS_MAX: i64 = 4_000_000;
const QUERIES_MAX: i64 = 336;
/// The first alerts of a rule, for which examples are looked up.
const EXAMPLES_MAX: usize = 10;
const QUERIES_AT_ONCE: usize = 4;
const PAST_BOUNDS: Bounds = Bounds {
    rows_max: 500_000,
    ..BOUNDS
};
/// The memory of a response, as a multiple of its encoded length.
const RESPONSE_FACTOR: usize = 4;
const NO_EVENTS: &str =
    "it has seen no event in this range; if there should be some, check its search";

impl Service {
    /// The alerts that the rules of a file would have had.
    #[boxed]
    pub async fn test_rules(
        &self,
        caller: &Caller,
        request: TestRulesRequest,
    ) -> Result<TestRulesResponse, Refusal> {
        let tenant = self.reader(caller).await?;
        let since = if request.since.is_empty() && request.from.is_empty() {
            "7d"
        } else {
            &request.since
        };
        let range =
            TimeRange::of(since, &request.from, &request.to, "")?.selection(String::new())?;
        let mut response = TestRulesResponse {
            from_ms: range.from_us / 1_000_000 * 1000,
            to_ms: range.to_us / 1000,
            rules: Vec::new(),
        };
        self.allow_many_queries();
        let file = self
            .compile(|| RuleFile::read(request.file.as_bytes()))
            .await?;
        let groups = file.map_err(mistake)?.groups;
        at_most(
            "file",
            groups.iter().map(|group| group.rules.len()).sum(),
            "rules",
            RULES_MAX,
        )
        .map_err(mistake)?;
        let mut replays = Vec::new();
        for group in &groups {
            let rules = self.new_rules(group).await?.into_iter();
            replays.extend(
                rules
                    .filter(|rule| !rule.is_recording())
                    .map(|rule| Replay {
                        evaluator: Evaluator::new(self, tenant.clone(), &Share::new(self.memory())),
                        tenant: tenant.clone(),
                        group: group.name.clone(),
                        interval_ms: group.interval_ms(),
                        offset_ms: group.query_offset.0,
                        rule,
                    }),
            );
        }
        for replay in replays {
            caller.require(Access::Query)?;
            let (from_ms, to_ms) = (response.from_ms, response.to_ms);
            let test = self
                .scoped(Access::Query, Box::pin(replay.test(from_ms, to_ms)))
                .await?;
            request::adopt(RESPONSE_FACTOR * test.encoded_len());
            request::check()?;
            response.rules.push(test);
        }
        Ok(response)
    }
}

/// SQL for the end of an event's bucket. The first one begins with the frame.
fn bucket_end(frame: &Frame, width_ms: i64) -> String {
    let (from_us, width_us, micros) = (frame.from_us, width_ms * 1000, frame.micros_sql());
    let from_ms = from_us / 1000;
    format!(
        "to_timestamp_millis({from_ms} + (({micros} - 1 - ({from_us})) / {width_us} + 1) * {width_ms})"
    )
}

struct Replay {
    evaluator: Evaluator,
    tenant: TenantId,
    group: String,
    interval_ms: i64,
    offset_ms: i64,
    rule: Rule,
}

impl Replay {
    /// Most of a replay is computation between thousands of steps, so it has a thread of its own.
    async fn test(self, from_ms: i64, to_ms: i64) -> RuleTest {
        let mut test = RuleTest {
            group: self.group.clone(),
            name: self.rule.name.clone(),
            warnings: self.rule.warnings.clone(),
            ..RuleTest::default()
        };
        let service = &self.evaluator.service;
        service.allow_many_queries();
        let _turn = service.turns.replaying.acquire().await;
        let run = || Handle::current().block_on(Box::pin(self.run(from_ms, to_ms, &mut test)));
        if let Err(refusal) = request::compute(run) {
            test.error = refusal.to_string();
        }
        test
    }

    async fn run(&self, from_ms: i64, to_ms: i64, test: &mut RuleTest) -> Result<(), Refusal> {
        let (rule, interval_ms, offset_ms) = (&self.rule, self.interval_ms, self.offset_ms);
        let kind = rule.query.kind().map_err(mistake)?;
        let in_one_query = match kind {
            QueryKind::Promql(_) => Some(PROMQL_STEPS_MAX),
            QueryKind::Measure(_) => {
                let windows_in_range = (to_ms - from_ms) / rule.window_ms + 1;
                let steps = MEASURE_SUMS_MAX.saturating_mul(windows_in_range).isqrt();
                Some(steps.min(STEPS_MAX))
            }
            _ => Evaluator::counts(rule).then_some(STEPS_MAX),
        };
        let steps_max = in_one_query.unwrap_or(QUERIES_MAX);
        let step_ms = interval_ms * ((to_ms - from_ms) / interval_ms / steps_max + 1);
        test.step_ms = step_ms;
        if step_ms > interval_ms {
            test.warnings.push(format!("it was evaluated every {} instead of every {}; test a shorter range to find all alerts", Span(step_ms), Span(interval_ms)));
        }
        let steps = Steps {
            start_ms: from_ms - offset_ms,
            end_ms: to_ms - offset_ms,
            step_ms,
        };
        let past = if in_one_query.is_some() {
            Some(self.past(&kind, steps).await?)
        } else {
            None
        };
        let (mut wide, mut at_once) = (rule.clone(), QUERIES_AT_ONCE);
        // No group is missed between two steps, and each step learns from those before it.
        if matches!(rule.source, Source::Errors(_)) {
            (wide.window_ms, at_once) = (rule.window_ms.max(step_ms), 1);
        }
        let (rule, past, kind) = (&wide, &past, &kind);
        let evaluate = |step: i64| async move {
            let at_ms = from_ms + step * step_ms;
            let samples = match past {
                Some(past) => Ok((self.samples_in(past, kind, at_ms - offset_ms), Vec::new())),
                None => self.evaluator.samples(rule, at_ms - offset_ms).await,
            };
            (at_ms, samples)
        };
        let mut results = stream::iter(0..=(to_ms - from_ms) / step_ms)
            .map(evaluate)
            .buffered(at_once);
        let (mut state, mut has_warned) = (RuleState::new(rule, from_ms), false);
        let mut senders = None;
        while let Some((at_ms, samples)) = results.next().await {
            request::check()?;
            let known = BTreeSet::from_iter(state.alerts.iter().map(|alert| &alert.labels));
            let is_known = |labels: &Labels| known.contains(labels);
            let (samples, warnings) = samples?;
            let matches = (self.evaluator).matches(rule, samples, is_known, at_ms - offset_ms)?;
            let mut matches = matches.warned(&warnings);
            if !matches.new_mut().is_empty() && test.alerts.len() < EXAMPLES_MAX {
                Box::pin(self.add_examples(rule, &mut matches, at_ms - offset_ms)).await?;
            }
            if state.needs_activity() || matches.needs_activity() {
                if senders.is_none() {
                    senders = Some(Box::pin(self.senders(steps, test)).await?);
                }
                let senders = senders.as_ref().and_then(Option::as_ref);
                let activity = senders.map(|all| self.activity_in(all, at_ms - offset_ms));
                matches = matches.with_activity(activity);
            }
            for change in state.step(rule, at_ms, Ok(matches)) {
                let Some(alert) = &change.alert else {
                    return Err(Refusal::Invalid(change.reason));
                };
                let known = test.alerts.iter().rposition(|one| {
                    (one.active_at_ms, &one.labels) == (alert.active_ms, &alert.labels)
                });
                let mut entry = to_proto(alert, &self.tenant, at_ms);
                entry.ended_at_ms = change.is_end().then_some(at_ms);
                entry.annotations.extend(alert.caveat());
                match known {
                    Some(known) => test.alerts[known] = entry,
                    None if test.alerts.len() < ALERTS_MAX => test.alerts.push(entry),
                    None => {
                        return Err(Refusal::Invalid(format!(
                            "it has more than {ALERTS_MAX} alerts"
                        )));
                    }
                }
            }
            state.resolved.clear();
            if !(state.warning.is_empty() || has_warned) {
                test.warnings.push(state.warning.clone());
                has_warned = true;
            }
        }
        // PromQL has no series also where a comparison is false.
        let counted = past.as_ref().filter(|_| rule.query.promql.is_empty());
        self.warn_of_events(counted, steps, test).await
    }

    /// Adds a warning if the result comes from no events at all, or may come from imported ones.
    async fn warn_of_events(
        &self,
        counted: Option<&Found>,
        steps: Steps,
        test: &mut RuleTest,
    ) -> Result<(), Refusal> {
        let is_empty = |past: &Found| past.series.iter().all(|one| one.points.is_empty());
        if test.alerts.is_empty() {
            test.warnings
                .extend(counted.is_some_and(is_empty).then(|| NO_EVENTS.to_owned()));
        } else if self.has_imports(steps).await? {
            let warning = "imported events were counted as if they had arrived on time; live, they fire no rule";
            test.warnings.push(warning.to_owned());
        }
        Ok(())
    }

    async fn add_examples(
        &self,
        rule: &Rule,
        matches: &mut Matches,
        to_ms: i64,
    ) -> Result<(), Refusal> {
        if may_be_late(rule, matches) {
            let first_ms = self.evaluator.first_late_ms(&[rule], to_ms).await?[0];
            set_first_late(matches, first_ms);
        }
        self.evaluator.add_lines(rule, matches, to_ms).await
    }

    async fn has_imports(&self, steps: Steps) -> Result<bool, Refusal> {
        let Evaluator {
            service, caller, ..
        } = &self.evaluator;
        let sql = format!(
            "SELECT 1 AS value FROM events WHERE workflow_id IS NOT NULL AND NOT ({}) LIMIT 1",
            seen::not_imported_sql()
        );
        let range = frame(
            steps.end_ms,
            steps.end_ms - steps.start_ms + self.rule.window_ms,
        );
        let table = service.framed_table(caller, &sql, range, Layout::Rows, BOUNDS);
        Ok(table.await?.rows > 0)
    }

    /// The values of PromQL or of a measure at each step. For a search, the running count at the end of each bucket.
    async fn past(&self, kind: &QueryKind<'_>, steps: Steps) -> Result<Found, Refusal> {
        let (
            Evaluator {
                service, caller, ..
            },
            rule,
        ) = (&self.evaluator, &self.rule);
        if let QueryKind::Promql(texts) = kind {
            return service
                .series_of_promql(caller, texts, &frame(steps.end_ms, rule.window_ms), steps)
                .await;
        }
        let (from_ms, width_ms) = (
            steps.start_ms - rule.window_ms,
            common_divisor(steps.step_ms, rule.window_ms),
        );
        let range = window(rule, steps.end_ms, steps.end_ms - from_ms);
        if let QueryKind::Measure(measure) = *kind {
            let (range, times) = (
                Frame {
                    step_ms: steps.step_ms,
                    ..range
                },
                Times::Windows(rule.window_ms),
            );
            let found =
                service.series_of_measure(caller, measure, &rule.query, &range, times, PAST_BOUNDS);
            return whole(found.await?);
        }
        let end = bucket_end(&range, width_ms);
        let (columns, search) = (
            split(caller, &rule.query.by)?,
            condition(caller, rule.query.search(), &range.variables)?,
        );
        let sql = format!(
            "SELECT {end} AS time, {columns}count(*) AS value FROM events WHERE {search}{}",
            grouping(1 + rule.query.by.len())
        );
        let table = service.framed_table(caller, &sql, range, Layout::Series, PAST_BOUNDS);
        let mut table = table.await?;
        if rule.query.by.is_empty() {
            table.points.entry(Labels::new()).or_default();
        }
        for points in table.points.values_mut() {
            (1..points.len()).for_each(|at| points[at].1 += points[at - 1].1);
        }
        whole(table)
    }

    /// The time of the newest event of each sender in each step.
    async fn senders(
        &self,
        steps: Steps,
        test: &mut RuleTest,
    ) -> Result<Option<(Watch, Found)>, Refusal> {
        let (service, caller) = (&self.evaluator.service, &self.evaluator.caller);
        let Some(watch) = self.evaluator.watch(&self.rule)? else {
            return Ok(None);
        };
        let earlier = self.rule.window_ms / steps.step_ms + 1;
        let from_ms = steps.start_ms - earlier * steps.step_ms;
        let range = window(&self.rule, steps.end_ms, steps.end_ms - from_ms);
        let sql = format!(
            "SELECT {} AS time, {}{} AS value FROM events WHERE {}{}",
            bucket_end(&range, steps.step_ms),
            split(caller, &watch.fields)?,
            newest_ms(&range, ""),
            watch.condition,
            grouping(1 + watch.fields.len())
        );
        let table = service.framed_table(caller, &sql, range, Layout::Series, PAST_BOUNDS);
        let found = whole(table.await?).ok();
        let warning = "missing data was taken for a recovery; test a shorter range";
        (test.warnings).extend(found.is_none().then(|| warning.to_owned()));
        Ok(found.map(|found| (watch, found)))
    }

    fn activity_in(&self, (watch, all): &(Watch, Found), at_ms: i64) -> Activity {
        let from_ms = at_ms - self.rule.window_ms;
        watch.activity(
            all.series
                .iter()
                .filter_map(|Series { labels, points, .. }| {
                    let (_, newest_ms) =
                        points[..points.partition_point(|it| it.0 <= at_ms)].last()?;
                    (*newest_ms > from_ms as f64).then_some((labels, *newest_ms))
                }),
        )
    }

    fn samples_in(&self, past: &Found, kind: &QueryKind<'_>, at_ms: i64) -> Vec<Sample> {
        let rule = &self.rule;
        let samples = past.series.iter().filter_map(|series| {
            let last = |ms: i64| {
                series.points[..series.points.partition_point(|point| point.0 <= ms)]
                    .last()
                    .copied()
            };
            let value = if *kind == QueryKind::Search {
                let total = |ms| last(ms).map_or(0.0, |point| point.1);
                let count = total(at_ms) - total(at_ms - rule.window_ms);
                (count > 0.0 || rule.query.by.is_empty() && !rule.text.absent).then_some(count)
            } else {
                last(at_ms)
                    .filter(|point| point.0 == at_ms)
                    .map(|point| point.1)
            };
            value.map(|value| sample(series.labels.clone(), value))
        });
        let mut samples = Vec::from_iter(samples);
        let is_count = rule.query.measure.is_some_and(|measure| measure.is_count());
        if samples.is_empty() && is_count && rule.query.by.is_empty() {
            samples.push(sample(Labels::new(), 0.0));
        }
        samples
    }
}
