//! The reason why a search finds nothing: the term that no event matches, and a similar one that some do.

use std::collections::{BTreeMap, BTreeSet};

use arrow::array::RecordBatch;
use arrow::util::display::array_value_to_string;
use futures::future::BoxFuture;
use futures::{FutureExt as _, TryStreamExt as _};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use watershed_panels::term;
use watershed_query::{SearchTerm, SearchValue, closest, search_field, search_terms};
use watershed_schema::{Column, Search};
use watershed_supervision::boxed;

use crate::sample::{self, VALUE_BYTES_MAX};
use crate::{Reader, Selection};

/// The newest events, whose fields and values are candidates.
const SAMPLE_EVENTS: usize = 200;
/// The most frequent values of the term's field, which are candidates too.
const VALUES_MAX: usize = 1_000;
/// The candidates of one kind that are tried.
const TRIES_MAX: usize = 4;

/// Runs a statement. `None` if it fails.
pub type Run<'a> = dyn Fn(String) -> BoxFuture<'a, Option<Vec<RecordBatch>>> + Sync + 'a;

/// Why a search finds nothing. Without a value, that is unknown, or the range has no events.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Unmatched {
    /// The first term that no event matches.
    term: Option<String>,
    /// A similar term that some events match.
    suggestion: Option<String>,
    /// The search with the suggestion in place of the term.
    search: Option<String>,
    /// Whether each term matches some events, but no event matches all.
    is_combination: bool,
}

/// The values of some events, by their fields.
type Fields = BTreeMap<String, BTreeSet<String>>;

/// The events that are searched.
struct Events<'r, 'a> {
    condition: &'r str,
    run: &'r Run<'a>,
}

impl Unmatched {
    /// Examines a search over the events that meet an SQL condition. If it is interrupted, it keeps what it knows.
    #[boxed]
    pub async fn find(&mut self, search: &str, condition: &str, run: &Run<'_>) -> Option<()> {
        let events = Events { condition, run };
        let terms = search_terms(search, &BTreeMap::new()).ok()?;
        let whole = |term: &SearchTerm| match term.is_negated {
            true => format!("NOT {}", term.text),
            false => term.text.clone(),
        };
        let mut texts = Vec::from_iter(terms.iter().map(whole));
        events.has("").await?.then_some(())?;
        for (at, own) in terms.iter().enumerate() {
            if events.has(&texts[at]).await? {
                continue;
            }
            self.term = Some(texts[at].clone());
            let value = own.value.as_ref().filter(|_| !own.is_negated)?;
            let others = [&texts[..at], &texts[at + 1..]].concat().join(" AND ");
            texts[at] = events.similar(value, &others).await?;
            self.search = Some(texts.join(" AND "));
            self.suggestion = Some(texts.swap_remove(at));
            return Some(());
        }
        self.is_combination = terms.len() > 1 && !events.has(search).await?;
        Some(())
    }

    /// A sentence for the command line and for agents.
    #[must_use]
    pub fn note(&self) -> Option<String> {
        match (&self.term, &self.suggestion) {
            (Some(term), Some(other)) => {
                Some(format!("no event matches {term}, but some match {other}"))
            }
            (Some(term), None) => Some(format!("no event matches {term}")),
            (None, _) => (self.is_combination)
                .then(|| "each term matches some events, but no event matches all".to_owned()),
        }
    }
}

impl Events<'_, '_> {
    async fn newest(&self, columns: &str, search: &str, limit: usize) -> Option<Vec<RecordBatch>> {
        let (condition, search) = (self.condition, Search::condition(search));
        (self.run)(format!(
            "SELECT {columns} FROM events WHERE {condition} AND {search} ORDER BY timestamp DESC LIMIT {limit}"
        ))
        .await
    }

    async fn has(&self, search: &str) -> Option<bool> {
        let found = self.newest("timestamp", search, 1).await?;
        Some(found.iter().any(|batch| batch.num_rows() > 0))
    }

    /// The first of these terms that an event matches.
    async fn first(&self, terms: Vec<String>) -> Option<String> {
        for term in terms.into_iter().take(TRIES_MAX) {
            if self.has(&term).await == Some(true) {
                return Some(term);
            }
        }
        None
    }

