//! Log messages, grouped by their templates (`docs/reference/logs.md`).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_grouping::Pattern;
use watershed_panels::Labels;
use watershed_query::{QueryError, Subset};
use watershed_schema::conventions::LEVELS;
use watershed_schema::proto::Largest;
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;

use crate::Reader;
use crate::exact::Exact;
use crate::selection::{Axis, MICROS, Selection, between, time, trend};
use crate::summaries::{self, HOUR, MINUTES_5, PATTERNS, RANGE_US_MIN, Wanted};

/// The templates that are merged; rarer ones are left out.
const TEMPLATES_MAX: usize = 5_000;
const PATTERNS_MAX: usize = 1_000;
const SERVICES_MAX: usize = 20;
const LEVELS_MAX: usize = 8;
/// With the services and the levels, they stay below the 100 terms of a search.
const RULE_TEMPLATES_MAX: usize = 60;
/// Longer names of services and levels are cut, and no rule names them.
const NAME_CHARACTERS_MAX: usize = 512;
const SEARCH_WORDS_MAX: usize = 16;
/// The trend of a longer range is made of hours.
const FINE_US_MAX: i64 = 2 * watershed_schema::DAY_US;

/// The most frequent patterns of a selection.
#[derive(Debug, Serialize, JsonSchema)]
pub struct LogPatterns {
    #[serde(flatten)]
    axis: Axis,
    /// Up to 1 000, the most frequent first.
    patterns: Vec<LogPattern>,
    /// Whether rare messages were left out. A pattern can then be marked as new although it is not.
    is_truncated: bool,
    /// Always 1: all lines are counted.
    share: f64,
}

/// The messages that one statement in a program wrote.
#[derive(Debug, Serialize, JsonSchema)]
struct LogPattern {
    /// The common words, such as `payment for order <*> failed`.
    template: String,
    /// The lines in the range.
    count: u64,
    /// The lines in the preceding range of the same length.
    previous_count: u64,
    /// Whether `previous_count` is 0.
    is_new: bool,
    /// The highest level.
    level: Option<&'static str>,
    /// Up to 20 services.
    services: Vec<String>,
    /// The lines in each of the 30 parts of the range.
    trend: Vec<u64>,
    /// One message.
    example: String,
    /// A search for messages with its words in this order. It can match other patterns too.
    search: String,
    /// The values of `log_template(log_message)` that it consists of.
    variants: Vec<String>,
    /// The time of the example.
    #[serde(skip)]
    last_us: i64,
    /// The search for a rule that drops it, and whether that leaves some of its lines.
    #[serde(skip)]
    rule: (String, bool),
}

/// A template in the range and in the one before it.
#[derive(Deserialize)]
struct Row {
    template: String,
    count: u64,
    previous_count: u64,
    /// Null for those of the previous range, and empty for lines without one.
    levels: Vec<Option<String>>,
    services: Vec<Option<String>>,
    last_us: i64,
    trend: Vec<u64>,
}

#[derive(Deserialize)]
struct Example {
    template: String,
    example: String,
}

impl LogPatterns {
    /// Each pattern, as if all its messages were as long as its example.
    pub(crate) fn sizes(self) -> Vec<Largest> {
        let size = |pattern: LogPattern| Largest {
            name: pattern.template,
            events: pattern.count,
            bytes: pattern.count * pattern.example.len() as u64,
            search: pattern.rule.0,
            is_partial: pattern.rule.1,
            ..Largest::default()
        };
        self.patterns.into_iter().map(size).collect()
    }
}

impl Reader {
    /// Lists the patterns, and compares them with the preceding range of the same length. Only trends may
    /// be estimated.
    #[boxed]
    pub async fn log_patterns(
        &self,
        selection: &Selection,
        may_estimate: bool,
    ) -> Result<LogPatterns, QueryError> {
        let mut rows: Vec<Row> = self.select(statement(selection, may_estimate)?).await?;
        let has_more = rows.len() > TEMPLATES_MAX;
        rows.truncate(TEMPLATES_MAX);
        let mut patterns = watershed_memory::request::compute(|| {
            let templates = Vec::from_iter(rows.iter().map(|row| row.template.as_str()));
            let patterns = watershed_grouping::patterns(&templates).into_iter();
            Vec::from_iter(patterns.filter_map(|pattern| summary(pattern, &rows)))
        });
        patterns.sort_by_key(|pattern| Reverse(pattern.count));
        let is_truncated = has_more || patterns.len() > PATTERNS_MAX;
        patterns.truncate(PATTERNS_MAX);
        self.add_examples(selection, &mut patterns).await?;
        Ok(LogPatterns {
            axis: selection.axis(),
            patterns,
            is_truncated,
            share: 1.0,
        })
    }

