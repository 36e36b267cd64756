//! The scans that rules with the same window share.

use std::collections::BTreeMap;

use watershed_access::Refusal;
use watershed_alerts::{Activity, Rule, Sample};
use watershed_panels::Labels;
use watershed_reports::measures::grouping;
use watershed_reports::time;

use super::Evaluator;
use super::evaluate::{BOUNDS, newest_ms, sample, whole, window};
use crate::panels::series::{Series, condition, split};
use crate::panels::table::{Layout, Table};

/// The rules that share a scan.
pub(crate) const BATCH_MAX: usize = 25;

/// The labels and the value of each group, for each condition. A value without events may be NaN.
fn by_condition(table: Table, count: usize) -> Result<Vec<Vec<(Labels, f64)>>, Refusal> {
    let mut all = vec![Vec::new(); count];
    for Series {
        mut labels, points, ..
    } in whole(table)?.series
    {
        let at = labels.remove("column").and_then(|at| at.parse().ok());
        all[at.unwrap_or(0)].push((labels, points[0].1));
    }
    Ok(all)
}

impl Evaluator {
    /// Computes a value for each condition in the window of a rule. `aggregate` gets the clause `FILTER`.
    async fn scan(
        &self,
        (rule, to_ms): (&Rule, i64),
        by: &[String],
        conditions: &[String],
        aggregate: impl Fn(&str) -> String,
    ) -> Result<Table, Refusal> {
        let values = conditions.iter().enumerate().map(|(at, one)| {
            let filter = (conditions.len() > 1).then(|| format!(" FILTER (WHERE {one})"));
            format!("{} AS \"{at}\"", aggregate(&filter.unwrap_or_default()))
        });
        // The scan tests each value of a dictionary once, and leaves few rows for the aggregates.
        let sql = format!(
            "SELECT {}{} FROM events WHERE ({}){}",
            split(&self.caller, by)?,
            Vec::from_iter(values).join(", "),
            conditions.join(") OR ("),
            grouping(by.len())
        );
        let range = window(rule, to_ms, rule.window_ms);
        let layout = Layout::Last(conditions.len());
        let table = (self.service).framed_table(&self.caller, &sql, range, layout, BOUNDS);
        table.await
    }

    /// Counts searches with the same split.
    pub(crate) async fn count(
        &self,
        rules: &[&Rule],
        to_ms: i64,
    ) -> Result<Vec<Vec<Sample>>, Refusal> {
        let search = |rule: &&Rule| condition(&self.caller, rule.query.search(), &Labels::new());
        let conditions = rules.iter().map(search).collect::<Result<Vec<_>, _>>()?;
        let (by, count) = (&rules[0].query.by, |only: &str| format!("count(*){only}"));
        let table = self.scan((rules[0], to_ms), by, &conditions, count).await?;
        let all = rules.iter().zip(by_condition(table, rules.len())?);
        let samples = all.map(|(rule, mut counts)| {
            counts.retain(|(_, count)| *count > 0.0 || by.is_empty() && !rule.text.absent);
            Vec::from_iter(counts.into_iter().map(|(labels, n)| sample(labels, n)))
        });
        Ok(samples.collect())
    }

    /// The senders of each rule's data that have events in its window; `None` if they are too many.
    pub(crate) async fn activities(
        &self,
        rules: &[&Rule],
        to_ms: i64,
    ) -> Result<Vec<Option<Activity>>, Refusal> {
        let mut by_fields = BTreeMap::<_, Vec<_>>::new();
        for (at, rule) in rules.iter().enumerate() {
            if let Some(watch) = self.watch(rule)? {
                (by_fields.entry(watch.fields.clone()).or_default()).push((at, watch));
            }
        }
        let (mut all, range) = (vec![None; rules.len()], window(rules[0], to_ms, 0));
        for (fields, watches) in by_fields {
            let conditions = Vec::from_iter(watches.iter().map(|(_, it)| it.condition.clone()));
            let newest = |only: &str| newest_ms(&range, only);
            let table = self.scan((rules[0], to_ms), &fields, &conditions, newest);
            let found = match by_condition(table.await?, watches.len()) {
                Err(_too_many) if watches.len() == 1 => continue,
                found => found?,
            };
            for ((at, watch), senders) in watches.iter().zip(found) {
                all[*at] = Some(watch.activity(senders.iter().map(|(labels, ms)| (labels, *ms))));
            }
        }
        Ok(all)
    }

    /// The time of the oldest event in the window of each rule, if that is a late one.
    #[expect(clippy::cast_possible_truncation, reason = "whole milliseconds")]
    pub(crate) async fn first_late_ms(
        &self,
        rules: &[&Rule],
        to_ms: i64,
    ) -> Result<Vec<Option<i64>>, Refusal> {
        let (start, none) = (time((to_ms - rules[0].window_ms) * 1000), Labels::new());
        let mut conditions = Vec::new();
        for rule in rules {
            let kind = rule.query.kind().map_err(crate::objects::mistake)?;
            let search = condition(&self.caller, &rule.query.events(&kind, None, &none), &none)?;
            conditions.push(format!("({search}) AND timestamp <= '{start}'"));
        }
        let oldest = |only: &str| format!("CAST(min(timestamp){only} AS BIGINT) / 1000");
        let table = self.scan((rules[0], to_ms), &[], &conditions, oldest);
        let first = |all: Vec<(Labels, f64)>| {
            let (_, ms) = *all.first()?;
            ms.is_finite().then_some(ms as i64)
        };
        let all = by_condition(table.await?, rules.len())?;
        Ok(all.into_iter().map(first).collect())
    }
}
