//! Finds the samples of rules at one time.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use watershed_access::{Caller, Refusal};
use watershed_alerts::{
    EVENT_NAME, Environment, LABEL_BYTES_MAX, Matches, Rule, RuleError, SERIES_NAME, Sample, Source,
};
use watershed_memory::request;
use watershed_panels::{Labels, QueryKind};
use watershed_promql::{STALE_BITS, Steps};
use watershed_query::Frame;
use watershed_reports::errors::KnownErrors;
use watershed_reports::measures::grouping;
use watershed_schema::{TenantId, seen};
use watershed_sources::registry;

use super::activity::Watch;
use super::{Held, Share, WRITE_PATH, encoded_labels, put_point};
use crate::failure::Failures;
use crate::objects::mistake;
use crate::panels::series::{Found, ROWS_MAX, Series, Shape, condition, split};
use crate::panels::table::{Bounds, Layout};
use crate::{Format, Service};

/// The series of a recording rule, and of a query in a template.
const SERIES_MAX: usize = 10_000;
/// A rule whose statement cannot be planned in this time is stored unchecked.
const CHECK_DEADLINE: Duration = Duration::from_secs(5);
/// Labels are read far enough to see that they are too long.
pub(super) const BOUNDS: Bounds = Bounds {
    rows_max: ROWS_MAX,
    series_max: ROWS_MAX,
    label_bytes_max: LABEL_BYTES_MAX + size_of::<char>(),
};

/// SQL for the time of the newest event, in milliseconds.
pub(super) fn newest_ms(frame: &Frame, filter: &str) -> String {
    format!("(max({}){filter} + 999) / 1000", frame.micros_sql())
}

/// The encoded labels of series, and their memory.
type Recorded = (Vec<Vec<u8>>, Held);

/// Runs the queries of one tenant's rules.
pub(crate) struct Evaluator {
    pub(crate) service: Service,
    pub(crate) caller: Caller,
    share: Share,
    known_errors: KnownErrors,
    /// The series that each recording rule stored last, to end those that disappear.
    recorded: Mutex<BTreeMap<String, Recorded>>,
}

pub(super) fn frame(to_ms: i64, length_ms: i64) -> Frame {
    Frame {
        from_us: (to_ms - length_ms) * 1000,
        to_us: to_ms * 1000,
        step_ms: length_ms,
        hidden_names: &[EVENT_NAME, SERIES_NAME],
        ..Frame::default()
    }
}

/// The frame of a rule's events, in which late ones count at their arrival. PromQL has only the times of samples.
pub(super) fn window(rule: &Rule, to_ms: i64, length_ms: i64) -> Frame {
    Frame {
        lateness_us: (rule.query.promql.is_empty()).then_some(rule.offset_ms * 1000),
        ..frame(to_ms, length_ms)
    }
}

/// Fails unless the result is complete.
pub(super) fn whole(found: impl Into<Found>) -> Result<Found, Refusal> {
    let found = found.into();
    if found.is_cut || found.series_left_out > 0 {
        return Err(Refusal::Precondition(format!(
            "the result has more than {ROWS_MAX} rows or series, or more than 16 MiB"
        )));
    }
    Ok(found)
}

pub(super) fn sample(labels: Labels, value: f64) -> Sample {
    Sample {
        labels,
        value,
        ..Sample::default()
    }
}

/// If the scope has ended the templates, it has the better reason.
fn refusal(RuleError { reason, is_excess }: RuleError) -> Refusal {
    match (request::check(), is_excess) {
        (Err(exceeded), _) => exceeded.into(),
        (Ok(()), true) => Refusal::Precondition(reason),
        (Ok(()), false) => Refusal::Invalid(reason),
    }
}

/// An evaluation for the window that ends at this time.
struct At<'a>(&'a Evaluator, i64);

