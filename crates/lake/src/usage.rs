//! The counts of stored events, and the ledgers in which they are recorded (`docs/reference/usage.md`).
//!
//! A file is counted once, from four narrow columns. Its size is divided evenly among its rows.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use watershed_schema::{Column, TenantId};
use watershed_supervision::boxed;
use watershed_usage::{Counts, Day, Key, Ledger, Part, Tally};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::read::columns::{each_batch, numbers_of, text, texts_of};
use crate::{FileFilter, FileToRead, LakeError, Pinned};

const CONCURRENT_FILES: usize = 8;
/// Files of other engines may span more days than a month has. No ledger has those.
const FILE_DAYS_MAX: i64 = 31;
/// The owner of the counts in the cache of states.
const CACHED_AS: &str = "_usage";

type File<'a> = (&'a Pinned, FileToRead);

/// The data files of some tables, by the days of their rows.
pub struct FilesByDay<'a> {
    days: BTreeMap<Day, BTreeMap<u64, File<'a>>>,
    unbounded: Vec<File<'a>>,
}

impl<'a> FilesByDay<'a> {
    /// Lists the files of all tenants that may have rows of these days.
    ///
    /// # Errors
    /// When manifests cannot be read.
    #[boxed]
    pub async fn list(tables: &'a [Pinned], days: &RangeInclusive<Day>) -> Result<Self, LakeError> {
        let filter = FileFilter {
            from_us: (*days != Day::ALL).then(|| days.start().start_us()),
            to_us: (*days != Day::ALL).then(|| days.end().end_us()),
            ..FileFilter::default()
        };
        let mut all = Self {
            days: BTreeMap::new(),
            unbounded: Vec::new(),
        };
        for table in tables {
            for file in table.files(&filter).await? {
                let times = file.statistics.times_us();
                match times.map(|(oldest, newest)| (Day::of(oldest), Day::of(newest))) {
                    Some((first, last)) if last.0 - first.0 < FILE_DAYS_MAX => {
                        for day in Day::each(&(first..=last)).filter(|day| days.contains(day)) {
                            let files = all.days.entry(day).or_default();
                            files.insert(xxh3_64(file.path.as_bytes()), (table, file.clone()));
                        }
                    }
                    _ => all.unbounded.push((table, file)),
                }
            }
        }
        Ok(all)
    }

    /// The days that have files.
    pub fn days(&self) -> impl Iterator<Item = Day> {
        self.days.keys().copied()
    }

    /// Brings the stored counts of a day's ledger up to date. With a tenant, only its own are right.
    ///
    /// # Errors
    /// When a file cannot be read.
    #[boxed]
    pub async fn update(
        &self,
        day: Day,
        ledger: &mut Ledger,
        tenant: Option<&str>,
    ) -> Result<(), LakeError> {
        let files = self.days.get(&day);
        let missing = ledger.keep_live(
            files
                .into_iter()
                .flat_map(BTreeMap::keys)
                .copied()
                .collect(),
        );
        let mut parts = Vec::new();
        for (hash, (table, file)) in files.into_iter().flatten() {
            if missing.contains(hash)
                && tenant.is_none_or(|name| file.statistics.may_contain(Column::Ns, name))
            {
                let part = async move {
                    let tally = counts(table, file).await?.part(&(day..=day), &[]);
                    Ok::<_, LakeError>(Part {
                        files: vec![*hash],
                        tally,
                    })
                };
                parts.push(part.boxed());
            }
        }
        let parts: Vec<_> = stream::iter(parts)
            .buffered(CONCURRENT_FILES)
            .try_collect()
            .await?;
        ledger.stored.extend(parts);
        Ok(())
    }

    /// The counts of the files that no ledger has.
    ///
    /// # Errors
    /// When a file cannot be read.
    #[boxed]
    pub async fn unrecorded(&self) -> Result<Tally, LakeError> {
        let mut all = Tally::default();
        for (table, file) in &self.unbounded {
            all.add_all(&counts(table, file).await?);
        }
        Ok(all)
    }
}

async fn counts(table: &Pinned, file: &FileToRead) -> Result<Tally, LakeError> {
    let owner = TenantId::new(CACHED_AS).expect("invariant: it is a valid name");
    let key = xxh3_128(file.path.as_bytes()) ^ table.table_id();
    if let Some(Ok(known)) = table
        .states()
        .get(&owner, key)
        .await
        .map(|json| serde_json::from_slice(&json))
    {
        return Ok(known);
    }
    let (mut rows, mut tally) = (Tally::default(), Tally::default());
    let columns = [
        Column::Ns,
        Column::EventType,
        Column::ServiceName,
        Column::Timestamp,
    ];
    each_batch(
        &table.table,
        &table.files,
        (&file.path, file.size),
        &columns,
        |batch| {
            let [tenants, types, services] = [0, 1, 2].map(|at| texts_of(batch, columns[at]));
            let (texts, times) = (
                [tenants?, types?, services?],
                numbers_of(batch, Column::Timestamp)?,
            );
            let mut groups = HashMap::<_, u64, foldhash::fast::RandomState>::default();
            for (row, time) in times.iter().enumerate() {
                let [tenant, event_type, service] =
                    texts.map(|texts| text(texts, row).unwrap_or_default());
                let day = Day::of(time.unwrap_or(0));
                *groups
                    .entry(Key {
                        day,
                        tenant,
                        event_type,
                        service,
                    })
                    .or_default() += 1;
            }
            for (key, events) in BTreeMap::from_iter(groups) {
                rows.add(key, Counts::stored(events, 0));
            }
            Ok(())
        },
    )
    .await?;
    // The shares add up to the size exactly.
    let size_of =
        |rows: u64| u128::from(file.size) * u128::from(rows) / u128::from(file.rows.max(1));
    let mut before = 0;
    for (key, Counts { stored, .. }) in rows.iter() {
        let bytes = size_of(before + stored.events) - size_of(before);
        tally.add(
            key,
            Counts::stored(stored.events, bytes.try_into().unwrap_or(file.size)),
        );
        before += stored.events;
    }
    let json = serde_json::to_vec(&tally)?.into();
    table
        .states()
        .insert(&owner, key, json, std::slice::from_ref(&file.path), false)
        .await;
    Ok(tally)
}

impl Pinned {
    /// Whether the store lets a ledger be replaced.
    #[must_use]
    pub fn keeps_ledgers(&self) -> bool {
        !crate::format::s3_tables::is_in_s3_tables(self.table.metadata().location())
    }

    /// The ledger of a day, beside the shared table. One that is missing or damaged is empty.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn read_ledger(&self, day: Day) -> Result<Ledger, LakeError> {
        let ledger = match self.read_side_file(&ledger_name(day)).await {
            Ok(None) => return Ok(Ledger::default()),
            Ok(Some(json)) => serde_json::from_slice(&json).map_err(LakeError::from),
            Err(damaged @ LakeError::Damaged(_)) => Err(damaged),
            Err(error) => return Err(error),
        };
        Ok(ledger.unwrap_or_else(|error| {
            tracing::warn!(%day, %error, "the usage of a day is damaged: its received events are not shown");
            Ledger::default()
        }))
    }

    /// Replaces the ledger of a day.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn write_ledger(&self, day: Day, ledger: &Ledger) -> Result<(), LakeError> {
        let json = Bytes::from(serde_json::to_vec(ledger)?);
        self.write_side_file(&ledger_name(day), json).await
    }
}

fn ledger_name(day: Day) -> String {
    format!("_usage/{day}.json")
}
