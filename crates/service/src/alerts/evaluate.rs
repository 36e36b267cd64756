//! Finds the samples of rules at one time.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use watershed_access::{Caller, Refusal};
use watershed_alerts::{EVENT_NAME, Rule, Sample, Source};
use watershed_panels::{Labels, QueryKind};
use watershed_promql::{STALE_BITS, Steps};
use watershed_query::Frame;
use watershed_schema::{TenantId, wire};
use watershed_sources::registry;

use crate::errors::KnownErrors;
use crate::objects::mistake;
use crate::panels::series::{Found, ROWS_MAX, Shape, condition, grouping, split};
use crate::{Format, Selection, Service};

/// The searches that one scan counts.
pub(crate) const BATCH_MAX: usize = 25;
const RECORDED_MAX: usize = 10_000;

/// Runs the queries of one tenant's rules.
pub(crate) struct Evaluator {
    pub(crate) service: Service,
    pub(crate) caller: Caller,
    known_errors: KnownErrors,
    /// The series that each recording rule stored last, to end those that disappear.
    recorded: Mutex<BTreeMap<String, Vec<Labels>>>,
}

pub(super) fn frame(to_ms: i64, length_ms: i64) -> Frame {
    Frame {
        from_us: (to_ms - length_ms) * 1000,
        to_us: to_ms * 1000,
        step_ms: length_ms,
        variables: Labels::new(),
        hidden_name: Some(EVENT_NAME),
    }
}

pub(super) fn too_many() -> Refusal {
    Refusal::Invalid(format!(
        "the result has more than {ROWS_MAX} rows or 16 MiB"
    ))
}

pub(super) fn sample(rule: &Rule, kind: &QueryKind<'_>, labels: Labels, value: f64) -> Sample {
    let events = rule.query.events(kind, Some(&labels), &Labels::new());
    Sample {
        labels,
        value,
        events,
        notes: Labels::new(),
    }
}

impl Evaluator {
    pub(crate) fn new(service: &Service, tenant: TenantId) -> Self {
        Self {
            caller: service.auth().internal(tenant),
            service: service.clone(),
            known_errors: KnownErrors::default(),
            recorded: Mutex::default(),
        }
    }

    /// Whether a rule only counts a search.
    pub(crate) fn counts(rule: &Rule) -> bool {
        rule.source == Source::Totals && rule.query.kind() == Ok(QueryKind::Search)
    }

    /// Finds mistakes in the texts of a rule.
    pub(super) async fn check(&self, rule: &Rule) -> Result<(), Refusal> {
        if rule.query.promql.is_empty() && rule.query.sql.is_none() {
            condition(&self.caller, rule.query.search(), &Labels::new())?;
            split(&self.caller, &rule.query.by)?;
        }
        match &rule.query.sql {
            Some(sql) if !sql.contains("persons") && !sql.contains("promql") => self
                .service
                .framed_table(&self.caller, sql, frame(0, 0), 0)
                .await
                .map(drop),
            Some(_) | None => Ok(()),
        }
    }

    /// Counts searches with the same window and split in one scan.
    pub(crate) async fn count(
        &self,
        rules: &[&Rule],
        to_ms: i64,
    ) -> Result<Vec<Vec<Sample>>, Refusal> {
        let (first, caller) = (rules[0], &self.caller);
        let conditions = rules
            .iter()
            .map(|rule| condition(caller, rule.query.search(), &Labels::new()));
        let conditions = conditions.collect::<Result<Vec<_>, _>>()?;
        let counts = conditions
            .iter()
            .enumerate()
            .map(|(at, one)| format!("count(*) FILTER (WHERE {one}) AS \"{at}\""));
        let (columns, counts) = (
            split(caller, &first.query.by)?,
            Vec::from_iter(counts).join(", "),
        );
        // The scan tests each value of a dictionary once, and leaves few rows for the counts.
        let any = conditions.join(") OR (");
        let sql = format!(
            "SELECT {columns}{counts} FROM events WHERE ({any}){}",
            grouping(first.query.by.len())
        );
        let table = self
            .service
            .framed_table(
                caller,
                &sql,
                frame(to_ms, first.window_ms),
                ROWS_MAX / rules.len(),
            )
            .await?;
        if table.is_cut {
            return Err(too_many());
        }
        let mut all = vec![Vec::new(); rules.len()];
        for (mut labels, points) in table.last_values(rules.len())? {
            let at = labels
                .remove("column")
                .and_then(|at| at.parse().ok())
                .unwrap_or(0);
            let (rule, value): (&Rule, f64) = (rules[at], points[0].1);
            if value > 0.0 || rule.query.by.is_empty() && !rule.text.absent {
                all[at].push(sample(rule, &QueryKind::Search, labels, value));
            }
        }
        Ok(all)
    }

