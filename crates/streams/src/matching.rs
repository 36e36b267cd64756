//! Selects the events of a step that match a subscription.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use watershed_actors::{Filter, Key, ResultName, Results, count_work};
use watershed_query::{Condition, Engine, Operand, QueryError};
use watershed_schema::wire::Malformed;
use watershed_schema::{EventBatch, Row, Seq, ShardId};

use crate::equal::Held;
use crate::error::StreamError;

/// Events of one batch.
#[derive(Clone)]
pub struct Found {
    /// Number of the batch's first event.
    pub(super) first: Seq,
    pub(super) batch: Arc<EventBatch>,
    /// The matching rows in order, at least one.
    pub(super) wanted: Vec<usize>,
}

impl Found {
    /// The events with their places.
    pub(super) fn rows(&self, shard: ShardId) -> impl Iterator<Item = (ShardId, Seq, Row<'_>)> {
        self.wanted.iter().map(move |index| {
            (
                shard,
                Seq(self.first.0 + *index as u64),
                self.batch.row(*index),
            )
        })
    }
}

/// Removes the first `count` events. Returns the position of the next one, if any is left.
pub(super) fn remove_first(found: &mut Vec<Found>, mut count: usize) -> Option<Seq> {
    found.retain_mut(|one| {
        count -= one.wanted.drain(..count.min(one.wanted.len())).len();
        !one.wanted.is_empty()
    });
    found
        .first()
        .map(|one| Seq(one.first.0 + one.wanted[0] as u64))
}

/// The filter and the SQL condition of equal subscriptions.
pub(super) struct Wanted {
    pub(super) filter: Arc<Filter>,
    condition: Option<Condition>,
    id: u64,
    results: Results,
}

/// An operand of a condition. Its values are computed once for all streams.
#[derive(Debug)]
struct OperandKey(Operand, Results);

impl Key for OperandKey {
    fn id(&self) -> u128 {
        self.0.id
    }

    fn allowed(&self) -> &[u64] {
        &self.0.allowed
    }

    fn values(
        &self,
        shard: ShardId,
        first: Seq,
        batch: &EventBatch,
        rows: Range<usize>,
    ) -> Option<Arc<[u64]>> {
        let (Self(operand, results), seq) = (self, |row: usize| Seq(first.0 + row as u64));
        let name = results.name::<Self>(shard, seq(rows.start), (operand.id, rows.len()));
        results.get(name).unwrap_or_else(|| {
            let bytes = rows.len() * size_of::<u64>();
            let values = operand.values(rows.map(|row| (shard, seq(row), batch.row(row))));
            let values = values.map(Arc::<[u64]>::from);
            results.keep(name, values.clone(), bytes);
            values
        })
    }
}

/// The positions of the events that meet a condition, or none if it has failed.
type Met = Shared<BoxFuture<'static, Option<Arc<[u64]>>>>;

/// The refusal for an error of a subscription's condition.
pub(super) fn refusal(error: QueryError) -> StreamError {
    match error {
        // Resuming would fail on the same events again.
        QueryError::InvalidSql { .. } | QueryError::Memory { .. } | QueryError::Deadline { .. } => {
            StreamError::Invalid(format!("filter.where_sql: {error}"))
        }
        other => other.into(),
    }
}

impl Wanted {
    /// The condition narrows the filter.
    pub(super) fn new(mut filter: Filter, condition: Option<Condition>, results: &Results) -> Self {
        static IDS: AtomicU64 = AtomicU64::new(0);
        if let Some(condition) = &condition {
            let key =
                |operand: &Operand| Arc::new(OperandKey(operand.clone(), results.clone())) as _;
            let keys = condition.operands().iter().map(key).collect();
            filter = filter
                .narrowed(condition.needs().iter().cloned())
                .with_keys(keys);
        }
        Self {
            filter: Arc::new(filter),
            condition,
            id: IDS.fetch_add(1, Relaxed),
            results: results.clone(),
        }
    }