impl Environment for At<'_> {
    fn external_url(&self) -> &str {
        &self.0.service.external_url
    }

    fn query(&self, text: &str) -> Result<Vec<(Labels, f64)>, String> {
        let Self(
            Evaluator {
                service, caller, ..
            },
            to_ms,
        ) = *self;
        let (texts, frame) = ([text.to_owned()], frame(to_ms, 1000));
        let found = service.series_of_promql(caller, &texts, &frame, Steps::instant(to_ms));
        let found = request::compute(|| Handle::current().block_on(found));
        let series = found.map_err(|refusal| refusal.to_string())?.series;
        if series.len() > SERIES_MAX {
            return Err(format!(
                "query: has {} series, limit {SERIES_MAX}",
                series.len()
            ));
        }
        let values = series.into_iter();
        Ok(Vec::from_iter(values.filter_map(|one| {
            Some((one.labels, one.points.last()?.1))
        })))
    }

    fn may_continue(&self) -> bool {
        request::check().is_ok()
    }
}

impl Evaluator {
    pub(crate) fn new(service: &Service, tenant: TenantId, share: &Share) -> Self {
        Self {
            caller: service.auth().internal(tenant),
            service: service.clone(),
            share: share.clone(),
            known_errors: KnownErrors::default(),
            recorded: Mutex::default(),
        }
    }

    /// Whether a rule only counts a search.
    pub(crate) fn counts(rule: &Rule) -> bool {
        rule.source == Source::Totals
            && rule.query.kind() == Ok(QueryKind::Search)
            && rule.excess.is_ok()
    }

    /// Finds mistakes in the texts of a rule.
    pub(super) async fn check(&self, rule: &Rule) -> Result<(), Refusal> {
        if rule.query.promql.is_empty() && rule.query.sql.is_none() {
            condition(&self.caller, rule.query.search(), &Labels::new())?;
            split(&self.caller, &rule.query.by)?;
        }
        if let Some(sql) = &rule.query.sql {
            let engine = self.service.engine.framed(frame(0, 0));
            let service = self
                .service
                .with_engine(engine.with_deadline(CHECK_DEADLINE));
            service.prepare(&self.caller, sql.clone()).await?;
        }
        Ok(())
    }

    /// The samples of a rule for the window that ends at this time, and the warnings of its query.
    pub(crate) async fn samples(
        &self,
        rule: &Rule,
        to_ms: i64,
    ) -> Result<(Vec<Sample>, Vec<String>), Refusal> {
        let (service, caller) = (&self.service, &self.caller);
        let range = window(rule, to_ms, rule.window_ms);
        let excess = rule.excess.clone();
        excess.map_err(|excess| Refusal::Precondition(excess.0))?;
        let kind = rule.query.kind().map_err(mistake)?;
        let found = match (rule.source, &kind) {
            (Source::Errors(change), _) => {
                return Box::pin(service.changed_errors(
                    caller,
                    rule.query.search(),
                    &range,
                    change,
                    &self.known_errors,
                ))
                .await
                .map(|(samples, warning)| (samples, Vec::from_iter(warning)));
            }
            (Source::Silent(lookback_ms), _) => {
                let (by, search) = (
                    &rule.query.by,
                    condition(caller, rule.query.search(), &Labels::new())?,
                );
                let (columns, groups) = (split(caller, by)?, grouping(by.len()));
                // No sender is awaited because of an import.
                let sql = format!(
                    "SELECT {columns}0 AS value FROM events WHERE ({search}){groups}
                     HAVING max({}) <= {} AND bool_or({})",
                    range.micros_sql(),
                    range.from_us,
                    seen::not_imported_sql()
                );
                let lookback = window(rule, to_ms, lookback_ms);
                let table = service.framed_table(caller, &sql, lookback, Layout::Rows, BOUNDS);
                table.await?.into()
            }
            (Source::Rows, QueryKind::Sql(sql)) => {
                let table = service.framed_table(caller, sql, range, Layout::Rows, BOUNDS);
                table.await?.into()
            }
            (_, QueryKind::Promql(texts)) => {
                service
                    .series_of_promql(caller, texts, &range, Steps::instant(to_ms))
                    .await?
            }
            _ => {
                Box::pin(service.series_of(caller, &rule.query, &range, Shape::Single, BOUNDS, ""))
                    .await?
            }
        };
        let is_count = matches!(kind, QueryKind::Search | QueryKind::Count(_))
            && rule.source == Source::Totals;
        // Of rows with the same labels, the last counts.
        let last = |series: Series| {
            let mut values = series.points.iter().map(|(_, value)| *value);
            let value = values.rfind(|value| {
                !(is_count && rule.text.absent && *value == 0.0) && rule.accepts(*value)
            });
            Some(sample(series.labels, value?))
        };
        let Found {
            series, warnings, ..
        } = whole(found)?;
        Ok((series.into_iter().filter_map(last).collect(), warnings))
    }

