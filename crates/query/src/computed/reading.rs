//! Reads packs into timelines, and gives each anonymous id to its person.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, SchemaRef};
use datafusion::common::Result;
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation,
};
use datafusion::physical_expr::PhysicalExpr;

use super::packings::{Packing, Packings};
use super::read_links;
use crate::QueryError;
use crate::functions::arena::Texts;
use crate::persons::{Keys, Links, Sent, TraitTexts};
use crate::timelines::{Kind, PARTS, Role, Timeline, Timelines, Wanted};

/// The `steps` of a note with traits, and of one with ids.
const TRAITS: u32 = 1;
pub(super) const IDS: u32 = 2;
pub(crate) const ALL_TIME: Wanted = Wanted {
    times_us: i64::MIN..=i64::MAX,
    is_roll_call: false,
};
/// Links that do not fit their cache take at most this fraction of the query's memory at a time.
const LINK_SHARE: usize = 4;

/// Expressions over columns of text.
#[derive(Clone)]
pub(crate) struct Compiled {
    pub(crate) schema: SchemaRef,
    pub(crate) values: Vec<Arc<dyn PhysicalExpr>>,
}

impl Compiled {
    pub(crate) fn of(&self, columns: Vec<ArrayRef>) -> Result<Vec<ArrayRef>> {
        let rows = RecordBatch::try_new(Arc::clone(&self.schema), columns)?;
        let value =
            |value: &Arc<dyn PhysicalExpr>| value.evaluate(&rows)?.into_array(rows.num_rows());
        self.values.iter().map(value).collect()
    }
}

/// The meaning of the texts of a packing.
pub(crate) enum Meaning {
    /// The steps, or null for an unwanted event, the label, the mark and the tier, or expressions for those.
    Events(Option<Compiled>),
    /// All events are wanted, and nothing else.
    Counted,
    /// A note's label is the number of a trait with its value, and its mark that of the key.
    Traits,
    /// A note's label is the user, and its mark the anonymous id.
    Ids,
}

pub(crate) struct Input {
    pub(crate) packing: Packing,
    pub(crate) meaning: Meaning,
    pub(crate) wanted: Wanted,
}

/// The texts that entries have by their numbers.
pub(crate) struct Numbered {
    pub(crate) labels: Texts,
    pub(crate) traits: TraitTexts,
}

pub(crate) struct Reading {
    timelines: Timelines,
    pub(crate) texts: Numbered,
    memory: MemoryReservation,
    pool: Arc<dyn MemoryPool>,
    /// None if they exceed their cache.
    links: Option<Arc<Links>>,
    has_unknown: bool,
}

/// The timelines that a reading has.
pub(crate) struct Actors {
    pub(crate) are_persons: bool,
    pub(crate) has_unknown: bool,
    pub(crate) traits: Keys,
}

fn failed(error: datafusion::error::DataFusionError) -> QueryError {
    QueryError::of(error, 0)
}

impl Numbered {
    /// Sets `pairs` to the numbers of a person's traits.
    pub(crate) fn traits_of(&mut self, person: &Timeline, pairs: &mut Vec<u32>) {
        let notes = person.notes.iter().filter(|note| note.steps == TRAITS);
        let sent = notes.map(|note| Sent {
            key: note.mark,
            pair: note.label,
            order: (note.at_us, note.seq),
        });
        self.traits.latest(sent, pairs);
    }

    fn kinds(
        &mut self,
        all: &Packings,
        meaning: &Meaning,
        mut columns: Vec<ArrayRef>,
    ) -> Result<Vec<Kind>> {
        let mut kinds = vec![Kind::default(); columns[0].len()];
        match meaning {
            Meaning::Counted => kinds.iter_mut().for_each(|kind| kind.role = Role::Lake),
            Meaning::Traits => {
                let [keys, values] = [0, 1].map(|at| columns[at].as_string::<i32>());
                for (row, kind) in kinds.iter_mut().enumerate() {
                    if let Some(numbers) = self.traits.add(keys.value(row), values.value(row))? {
                        (kind.mark, kind.label) = numbers;
                        (kind.role, kind.steps) = (Role::Note, TRAITS);
                    }
                }
            }
            Meaning::Ids => {
                let [users, devices] = [0, 1].map(|at| columns[at].as_string::<i32>());
                for (kind, ids) in kinds.iter_mut().zip(users.iter().zip(devices)) {
                    let real = [ids.0, ids.1].map(|id| all.engine.placeholders().real(id));
                    [kind.label, kind.mark] = real.map(|id| id.map_or(0, |id| self.labels.add(id)));
                    (kind.role, kind.steps) = (Role::Note, IDS);
                }
            }
            Meaning::Events(compiled) => {
                if let Some(compiled) = compiled {
                    columns = compiled.of(columns)?;
                }
                let steps = cast(&columns[0], &DataType::Int64)?;
                let [labels, marks, tiers] = [1, 2, 3].map(|at| columns[at].as_string::<i32>());
                for (row, steps) in steps.as_primitive::<Int64Type>().iter().enumerate() {
                    if let Some(steps) = steps.and_then(|steps| u32::try_from(steps).ok()) {
                        kinds[row] = Kind {
                            role: if tiers.value(row) == "hot" {
                                Role::Hot
                            } else {
                                Role::Lake
                            },
                            steps,
                            label: self.labels.code(labels, row),
                            mark: self.labels.code(marks, row),
                        };
                    }
                }
            }
        }
        Ok(kinds)
    }

