//! The attributes, log patterns and metrics that take the most space (`docs/reference/usage.md`).

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;
use watershed_query::QueryError;
use watershed_schema::DAY_US;
use watershed_schema::proto::{Largest, LargestResponse};
use watershed_supervision::boxed;

use crate::draw::scaled;
use crate::exact::Exact;
use crate::selection::between;
use crate::{Reader, Selection};

const LISTED_MAX: usize = 20;
/// The events whose attributes are examined.
const SAMPLED: u64 = 2_000;
const NAMES_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 128;
/// A longer name of a metric is cut, and no rule names it.
const METRIC_CHARACTERS_MAX: usize = 500;
/// Of a larger document, only the column is named.
const DOCUMENT_BYTES_MAX: usize = 1 << 20;
const COLUMNS: [&str; 3] = ["attributes", "properties", "context"];
const RESOURCE: &str = "context.resource";

#[derive(Deserialize)]
struct Sum {
    #[serde(default)]
    name: String,
    events: u64,
    #[serde(default)]
    bytes: u64,
}

impl Reader {
    /// Estimates them for the 24 hours before this time.
    #[boxed]
    pub async fn largest(&self, now_us: i64) -> Result<LargestResponse, QueryError> {
        let day = Selection {
            search: String::new(),
            from_us: now_us - DAY_US,
            to_us: now_us,
        };
        let range = between(day.from_us, day.to_us);
        let points = format!("{range} AND event_type = 'metric'");
        let metrics = format!(
            "SELECT left(coalesce(metric_name, ''), {METRIC_CHARACTERS_MAX}) AS name, count(*) AS events, sum(coalesce(octet_length(attributes), 0) \
             + coalesce(octet_length(metric_buckets), 0) + 16) AS bytes FROM events \
             WHERE {points} GROUP BY 1 ORDER BY 3 DESC, 1 LIMIT {LISTED_MAX}"
        );
        let (attributes, of_events) = self.attribute_sizes(&range).await?;
        let patterns = self.log_patterns(&day, true).await?;
        let (sample, of_points) = self.for_sums(&points).await?;
        let metrics = sample.select(metrics).await?.into_iter();
        Ok(LargestResponse {
            share: of_events.min(of_points),
            attributes: first(attributes),
            patterns: first(patterns.sizes()),
            metrics: metrics.map(|sum| metric(sum, of_points)).collect(),
        })
    }

    /// Also returns the share of the events that was examined.
    async fn attribute_sizes(&self, range: &str) -> Result<(Vec<Largest>, f64), QueryError> {
        let drawn = self.draw(range, SAMPLED).await?;
        let sql = format!(
            "SELECT {} FROM events WHERE {range} AND {}",
            COLUMNS.join(", "),
            drawn.thinning()
        );
        let (mut batches, mut sampled) = (drawn.reader.batches(&sql).await?, 0_u64);
        let mut sizes = BTreeMap::<String, [u64; 2]>::new();
        while let Some(batch) = futures::TryStreamExt::try_next(&mut batches).await? {
            sampled += batch.num_rows() as u64;
            for (column, values) in COLUMNS.into_iter().zip(batch.columns()) {
                for json in arrow::array::AsArray::as_string::<i32>(values)
                    .iter()
                    .flatten()
                {
                    add_members(column, json, &mut sizes);
                }
            }
        }
        let share = (sampled.max(1) as f64 / drawn.events as f64).min(1.0);
        let largest = |(name, [events, bytes]): (&String, &[u64; 2])| Largest {
            search: watershed_panels::term(name, None)
                .trim_start_matches('-')
                .to_owned(),
            name: name.clone(),
            events: scaled(*events, share),
            bytes: scaled(*bytes, share),
            is_removable: is_removable(name, &sizes),
            is_partial: false,
        };
        Ok((sizes.iter().map(largest).collect(), share))
    }
}

fn metric(sum: Sum, share: f64) -> Largest {
    let mut exact = Exact::default();
    exact.one_of("event_type", ["metric"], 1);
    let is_whole = sum.name.chars().count() < METRIC_CHARACTERS_MAX;
    exact.one_of("metric_name", is_whole.then_some(sum.name.as_str()), 1);
    let (search, is_partial) = exact.finish();
    Largest {
        name: sum.name,
        events: scaled(sum.events, share),
        bytes: scaled(sum.bytes, share),
        search,
        is_partial,
        is_removable: false,
    }
}

/// Whether `remove` with this name takes this attribute alone.
fn is_removable(name: &str, sizes: &BTreeMap<String, [u64; 2]>) -> bool {
    // These stand for keys that are too long, and for documents that were not examined.
    let is_parent = COLUMNS.contains(&name) || name == RESOURCE;
    // A rule has wildcards, and the console's editor splits at commas and trims.
    let is_literal = !name.contains(['*', ',', '\n', '\r']) && name.trim_end() == name;
    // A path also removes the keys that continue it, as `peer` does `peer.service`.
    let below = format!("{name}.");
    let next = sizes.range(below.clone()..).next();
    let is_start = next.is_some_and(|(other, _)| other.starts_with(&below));
    !is_parent && is_literal && !name.ends_with('.') && !is_start
}

fn add_members(parent: &str, json: &str, sizes: &mut BTreeMap<String, [u64; 2]>) {
    let members = (json.len() <= DOCUMENT_BYTES_MAX)
        .then(|| serde_json::from_str::<BTreeMap<String, &RawValue>>(json).ok());
    let Some(members) = members.flatten() else {
        return add(parent.to_owned(), json.len(), sizes);
    };
    for (key, value) in members {
        match format!("{parent}.{key}") {
            name if name == RESOURCE => add_members(&name, value.get(), sizes),
            name if name.len() > NAME_BYTES_MAX => {
                add(parent.to_owned(), key.len() + value.get().len(), sizes);
            }
            name => add(name, key.len() + value.get().len(), sizes),
        }
    }
}

fn add(name: String, bytes: usize, sizes: &mut BTreeMap<String, [u64; 2]>) {
    if sizes.len() < NAMES_MAX || sizes.contains_key(&name) {
        let [events, sum] = sizes.entry(name).or_default();
        (*events, *sum) = (*events + 1, *sum + bytes as u64);
    }
}

fn first(mut all: Vec<Largest>) -> Vec<Largest> {
    all.sort_by_key(|one| Reverse(one.bytes));
    all.truncate(LISTED_MAX);
    all
}