    /// The value in a field of a similar name, a similar value, the value anywhere, or any value of the field.
    async fn similar(&self, wanted: &SearchValue, others: &str) -> Option<String> {
        let mut fields = self.fields(others).await?;
        if fields.is_empty() {
            fields = self.fields("").await?;
        }
        let alike = named_like(&wanted.field, &fields);
        let compared = |field: &&str| {
            let name = term(field, Some("x"));
            let name = name.strip_suffix('x').unwrap_or(&name);
            format!("{name}{}{}", wanted.comparison, wanted.written)
        };
        if let Some(found) = self.first(alike.iter().map(compared).collect()).await {
            return Some(found);
        }
        let own = self.values(&wanted.field).await.unwrap_or_default();
        let close = closest(&wanted.text, own.iter().map(String::as_str));
        let close = close.filter(|_| wanted.comparison.is_empty());
        let mut terms = Vec::from_iter(close.map(|value| term(&wanted.field, Some(value))));
        let pairs = fields
            .iter()
            .flat_map(|(field, values)| values.iter().map(move |it| (field, it)));
        let lower = wanted.text.to_lowercase();
        let equal = pairs.filter(|(_, value)| value.to_lowercase() == lower);
        terms.extend(equal.take(2).map(|(field, value)| term(field, Some(value))));
        terms.extend(own.first().map(|value| term(&wanted.field, Some(value))));
        terms.extend(
            alike
                .first()
                .and_then(|field| Some(term(field, Some(fields[*field].first()?)))),
        );
        self.first(terms).await
    }

    async fn fields(&self, search: &str) -> Option<Fields> {
        let (columns, mut fields) = (sample::names(sample::columns()), Fields::new());
        let mut add = |field: &str, value: String| {
            let values = fields.entry(field.to_owned()).or_default();
            values.extend((value.len() <= VALUE_BYTES_MAX).then_some(value));
        };
        for batch in self.newest(&columns, search, SAMPLE_EVENTS).await? {
            sample::each_value(&batch, |_, field, value| add(field, value)).ok()?;
            let messages = batch.column_by_name(Column::LogMessage.name())?;
            for row in 0..messages.len() {
                let text = array_value_to_string(messages, row).ok()?;
                if let Some(object @ Value::Object(_)) = sample::parsed(&text) {
                    sample::leaves("message", object, &mut add);
                }
            }
        }
        Some(fields)
    }

    /// The values of a field, the most frequent first.
    async fn values(&self, field: &str) -> Option<Vec<String>> {
        let (value, condition) = (search_field(field).ok()?, self.condition);
        let found = (self.run)(format!(
            "SELECT v FROM (SELECT CAST({value} AS TEXT) AS v FROM events WHERE {condition}) \
             WHERE octet_length(v) <= {VALUE_BYTES_MAX} GROUP BY 1 ORDER BY count(*) DESC, 1 LIMIT {VALUES_MAX}"
        ));
        let found = found.await?;
        let all = found.iter().flat_map(|batch| {
            (0..batch.num_rows()).map(|row| array_value_to_string(batch.column(0), row).ok())
        });
        all.collect()
    }
}

/// The fields whose names are like this one, the closest first. Case and punctuation do not count.
fn named_like<'f>(name: &str, fields: &'f Fields) -> Vec<&'f str> {
    let key = |name: &str| {
        let (head, path) = name.split_once('.').unwrap_or(("", name));
        let is_column = head == "message" || Column::from_name(head).is_some();
        let own = if is_column { path } else { name };
        own.to_lowercase()
            .replace(|one: char| !one.is_alphanumeric(), "")
    };
    let (whole, last) = (
        key(name),
        key(name.rsplit(['.', '_']).next().unwrap_or(name)),
    );
    let rank = |field: &'f String| {
        let own = key(field);
        let is_close = closest(&whole, [own.as_str()].into_iter()).is_some();
        let tests = [
            own == whole,
            own.ends_with(&whole),
            is_close,
            own.ends_with(&last),
        ];
        let rank = tests.iter().position(|is| *is);
        Some((
            rank.filter(|_| !last.is_empty() && field != name)?,
            field.as_str(),
        ))
    };
    let ranked = BTreeSet::from_iter(fields.keys().filter_map(rank));
    ranked.into_iter().map(|(_, field)| field).collect()
}

impl Reader {
    /// Examines a search over the events of a selection.
    #[boxed]
    pub async fn unmatched(&self, within: &Selection, search: &str, into: &mut Unmatched) {
        let run = |sql: String| {
            async move { self.batches(&sql).await.ok()?.try_collect().await.ok() }.boxed()
        };
        into.find(search, &within.condition(within.from_us), &run)
            .await;
    }
}