    /// The samples of a rule with the earlier fingerprints that these texts name.
    pub(crate) async fn named(
        &self,
        rule: &Rule,
        samples: Vec<Sample>,
        texts: &[&str],
        to_ms: i64,
    ) -> Result<Vec<Sample>, Refusal> {
        let frame = window(rule, to_ms, rule.window_ms);
        (self.service)
            .with_named_fingerprints(&self.caller, samples, texts, &frame)
            .await
    }

    pub(super) fn watch(&self, rule: &Rule) -> Result<Option<Watch>, Refusal> {
        Watch::of(rule).map_err(|error| Failures::of(&self.caller).query(&error))
    }

    /// The alerts for the samples of a rule. It computes for up to a second.
    pub(crate) fn matches(
        &self,
        rule: &Rule,
        mut samples: Vec<Sample>,
        is_known: impl Fn(&Labels) -> bool,
        to_ms: i64,
    ) -> Result<Matches, Refusal> {
        samples.retain(|sample| rule.accepts(sample.value));
        if !samples.is_empty()
            && let Some(watch) = self.watch(rule)?
        {
            (samples.iter_mut()).for_each(|sample| sample.origin = watch.origin(sample));
        }
        (rule.matches(samples, is_known, &At(self, to_ms))).map_err(refusal)
    }

    /// Stores the samples of a recording rule.
    pub(crate) async fn record(
        &self,
        rule: &Rule,
        samples: Vec<Sample>,
        at_ms: i64,
    ) -> Result<(), Refusal> {
        let count = samples.len();
        if count > SERIES_MAX {
            let reason = format!("the result has {count} series, limit {SERIES_MAX}");
            return Err(Refusal::Precondition(reason));
        }
        let series =
            request::compute(|| rule.recorded(samples, &At(self, at_ms))).map_err(refusal)?;
        let encode = |(labels, value): (Labels, f64)| (encoded_labels(&labels), value.to_bits());
        let (current, mut body) = (
            BTreeMap::from_iter(series.into_iter().map(encode)),
            Vec::new(),
        );
        if current.len() < count {
            let reason = "several series have the same labels after those of the rule are applied";
            return Err(Refusal::Invalid(reason.to_owned()));
        }
        {
            let mut recorded = self.recorded.lock();
            let empty = || (Vec::new(), self.share.hold());
            let (before, held) = recorded.entry(rule.key.clone()).or_insert_with(empty);
            let bytes = current
                .keys()
                .map(|labels| labels.capacity() + size_of_val(labels));
            held.try_resize(bytes.sum())
                .map_err(Refusal::Precondition)?;
            let ended = before
                .iter()
                .filter(|labels| !current.contains_key(*labels));
            for (labels, bits) in current
                .iter()
                .chain(ended.map(|labels| (labels, &STALE_BITS)))
            {
                put_point(&mut body, labels, *bits, at_ms);
            }
        }
        if !body.is_empty() {
            self.store(WRITE_PATH, body).await?;
        }
        if let Some((before, _)) = self.recorded.lock().get_mut(&rule.key) {
            *before = current.into_keys().collect();
        }
        Ok(())
    }

    /// Forgets the series of the recording rules that are gone.
    pub(crate) fn retain(&self, exists: impl Fn(&str) -> bool) {
        self.recorded.lock().retain(|key, _| exists(key));
    }

    /// Ingests a request for this path of a source.
    pub(crate) async fn store(&self, path: &str, body: Vec<u8>) -> Result<(), Refusal> {
        let delay = watershed_supervision::fail_points::argument("alerts::store_delay_ms");
        if let Some(ms) = delay.and_then(|ms| ms.parse().ok()) {
            tokio::time::sleep(Duration::from_millis(ms)).await;
        }
        let (source, endpoint) = registry::by_path(path).expect("invariant: it is registered");
        let receipt = self
            .service
            .ingest(
                &self.caller,
                Format::Source(source, endpoint),
                body.into(),
                None,
            )
            .await?;
        match receipt.rejects.count {
            0 => Ok(()),
            _ => Err(Refusal::Invalid(receipt.rejects.summary())),
        }
    }
}
