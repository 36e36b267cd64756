//! Filters of many streams as one index: an event costs what matches it, not what is there.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher as _, Hash};
use std::ops::RangeInclusive;
use std::sync::Arc;

use watershed_schema::batch::FILTERED;
use watershed_schema::topic::Trie;
use watershed_schema::wire::Malformed;
use watershed_schema::{EventBatch, Seq, ShardId};

use super::filter::{Filter, Key, topic_of};

/// Each key may be computed for all events. Further ones are left to their streams.
const KEYS_MAX: usize = 16;

/// A filter is filed under one of its parts. A removal costs the same however many are filed under the same.
#[derive(Debug, Default)]
pub(super) struct Index {
    filters: HashMap<u64, Filed>,
    topics: Trie<u64>,
    /// By place in [`FILTERED`], like [`Filter::any_of`].
    values: [HashMap<Box<str>, BTreeSet<u64>>; FILTERED.len()],
    keys: [Keyed; KEYS_MAX],
    everything: BTreeSet<u64>,
    /// The number of filters that are filed under equal parts, by their hash.
    crowds: HashMap<u64, usize>,
}

#[derive(Debug)]
struct Filed {
    filter: Arc<Filter>,
    part: Part,
    crowd: u64,
    /// Those of its keys that the index has, each with its place there.
    keys: Vec<(usize, Arc<dyn Key>)>,
}

#[derive(Debug, Default)]
struct Keyed {
    key: Option<Arc<dyn Key>>,
    users: usize,
    by_value: HashMap<u64, BTreeSet<u64>>,
}

/// Where a filter is filed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Part {
    /// Under each value of the list at this place.
    Values(usize),
    Topics,
    /// Under each value of the key at this place.
    Key(usize),
    Everything,
}

/// Traces, sessions and names before topics, of which one may mean any number of events; then services. Keys and types follow.
const PLACES: [Part; 5] = [
    Part::Values(3),
    Part::Values(4),
    Part::Values(1),
    Part::Topics,
    Part::Values(2),
];

impl Filed {
    fn allowed(&self, place: usize) -> &[u64] {
        let mut keys = self.keys.iter();
        keys.find(|own| own.0 == place)
            .map_or(&[], |own| own.1.allowed())
    }
}

impl Index {
    pub(super) fn is_empty(&self) -> bool {
        self.filters.is_empty()
    }

    pub(super) fn has_keys(&self) -> bool {
        self.keys.iter().any(|one| one.key.is_some())
    }

    /// Once is as good as often.
    pub(super) fn insert(&mut self, id: u64, filter: Arc<Filter>) {
        if self.filters.contains_key(&id) {
            return;
        }
        let keys =
            (filter.keys.iter()).filter_map(|key| Some((self.take_place(key)?, Arc::clone(key))));
        let keys = keys.collect();
        let mut filed = Filed {
            keys,
            filter,
            part: Part::Everything,
            crowd: 0,
        };
        (filed.part, filed.crowd) = self.least_crowded(&filed);
        *self.crowds.entry(filed.crowd).or_default() += 1;
        match filed.part {
            Part::Values(place) => {
                for value in values(&filed.filter, place) {
                    self.values[place]
                        .entry(value.into())
                        .or_default()
                        .insert(id);
                }
            }
            Part::Topics => {
                (filed.filter.topics.iter()).for_each(|pattern| self.topics.insert(pattern, id));
            }
            Part::Key(place) => {
                for value in filed.allowed(place) {
                    self.keys[place]
                        .by_value
                        .entry(*value)
                        .or_default()
                        .insert(id);
                }
            }
            Part::Everything => drop(self.everything.insert(id)),
        }
        self.filters.insert(id, filed);
    }

    fn take_place(&mut self, key: &Arc<dyn Key>) -> Option<usize> {
        let place_of =
            |id| (self.keys.iter()).position(|one| one.key.as_ref().map(|own| own.id()) == id);
        let place = place_of(Some(key.id())).or_else(|| place_of(None))?;
        self.keys[place].key.get_or_insert_with(|| Arc::clone(key));
        self.keys[place].users += 1;
        Some(place)
    }