    fn bytes(&self) -> usize {
        self.labels.size() + self.traits.bytes()
    }
}

impl Reading {
    /// A reading without events.
    pub(crate) async fn new(
        all: &Packings,
        actors: Actors,
        pool: &Arc<dyn MemoryPool>,
    ) -> Result<Self, QueryError> {
        let links = match actors.are_persons {
            true => match Box::pin(all.engine.links(all.events.clone())).await {
                Err(QueryError::Links) => None,
                links => Some(links?),
            },
            false => Some(all.engine.link_cache.empty().links),
        };
        Ok(Self {
            timelines: Timelines::new(pool, None, false),
            texts: Numbered {
                labels: Texts::default(),
                traits: TraitTexts::new(actors.traits),
            },
            memory: MemoryConsumer::new("answer").register(pool),
            pool: Arc::clone(pool),
            links,
            has_unknown: actors.has_unknown,
        })
    }

    /// Whether it has all links, so that [`Self::read`] need not read them.
    pub(crate) fn has_links(&self) -> bool {
        self.links.is_some()
    }

    /// Replaces its timelines. The numbers of texts stay.
    pub(crate) async fn read(
        &mut self,
        all: &Packings,
        inputs: Vec<Input>,
    ) -> Result<(), QueryError> {
        self.timelines = Timelines::new(&self.pool, self.links.clone(), self.has_unknown);
        let inputs = (inputs.into_iter()).map(|one| (one.packing, (one.meaning, one.wanted)));
        let (packings, meanings): (_, Vec<_>) = inputs.unzip();
        let held = self.memory.size().saturating_sub(self.texts.bytes());
        all.read(packings, &mut |number, pack| {
            let (meaning, wanted) = &meanings[number];
            (pack.kinds())
                .and_then(|kinds| self.texts.kinds(all, meaning, kinds))
                .and_then(|kinds| self.timelines.add(pack, kinds, wanted))
                .and_then(|()| self.memory.try_resize(held + self.texts.bytes()))
                .map_err(failed)
        })
        .await?;
        if !self.has_links() {
            Box::pin(self.resolve(all)).await?;
        }
        Ok(())
    }

    /// Reads the links for as many parts of the anonymous ids at a time as fit.
    async fn resolve(&mut self, all: &Packings) -> Result<(), QueryError> {
        let pool = &self.pool;
        let memory = MemoryConsumer::new("links").register(pool);
        let bytes_max = match pool.memory_limit() {
            MemoryLimit::Finite(bytes) => bytes / LINK_SHARE,
            _ => usize::MAX,
        };
        let (mut first, mut count) = (0, PARTS);
        while first < PARTS {
            let (parts, mut links) = (first..first + count, all.engine.link_cache.empty().links);
            let packings = read_links::Kind::ALL.map(|kind| all.links(kind));
            let packings = packings
                .into_iter()
                .collect::<Result<_>>()
                .map_err(failed)?;
            let read = all
                .read(packings, &mut |_, pack| {
                    Links::learn_pack(&mut links, pack, &parts).map_err(failed)?;
                    match memory.try_resize(links.bytes()) {
                        reserved if count == 1 => reserved.map_err(failed),
                        Ok(()) if links.bytes() <= bytes_max => Ok(()),
                        _ => Err(QueryError::Links),
                    }
                })
                .await;
            if matches!(read, Err(QueryError::Links)) {
                count /= 2;
                continue;
            }
            read?;
            first = parts.end;
            self.timelines.resolve(parts, &links).map_err(failed)?;
        }
        Ok(())
    }

    /// Shows the next timelines to `take`, which returns the bytes that it holds. False after the last.
    pub(crate) fn next(
        &mut self,
        take: &mut dyn FnMut(&mut Timeline, &mut Numbered) -> Result<usize, QueryError>,
    ) -> Result<bool, QueryError> {
        let (texts, mut held) = (&mut self.texts, None);
        let has_more = self
            .timelines
            .next(&mut |timeline| take(timeline, texts).map(|bytes| held = Some(bytes)))?;
        if let Some(bytes) = held {
            self.memory
                .try_resize(bytes + texts.bytes())
                .map_err(failed)?;
        }
        Ok(has_more)
    }
}