    /// Replaces each example, which is a template, by its last line.
    /// Settled files have the templates, so counting needs no messages.
    async fn add_examples(
        &self,
        selection: &Selection,
        patterns: &mut [LogPattern],
    ) -> Result<(), QueryError> {
        let Some(from_us) = patterns.iter().map(|pattern| pattern.last_us).min() else {
            return Ok(());
        };
        let times = Vec::from_iter(patterns.iter().map(|pattern| time(pattern.last_us)));
        let sql = sql!(
            "SELECT log_template(log_message) AS template, left(min(log_message), 1000) AS example FROM events
             WHERE {selected} AND timestamp IN ({times}) AND log_template(log_message) IS NOT NULL
             GROUP BY 1 ORDER BY count(*) DESC LIMIT {TEMPLATES_MAX}", TEMPLATES_MAX,
            selected = selection.condition(from_us),
            times = Sql::list(times.iter().map(String::as_str)),
        );
        let near = self.within(Subset::Times(
            patterns.iter().map(|pattern| pattern.last_us).collect(),
        ));
        let found = near.select::<Example>(sql).await?.into_iter();
        let mut found = BTreeMap::from_iter(found.map(|row| (row.template, row.example)));
        for pattern in patterns {
            // The template stays if the line has just been deleted, or is one of too many at its time.
            if let Some(example) = found.remove(&pattern.example) {
                pattern.example = example;
            }
        }
        Ok(())
    }
}

/// SQL for the number `n` and the `last_us` of the lines of each template, service, level and bucket.
fn parts(selection: &Selection, may_estimate: bool) -> Result<Sql, QueryError> {
    let (from_us, length_us) = (selection.from_us, selection.to_us - selection.from_us);
    let mut conditions = summaries::conditions(&selection.search, &Labels::new())?;
    conditions.push(PATTERNS.condition());
    let wanted = |times| Wanted {
        times,
        length_us,
        conditions: &conditions,
        values: &[],
        bucket_us: Some(if length_us > FINE_US_MAX {
            HOUR
        } else {
            MINUTES_5
        }),
    };
    let (own, previous) = (
        between(from_us, selection.to_us),
        between(from_us - length_us, from_us - 1),
    );
    let [now, before] = [&own, &previous].map(|times| PATTERNS.read(&wanted(times)));
    let Some((now, before)) = now
        .zip(before)
        .filter(|_| may_estimate && length_us >= RANGE_US_MIN)
    else {
        return Ok(sql!(
            "SELECT log_template(log_message) AS template, service_name, log_level, {bucket} AS bucket,
               count(*) AS n, max({MICROS}) AS last_us FROM {from} GROUP BY 1, 2, 3, 4", MICROS,
            bucket = selection.bucket(MICROS),
            from = wanted(&between(from_us - length_us, selection.to_us))
                .events()
                .from
        ));
    };
    // The lines of a step that is in two buckets are taken to be evenly spaced.
    let (first, last) = (selection.bucket("first_us"), selection.bucket("last_us"));
    let late = sql!(
        "CASE WHEN {first} = {last} THEN n ELSE least(1 + (n - 1) * (last_us - {from_us} - {last} * {width_us}) \
         / greatest(last_us - first_us, 1), n - 1) END",
        first,
        last,
        from_us,
        width_us = selection.bucket_us()
    );
    Ok(sql!(
        "SELECT template, service_name, log_level, unnest([first, last]) AS bucket, unnest([n - late, late]) AS n, last_us
         FROM (SELECT key AS template, service_name, log_level, {first} AS first, {last} AS last, n, {late} AS late, last_us FROM {now})
         UNION ALL SELECT key, service_name, log_level, -1, n, last_us FROM {before}", first, last, late,
        now = now.from, before = before.from
    ))
}