    /// The part that the fewest others have, which tells streams apart: the board, and not the kind of message.
    /// An empty list comes first, so that a filter which matches nothing is not indexed.
    fn least_crowded(&self, filed: &Filed) -> (Part, u64) {
        let (filter, hasher) = (&filed.filter, self.crowds.hasher());
        let keys = filed.keys.iter().map(|(place, _)| Part::Key(*place));
        let rated = (PLACES.into_iter().chain(keys).chain([Part::Values(0)])).filter_map(|part| {
            let hashes = match part {
                Part::Values(place) => Vec::from_iter(
                    filter.any_of[place]
                        .as_ref()?
                        .iter()
                        .map(|one| hasher.hash_one(one)),
                ),
                Part::Key(place) => filed.allowed(place).to_vec(),
                _ if filter.topics.is_empty() => return None,
                _ => vec![hasher.hash_one(format!("{:?}", filter.topics))],
            };
            let crowd = hasher.hash_one((part, hashes.iter().fold(0, |all, one| all ^ one)));
            let others = self.crowds.get(&crowd).copied().unwrap_or(0);
            Some(((!hashes.is_empty()).then_some(others), (part, crowd)))
        });
        (rated.min_by_key(|(others, _)| *others)).map_or((Part::Everything, 0), |(_, best)| best)
    }

    pub(super) fn remove(&mut self, id: u64) {
        let Some(filed) = self.filters.remove(&id) else {
            return;
        };
        match filed.part {
            Part::Values(place) => {
                values(&filed.filter, place)
                    .for_each(|value| forget(&mut self.values[place], value, id));
            }
            Part::Topics => {
                (filed.filter.topics.iter()).for_each(|pattern| self.topics.remove(pattern, id));
            }
            Part::Key(place) => {
                (filed.allowed(place).iter())
                    .for_each(|value| forget(&mut self.keys[place].by_value, value, id));
            }
            Part::Everything => drop(self.everything.remove(&id)),
        }
        for (place, _) in filed.keys {
            self.keys[place].users -= 1;
            if self.keys[place].users == 0 {
                self.keys[place] = Keyed::default();
            }
        }
        match self.crowds.get_mut(&filed.crowd) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.crowds.remove(&filed.crowd)),
        }
    }

    /// The filters that want an event of a batch, each with the first and the last such row.
    pub(super) fn find(
        &self,
        shard: ShardId,
        first: Seq,
        batch: &EventBatch,
    ) -> Result<BTreeMap<u64, RangeInclusive<usize>>, Malformed> {
        let whole = |id: &u64| (*id, 0..=batch.len().saturating_sub(1));
        let mut all = BTreeMap::from_iter(self.everything.iter().map(whole));
        if self.everything.len() == self.filters.len() {
            return Ok(all);
        }
        let computed: [OnceCell<_>; KEYS_MAX] = Default::default();
        let values = |place: usize| {
            let key = self.keys[place].key.as_ref();
            computed[place].get_or_init(|| key?.values(shard, first, batch, 0..batch.len()))
        };
        let mut keyed = Vec::new();
        for (place, one) in self
            .keys
            .iter()
            .enumerate()
            .filter(|(_, one)| !one.by_value.is_empty())
        {
            match values(place) {
                Some(values) => keyed.push((&one.by_value, values)),
                None => all.extend(one.by_value.values().flatten().map(whole)),
            }
        }
        let mut found = Vec::new();
        for row in 0..batch.len() {
            let (text, topic) = (batch.texts(row)?, OnceCell::new());
            let topic = || topic.get_or_init(|| topic_of(text));
            for (place, by_value) in self.values.iter().enumerate() {
                found.extend(by_value.get(text(place)).into_iter().flatten());
            }
            for (by_value, values) in &keyed {
                found.extend(by_value.get(&values[row]).into_iter().flatten());
            }
            if !self.topics.is_empty() {
                self.topics.find(topic(), &mut found);
            }
            // By what it is filed under it matches; the rest is still to be looked at.
            for id in found.drain(..) {
                let Filed {
                    filter, part, keys, ..
                } = &self.filters[&id];
                let allows = |(place, key): &(usize, Arc<dyn Key>)| {
                    (values(*place).as_ref())
                        .is_none_or(|all| key.allowed().binary_search(&all[row]).is_ok())
                };
                if filter.lists_want(text)
                    && (*part == Part::Topics
                        || filter.topics.is_empty()
                        || filter.topics_want(topic()))
                    && keys.iter().all(allows)
                {
                    let rows = all.entry(id).or_insert(row..=row);
                    *rows = *rows.start()..=row.max(*rows.end());
                }
            }
        }
        Ok(all)
    }
}