    /// The events in `range` that the filter wants.
    fn filtered(
        &self,
        shard: ShardId,
        range: &Range<Seq>,
        blocks: Vec<(Seq, Arc<EventBatch>)>,
    ) -> Result<Vec<Found>, QueryError> {
        let damaged = |error: Malformed| QueryError::Internal(format!("row in the log: {error}"));
        let mut all = Vec::new();
        for (first, batch) in blocks {
            let row =
                |seq: Seq| usize::try_from(seq.0.saturating_sub(first.0)).unwrap_or(usize::MAX);
            let mut wanted = Vec::new();
            for index in row(range.start)..row(range.end).min(batch.len()) {
                if self.filter.is_everything()
                    || self.filter.wants(batch.texts(index).map_err(damaged)?)
                {
                    wanted.push(index);
                }
            }
            for key in self.filter.keys() {
                if !wanted.is_empty()
                    && let Some(values) = key.values(shard, first, &batch, 0..batch.len())
                {
                    wanted.retain(|row| key.allowed().binary_search(&values[*row]).is_ok());
                }
            }
            if !wanted.is_empty() {
                all.push(Found {
                    first,
                    batch,
                    wanted,
                });
            }
        }
        Ok(all)
    }

    /// The positions of those that meet the condition.
    fn met(&self, shard: ShardId, found: &[Found]) -> Result<Arc<[u64]>, QueryError> {
        count_work("condition");
        let rows = || found.iter().flat_map(|one| one.rows(shard));
        let truths = match &self.condition {
            Some(condition) => condition.matches(rows())?,
            None => Vec::new(),
        };
        Ok(rows()
            .zip(truths)
            .filter(|(_, is_met)| *is_met)
            .map(|((_, seq, _), _)| seq.0)
            .collect())
    }
}

impl Held<Wanted> {
    /// The matching events in `range`.
    pub(super) async fn select(
        self: &Arc<Self>,
        engine: &Engine,
        shard: ShardId,
        range: Range<Seq>,
        blocks: Vec<(Seq, Arc<EventBatch>)>,
    ) -> Result<Vec<Found>, StreamError> {
        let mut found = self.filtered(shard, &range, blocks).map_err(refusal)?;
        if found.is_empty() || self.condition.is_none() {
            return Ok(found);
        }
        let shared = match self.is_shared() {
            true => self.shared(engine, shard, &found).await,
            false => None,
        };
        let met = match shared {
            Some(met) => met,
            None => Box::pin(self.evaluate(engine, shard, &found))
                .await
                .map_err(refusal)?,
        };
        found.retain_mut(|Found { first, wanted, .. }| {
            wanted.retain(|row| met.binary_search(&(first.0 + *row as u64)).is_ok());
            !wanted.is_empty()
        });
        Ok(found)
    }

    /// An expensive condition runs on the query threads.
    async fn evaluate(
        self: &Arc<Self>,
        engine: &Engine,
        shard: ShardId,
        found: &[Found],
    ) -> Result<Arc<[u64]>, QueryError> {
        if self.condition.as_ref().is_none_or(Condition::is_cheap) {
            return self.met(shard, found);
        }
        let (own, found) = (Arc::clone(self), found.to_vec());
        engine
            .run_stream_step(async move { own.met(shard, &found) })
            .await
    }

    /// It runs in a task of its own, because a stream whose client does not read is not polled.
    fn shared(self: &Arc<Self>, engine: &Engine, shard: ShardId, found: &[Found]) -> Met {
        let name = name::<Met>(&self.results, shard, found, self.id);
        self.results.get(name).unwrap_or_else(|| {
            let bytes = found.iter().map(|one| one.wanted.len()).sum::<usize>() * size_of::<u64>();
            let (own, engine, found) = (Arc::clone(self), engine.clone(), found.to_vec());
            let task = tokio::spawn(async move { own.evaluate(&engine, shard, &found).await });
            let met: Met = task.map(|ended| ended.ok()?.ok()).boxed().shared();
            self.results.keep(name, met.clone(), bytes);
            met
        })
    }
}