    /// The samples of a rule for the window that ends at this time.
    pub(crate) async fn samples(&self, rule: &Rule, to_ms: i64) -> Result<Vec<Sample>, Refusal> {
        let (service, caller, window) = (&self.service, &self.caller, frame(to_ms, rule.window_ms));
        let kind = rule.query.kind().map_err(mistake)?;
        let found = match (rule.source, &kind) {
            (Source::Errors(change), _) => {
                let selection =
                    Selection::within(rule.query.search(), window.from_us, window.to_us);
                return Box::pin(service.changed_errors(
                    caller,
                    &selection,
                    change,
                    &self.known_errors,
                ))
                .await;
            }
            (Source::Silent(lookback_ms), _) => {
                let (by, search) = (
                    &rule.query.by,
                    condition(caller, rule.query.search(), &Labels::new())?,
                );
                let (columns, groups) = (split(caller, by)?, grouping(by.len()));
                let sql = format!(
                    "SELECT {columns}0 AS value FROM events WHERE {search}{groups} HAVING max(CAST(timestamp AS BIGINT)) <= {}",
                    window.from_us
                );
                let table = service
                    .framed_table(caller, &sql, frame(to_ms, lookback_ms), ROWS_MAX)
                    .await?;
                Found {
                    is_cut: table.is_cut,
                    ..Found::of(table.rows()?, 0)
                }
            }
            (Source::Rows, QueryKind::Sql(sql)) => {
                let table = service.framed_table(caller, sql, window, ROWS_MAX).await?;
                Found {
                    is_cut: table.is_cut,
                    ..Found::of(table.rows()?, 0)
                }
            }
            (_, QueryKind::Promql(texts)) => {
                service
                    .series_of_promql(caller, texts, &window, Steps::instant(to_ms))
                    .await?
            }
            _ => {
                Box::pin(service.series_of(caller, &rule.query, &window, Shape::Single, "")).await?
            }
        };
        if found.is_cut {
            return Err(too_many());
        }
        let is_count = matches!(kind, QueryKind::Search | QueryKind::Count(_))
            && rule.source == Source::Totals;
        let samples = found.series.iter().flat_map(|series| {
            let values = series
                .points
                .iter()
                .rev()
                .filter(|(_, value)| !(is_count && rule.text.absent && *value == 0.0));
            values.map(|(_, value)| sample(rule, &kind, series.labels.clone(), *value))
        });
        Ok(samples.collect())
    }

    /// Stores the samples of a recording rule as remote write would. A repetition is recognised by its content.
    pub(crate) async fn record(
        &self,
        rule: &Rule,
        samples: &[Sample],
        at_ms: i64,
    ) -> Result<(), Refusal> {
        if samples.len() > RECORDED_MAX {
            return Err(Refusal::Invalid(format!(
                "the result has {} series, limit {RECORDED_MAX}",
                samples.len()
            )));
        }
        let current = BTreeMap::from_iter(
            samples
                .iter()
                .map(|one| (rule.recorded(one), one.value.to_bits())),
        );
        if current.len() < samples.len() {
            return Err(Refusal::Invalid(
                "several series have the same labels after those of the rule are applied"
                    .to_owned(),
            ));
        }
        let before = self
            .recorded
            .lock()
            .get(&rule.key)
            .cloned()
            .unwrap_or_default();
        let ended = before
            .iter()
            .filter(|labels| !current.contains_key(*labels))
            .map(|labels| (labels, &STALE_BITS));
        let mut body = Vec::new();
        for (labels, bits) in current.iter().chain(ended) {
            let (mut series, mut point) = (Vec::new(), Vec::new());
            for (name, value) in labels {
                let mut label = Vec::new();
                wire::put_bytes(&mut label, 1, name.as_bytes());
                wire::put_bytes(&mut label, 2, value.as_bytes());
                wire::put_bytes(&mut series, 1, &label);
            }
            wire::put_tag(&mut point, 1, 1);
            point.extend(bits.to_le_bytes());
            wire::put_tag(&mut point, 2, 0);
            wire::put_varint(&mut point, at_ms.cast_unsigned());
            wire::put_bytes(&mut series, 2, &point);
            wire::put_bytes(&mut body, 1, &series);
        }
        if !body.is_empty() {
            self.store("/api/v1/write", body).await?;
        }
        self.recorded
            .lock()
            .insert(rule.key.clone(), current.into_keys().collect());
        Ok(())
    }

    /// Ingests a request for this path of a source.
    pub(crate) async fn store(&self, path: &str, body: Vec<u8>) -> Result<(), Refusal> {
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