fn values(filter: &Filter, place: usize) -> impl Iterator<Item = &str> {
    filter.any_of[place].iter().flatten().map(String::as_str)
}

fn forget<K: std::borrow::Borrow<V> + Eq + Hash, V: Eq + Hash + ?Sized>(
    by_value: &mut HashMap<K, BTreeSet<u64>>,
    value: &V,
    id: u64,
) {
    let Some(ids) = by_value.get_mut(value) else {
        return;
    };
    ids.remove(&id);
    if ids.is_empty() {
        by_value.remove(value);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use watershed_schema::batch::FILTERED;
    use watershed_schema::{BatchBuilder, Column, TenantId, proto};

    use super::*;

    fn some(of: &'static [&'static str]) -> impl Strategy<Value = Vec<String>> {
        prop::collection::vec(prop::sample::select(of).prop_map(str::to_owned), 0..3)
    }

    fn filter() -> impl Strategy<Value = Filter> {
        let allowed = prop::collection::btree_set(1..4_u64, 0..3);
        let keys = prop::collection::btree_map(0..KEYS_MAX as u64, allowed, 0..3);
        (wanted(), needs(), keys).prop_map(|(wanted, needs, keys)| {
            let key =
                |(id, allowed)| Arc::new(Drawn(id, Vec::from_iter::<BTreeSet<_>>(allowed))) as _;
            let filter = Filter::new(&wanted).unwrap().narrowed(needs);
            filter.with_keys(keys.into_iter().map(key).collect())
        })
    }

    /// A key whose values follow from the row's number.
    #[derive(Debug)]
    struct Drawn(u64, Vec<u64>);

    impl Key for Drawn {
        fn id(&self) -> u128 {
            self.0.into()
        }

        fn allowed(&self) -> &[u64] {
            &self.1
        }

        fn values(
            &self,
            _: ShardId,
            _: Seq,
            _: &EventBatch,
            rows: std::ops::Range<usize>,
        ) -> Option<Arc<[u64]>> {
            Some(
                rows.map(|row| (row as u64 * (self.0 + 1) / 3) % 4)
                    .collect(),
            )
        }
    }

    #[test]
    fn filter_is_filed_under_the_part_that_tells_it_from_others() {
        let mut index = Index::default();
        let topic = proto::Filter {
            topics: vec!["track.*".to_owned()],
            ..proto::Filter::default()
        };
        for id in 0..100 {
            let keys = [Drawn(0, vec![1]), Drawn(1, vec![id + 1])].map(|key| Arc::new(key) as _);
            index.insert(
                id,
                Arc::new(Filter::new(&topic).unwrap().with_keys(keys.into())),
            );
        }
        assert_eq!(index.keys[1].by_value.len(), 98);
    }

    /// The values that a condition requires; they may contradict the lists, or be empty.
    fn needs() -> impl Strategy<Value = Vec<(Column, BTreeSet<String>)>> {
        let texts =
            some(&["log", "trace", "a", "b.c", "s1", "t1", "v1", ""]).prop_map(BTreeSet::from_iter);
        prop::collection::vec((prop::sample::select(&FILTERED[..]), texts), 0..3)
    }

    fn wanted() -> impl Strategy<Value = proto::Filter> {
        let topics = some(&["*", "log.**", "log.*", "trace.a", "trace.b.>", "track.*"]);
        (
            topics,
            some(&["log", "trace"]),
            some(&["s1", "s2"]),
            some(&["t1", "t2"]),
            some(&["v1"]),
        )
            .prop_map(
                |(topics, event_types, service_names, trace_ids, session_ids)| proto::Filter {
                    topics,
                    event_types,
                    service_names,
                    trace_ids,
                    session_ids,
                    ..proto::Filter::default()
                },
            )
    }

    fn event() -> impl Strategy<Value = [&'static str; 5]> {
        let label = |of: &'static [&'static str]| prop::sample::select(of);
        (
            label(&["log", "trace"]),
            label(&["a", "b.c", "b"]),
            label(&["", "s1"]),
            label(&["", "t1", "t2"]),
            label(&["", "v1"]),
        )
            .prop_map(|(kind, name, service, trace, session)| [kind, name, service, trace, session])
    }

    /// A look at each of the others for each one that leaves would be 10 000 million looks.
    #[test]
    fn to_leave_costs_the_same_however_many_are_filed_under_the_same() {
        const COUNT: u64 = 100_000;
        let session = proto::Filter {
            session_ids: vec!["s".to_owned()],
            ..proto::Filter::default()
        };
        for wanted in [session, proto::Filter::default()] {
            let (mut index, filter) = (Index::default(), Arc::new(Filter::new(&wanted).unwrap()));
            (0..COUNT).for_each(|id| index.insert(id, Arc::clone(&filter)));
            let began = std::time::Instant::now();
            (0..COUNT).for_each(|id| index.remove(id));
            assert!(
                index.is_empty() && began.elapsed().as_secs() < 10,
                "{wanted:?} took {:?}",
                began.elapsed()
            );
        }
    }

    #[test]
    fn who_wants_nothing_is_not_looked_at() {
        let mut index = Index::default();
        let wanted = proto::Filter {
            event_types: vec!["log".to_owned()],
            ..proto::Filter::default()
        };
        let nothing = Filter::new(&wanted)
            .unwrap()
            .narrowed([(Column::EventType, BTreeSet::from(["trace".to_owned()]))]);
        index.insert(1, Arc::new(nothing));
        assert!(
            !index.is_empty()
                && index.values.iter().all(HashMap::is_empty)
                && index.everything.is_empty()
        );
    }

    proptest! {
        #![proptest_config(watershed_test_seed::properties(1, 256))]

        #[test]
        fn it_finds_what_each_filter_by_itself_would_take(
            filters in prop::collection::vec(filter(), 1..30),
            events in prop::collection::vec(event(), 1..30),
            gone in prop::collection::vec(any::<prop::sample::Index>(), 0..10),
        ) {
            let filters: Vec<_> = filters.into_iter().map(Arc::new).collect();
            let mut index = Index::default();
            (0..).zip(&filters).for_each(|(id, filter)| index.insert(id, Arc::clone(filter)));
            let gone: Vec<_> = gone.iter().map(|one| one.index(filters.len())).collect();
            gone.iter().for_each(|id| index.remove(*id as u64));
            let mut builder = BatchBuilder::new(TenantId::default(), 1_024);
            for event in &events {
                builder.row(None, |row| {
                    FILTERED.iter().zip(event).filter(|(_, text)| !text.is_empty()).for_each(|(column, text)| row.str(*column, text));
                    row.str(Column::Id, "x");
                    row.int(Column::Timestamp, 1);
                });
            }
            let batch = builder.finish().unwrap();
            let found = index.find(ShardId(0), Seq(1), &batch).unwrap();
            for (id, filter) in filters.iter().enumerate() {
                let takes = |row: &usize| {
                    let value = |key: &dyn Key| key.values(ShardId(0), Seq(1), &batch, *row..row + 1).unwrap()[0];
                    filter.wants(batch.texts(*row).unwrap()) && filter.keys.iter().all(|key| key.allowed().contains(&value(&**key)))
                };
                let rows = Vec::from_iter((0..batch.len()).filter(takes).filter(|_| !gone.contains(&id)));
                prop_assert_eq!(found.get(&(id as u64)).cloned(), rows.first().map(|first| *first..=rows[rows.len() - 1]));
            }
            (0..filters.len()).for_each(|id| index.remove(id as u64));
            prop_assert!(!index.has_keys() && index.crowds.is_empty());
            prop_assert!(index.is_empty() && index.topics.is_empty() && index.values.iter().all(HashMap::is_empty));
        }
    }
}