fn statement(selection: &Selection, may_estimate: bool) -> Result<Sql, QueryError> {
    // One more than a rule takes shows that there are more.
    let names = |column: &'static str, count_max: usize| {
        sql!(
            "array_slice(array_sort(array_agg(DISTINCT CASE WHEN bucket >= 0
               THEN left(coalesce({column}, ''), {NAME_CHARACTERS_MAX}) END), 'ASC', 'NULLS LAST'), 1, {limit})", column, NAME_CHARACTERS_MAX,
            limit = count_max + 1
        )
    };
    let levels = names("lower(log_level)", LEVELS_MAX);
    let services = names("service_name", SERVICES_MAX);
    Ok(sql!(
        "SELECT template, sum(CASE WHEN bucket < 0 THEN 0 ELSE n END) AS count,
           sum(CASE WHEN bucket < 0 THEN n ELSE 0 END) AS previous_count,
           {levels} AS levels, {services} AS services,
           max(last_us) AS last_us, {trend} AS trend
         FROM ({parts}) GROUP BY 1 ORDER BY 2 DESC, 3 DESC, 1 LIMIT {limit}",
        levels,
        services,
        trend = trend(),
        parts = parts(selection, may_estimate)?,
        limit = TEMPLATES_MAX + 1
    ))
}

/// Adds up the templates of a pattern. `None` if all are from the previous range.
fn summary(pattern: Pattern, rows: &[Row]) -> Option<LogPattern> {
    let members = || pattern.members.iter().map(|at| &rows[*at]);
    let shown = members().find(|row| row.count > 0)?;
    let previous_count = members().map(|row| row.previous_count).sum();
    let services = BTreeSet::from_iter(members().flat_map(|row| &row.services).flatten());
    let levels = BTreeSet::from_iter(members().flat_map(|row| &row.levels).flatten());
    let is_used = |names: &&[&str]| {
        let mut levels = levels.iter();
        levels.any(|level| names.iter().any(|name| name.eq_ignore_ascii_case(level)))
    };
    let current = members().filter(|row| row.count > 0);
    let rule = rule(&services, &levels, current.map(|row| row.template.as_str()));
    let named = services.into_iter().filter(|name| !name.is_empty());
    let buckets = 0..members().next()?.trend.len();
    Some(LogPattern {
        count: members().map(|row| row.count).sum(),
        previous_count,
        is_new: previous_count == 0,
        level: LEVELS.into_iter().rfind(is_used).map(|names| names[0]),
        services: named.take(SERVICES_MAX).cloned().collect(),
        trend: buckets
            .map(|at| members().map(|row| row.trend[at]).sum())
            .collect(),
        example: shown.template.clone(),
        last_us: shown.last_us,
        search: search(&pattern.template),
        rule,
        variants: members().map(|row| row.template.clone()).collect(),
        template: pattern.template,
    })
}

/// A search for the lines that have one of the services, one of the levels and one of the templates.
fn rule<'a>(
    services: &BTreeSet<&String>,
    levels: &BTreeSet<&String>,
    templates: impl Iterator<Item = &'a str>,
) -> (String, bool) {
    let (mut exact, mut is_cut) = (Exact::default(), false);
    for (field, names, count_max) in [
        ("service", services, SERVICES_MAX),
        ("level", levels, LEVELS_MAX),
    ] {
        let (whole, cut): (Vec<_>, Vec<_>) = (names.iter().map(|name| name.as_str()))
            .partition(|name| name.chars().count() < NAME_CHARACTERS_MAX);
        is_cut |= !cut.is_empty();
        exact.one_of(field, whole, count_max);
    }
    exact.templates(templates, RULE_TEMPLATES_MAX);
    let (search, is_partial) = exact.finish();
    (search, is_partial || is_cut)
}

/// A search for the messages that have the template's words in this order. It is only for browsing.
fn search(template: &str) -> String {
    let words = template.split(|character: char| !character.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty()).take(SEARCH_WORDS_MAX);
    words.fold("message:*".to_owned(), |search, word| search + word + "*")
}