/// The name of a result of type `T` for some events, of which there is at least one.
pub(super) fn name<T: 'static>(
    results: &Results,
    shard: ShardId,
    found: &[Found],
    what: u64,
) -> ResultName {
    let first = Seq(found[0].first.0 + found[0].wanted[0] as u64);
    results.name::<T>(shard, first, (what, found))
}

impl std::hash::Hash for Found {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        (self.first, &self.wanted).hash(state);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use watershed_schema::batch::FILTERED;
    use watershed_schema::{BatchBuilder, Column, TenantId, proto};

    use super::*;

    const WORDS: [&[&str]; FILTERED.len()] = [
        &["log", "trace"],
        &["a", "b.c", ""],
        &["s1", "s2", ""],
        &["t1", "t2", ""],
        &["v1", ""],
    ];

    /// Each of these has a key.
    const KEYED: &[&str] = &[
        "actor_id = '1'",
        "actor_id = 2",
        "actor_id IN ('0', '2')",
        "duration_ms = 0",
        "duration_ms = -0.0",
        "duration_ms IN (1, 2.0)",
        "http_status = 1",
        "http_status = 2.0",
        "_seq IN (1, 3, 5)",
        "properties.board = 'r1'",
        "'r2' = json_get(properties, 'board')",
        "properties.n = 1",
        "properties.n IN ('0', '2.0')",
        "http_route = '/a1'",
        "is_error = false",
        "span_id = 'ABCDEF0123456781'",
    ];

    /// Conditions that say something of the columns that filters look at, and of others.
    fn condition() -> impl Strategy<Value = String> {
        let place = 0..FILTERED.len();
        let atom = place.prop_flat_map(|place| {
            let (name, label) = (FILTERED[place].name(), prop::sample::select(WORDS[place]));
            prop_oneof![
                label
                    .clone()
                    .prop_map(move |label| format!("{name} = '{label}'")),
                label
                    .clone()
                    .prop_map(move |label| format!("'{label}' = {name}")),
                (label.clone(), label.clone())
                    .prop_map(move |(one, other)| format!("{name} IN ('{one}', '{other}', NULL)")),
                (label.clone(), label.clone()).prop_map(move |(one, other)| format!(
                    "({name} = '{one}' OR {name} = '{other}')"
                )),
                label
                    .clone()
                    .prop_map(move |label| format!("{name} NOT IN ('{label}')")),
                label.prop_map(move |label| format!("{name} <> '{label}'")),
                Just(format!("{name} IS NULL")),
                Just("duration_ms > 1".to_owned()),
                prop::sample::select(KEYED).prop_map(str::to_owned),
                prop::sample::select(KEYED).prop_map(str::to_owned),
            ]
        });
        atom.prop_recursive(3, 8, 2, |inner| {
            prop_oneof![
                3 => (inner.clone(), inner.clone()).prop_map(|(left, right)| format!("({left} AND {right})")),
                2 => (inner.clone(), inner.clone()).prop_map(|(left, right)| format!("({left} OR {right})")),
                1 => inner.prop_map(|one| format!("NOT ({one})")),
            ]
        })
    }

    fn filter() -> impl Strategy<Value = proto::Filter> {
        let topics = prop::sample::select(
            &[
                None,
                Some("*"),
                Some("log.**"),
                Some("trace.a"),
                Some("trace.b.>"),
            ][..],
        );
        let types = prop::sample::select(&[None, Some("log"), Some("trace")][..]);
        let list = |one: Option<&str>| one.map(str::to_owned).into_iter().collect::<Vec<_>>();
        (topics, types, condition()).prop_map(move |(topics, types, where_sql)| proto::Filter {
            topics: list(topics),
            event_types: list(types),
            where_sql,
            ..proto::Filter::default()
        })
    }

    /// Texts by place, and a duration; an empty text is there or is missing.
    type Event = ([&'static str; FILTERED.len()], bool, u8);

    fn event() -> impl Strategy<Value = Event> {
        let [kinds, names, services, traces, sessions] = WORDS.map(prop::sample::select);
        let texts =
            (kinds, names, services, traces, sessions).prop_map(|(a, b, c, d, e)| [a, b, c, d, e]);
        (texts, any::<bool>(), 0..3_u8)
    }

    fn batch(events: &[Event]) -> Arc<EventBatch> {
        let mut builder = BatchBuilder::new(TenantId::default(), 1_024);
        for (texts, empty_is_there, duration) in events {
            builder.row(None, |row| {
                for (column, text) in FILTERED.iter().zip(texts) {
                    if !text.is_empty() || *empty_is_there || *column == Column::EventName {
                        row.str(*column, text);
                    }
                }
                row.str(Column::Id, "x");
                row.int(Column::Timestamp, 1);
                row.float(
                    Column::DurationMs,
                    if *duration == 0 && *empty_is_there {
                        -0.0
                    } else {
                        f64::from(*duration)
                    },
                );
                if !texts[2].is_empty() {
                    let dot = if *empty_is_there { ".0" } else { "" };
                    row.str(Column::ActorId, &duration.to_string());
                    row.str(Column::SpanId, &format!("abcdef012345678{duration}"));
                    row.str(Column::HttpPath, &format!("/a{duration}"));
                    row.int(Column::HttpStatus, (*duration).into());
                    row.json(
                        Column::Properties,
                        &format!(r#"{{"board":"r\u003{duration}","n":{duration}{dot}}}"#),
                    );
                }
            });
        }
        Arc::new(builder.finish().unwrap())
    }

    fn narrowed(filter: Filter, condition: &Condition) -> Wanted {
        let pages = watershed_actors::Pages::new(watershed_memory::MemoryBudget::unlimited());
        Wanted::new(filter, Some(condition.clone()), pages.results())
    }

    /// The hub's index has its own test. This one shows that narrowing loses no event.
    fn found(wanted: &Wanted, batch: &Arc<EventBatch>) -> Arc<[u64]> {
        let blocks = vec![(Seq(1), Arc::clone(batch))];
        let found = wanted.filtered(ShardId(0), &(Seq(1)..Seq(1_000)), blocks);
        wanted.met(ShardId(0), &found.unwrap()).unwrap()
    }

    #[test]
    fn equality_on_any_column_or_path_is_a_key() {
        let keys = |text: &str| Condition::compile(text).unwrap().operands().len();
        for text in KEYED {
            assert_eq!(keys(text), 1, "{text}");
            assert_eq!(
                keys(&format!("duration_ms > 1 AND ({text} OR {text})")),
                1,
                "{text}"
            );
            assert_eq!(keys(&format!("NOT ({text})")), 0, "{text}");
        }
        for costly in [
            "repeat(actor_id, 1000) = 'a'",
            "actor_id || actor_id = 'a'",
            "actor_id = uuid()",
        ] {
            assert_eq!(keys(costly), 0, "{costly}");
        }
    }

    proptest! {
        #![proptest_config(watershed_test_seed::properties(1, 400))]
        #[test]
        fn a_filter_narrowed_by_its_condition_finds_what_both_find(
            wanted in filter(),
            events in prop::collection::vec(event(), 1..20),
        ) {
            let (condition, batch) = (Condition::compile(&wanted.where_sql).unwrap(), batch(&events));
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            let (_entered, filter) = (runtime.enter(), Filter::new(&wanted).unwrap());
            let narrowed = narrowed(filter.clone(), &condition);
            let plain = Wanted { filter: Arc::new(filter), condition: Some(condition), id: 0, results: narrowed.results.clone() };
            prop_assert_eq!(found(&narrowed, &batch), found(&plain, &batch));
        }
    }

    #[test]
    fn what_a_condition_asks_for_is_what_a_stream_is_woken_for() {
        let condition = Condition::compile("service_name = 's2' AND duration_ms >= 0").unwrap();
        let filter = Filter::new(&proto::Filter::default())
            .unwrap()
            .narrowed(condition.needs().iter().cloned());
        let texts = |service: &'static str| {
            move |place: usize| {
                if FILTERED[place] == Column::ServiceName {
                    service
                } else {
                    "x"
                }
            }
        };
        assert!(filter.wants(texts("s2")) && !filter.wants(texts("s1")) && !filter.is_everything());
    }
}
