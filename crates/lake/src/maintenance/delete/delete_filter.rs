//! The rows to delete, evaluated on statistics and on rows. No I/O.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::datatypes::TimestampMicrosecondType;
use arrow::error::ArrowError;
use serde::{Deserialize, Serialize};
use watershed_schema::{Column, DeletedRows, EventType};
use xxhash_rust::xxh3::xxh3_64;

use crate::FileStatistics;
use crate::maintenance::marks::Mark;
use crate::read::columns::{numbers_of, text, texts_of, unfit};

/// Rows that go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeleteFilter {
    /// Rows of one tenant.
    Tenant {
        /// The tenant.
        ns: String,
        /// Its rows.
        rows: DeletedRows,
    },
    /// Rows that are older than their tenant keeps them. A file that also has newer rows loses only
    /// whole hours, so that it is rewritten at most once an hour.
    Older {
        /// Rows before this time, in microseconds since the epoch, are deleted; `None` keeps all.
        than_us: Option<i64>,
        /// The same for single tenants.
        of_tenants: BTreeMap<String, Option<i64>>,
        /// Later ends for some event types: of the tenants in `of_tenants`, and under `*` of all
        /// others. They spare the rows that persons need (see `links`).
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        of_types: BTreeMap<String, BTreeMap<String, i64>>,
    },
}

/// The ends of one tenant's rows.
#[derive(Clone, Copy, Default)]
pub(super) struct Ends<'a> {
    pub(super) all: Option<i64>,
    types: Option<&'a BTreeMap<String, i64>>,
}

impl Ends<'_> {
    fn of_type(self, name: Option<&str>) -> Option<i64> {
        self.types
            .and_then(|types| types.get(name?).copied())
            .max(self.all)
    }
}

/// Which of a file's rows go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    None,
    All,
    /// Some, or none: they must be looked at.
    Some,
}

const HOUR_US: i64 = 3_600_000_000;

/// An end that some rows of the file follow is rounded down to an hour.
fn rounded(end_us: i64, newest_us: Option<i64>) -> i64 {
    if newest_us.is_none_or(|newest| end_us <= newest) {
        end_us.saturating_sub(end_us.rem_euclid(HOUR_US))
    } else {
        end_us
    }
}

impl DeleteFilter {
    /// The filter that applies to a file with this newest timestamp.
    pub(crate) fn for_file(&self, newest_us: Option<i64>) -> Cow<'_, Self> {
        self.with_ends(|end| rounded(end, newest_us))
    }

    fn with_ends(&self, change: impl Fn(i64) -> i64) -> Cow<'_, Self> {
        let Self::Older {
            than_us,
            of_tenants,
            of_types,
        } = self
        else {
            return Cow::Borrowed(self);
        };
        let changed = of_tenants
            .iter()
            .map(|(name, end)| (name.clone(), end.map(&change)));
        Cow::Owned(Self::Older {
            than_us: than_us.map(&change),
            of_tenants: changed.collect(),
            of_types: {
                let mut changed = of_types.clone();
                for end in changed.values_mut().flat_map(BTreeMap::values_mut) {
                    *end = change(*end);
                }
                changed
            },
        })
    }

    /// The ends of a tenant; `None` is any that the filter does not name.
    pub(super) fn ends_of(&self, tenant: Option<&str>) -> Ends<'_> {
        let Self::Older {
            than_us,
            of_tenants,
            of_types,
        } = self
        else {
            return Ends::default();
        };
        let named = tenant.and_then(|name| of_tenants.get_key_value(name));
        let (name, all) = named.map_or(("*", *than_us), |(name, end)| (name.as_str(), *end));
        Ends {
            all,
            types: of_types.get(name),
        }
    }

    /// Whether some event types expire before others.
    pub(super) fn has_types(&self) -> bool {
        matches!(self, Self::Older { of_types, .. } if !of_types.is_empty())
    }

    fn ends(&self) -> BTreeSet<i64> {
        match self {
            Self::Tenant { .. } => BTreeSet::new(),
            Self::Older {
                than_us,
                of_tenants,
                of_types,
            } => of_tenants
                .values()
                .chain([than_us])
                .flatten()
                .chain(of_types.values().flat_map(BTreeMap::values))
                .copied()
                .collect(),
        }
    }

    /// The mark of this filter, for no file yet. Filters of retention that differ only by the passing of
    /// time have the same rule; a deletion's is its `id`.
    pub(super) fn mark(&self, id: Option<&str>) -> Option<Mark> {
        let at_us = self.ends().pop_last().unwrap_or(0);
        let rule = match self {
            Self::Tenant { .. } => id?.to_owned(),
            Self::Older { .. } => {
                let ages = self.with_ends(|end| end.saturating_sub(at_us));
                // Files that are clean by a mark of release 0.1.3 still have the values of links.
                let suffix = if self.has_types() { "-cleared" } else { "" };
                format!("{:016x}{suffix}", xxh3_64(&serde_json::to_vec(&ages).ok()?))
            }
        };
        Some(Mark {
            rule,
            at_us,
            ..Mark::default()
        })
    }

    /// Whether a row between these times may have expired since a mark of the same rule. The times
    /// are those of a file, or whole hours around several.
    pub(super) fn has_passed(&self, (oldest_us, newest_us): (i64, i64), since: &Mark) -> bool {
        let ends = self.ends();
        let elapsed_us = ends.last().map_or(0, |now| now.saturating_sub(since.at_us));
        ends.into_iter().any(|end| {
            let [before, now] =
                [end.saturating_sub(elapsed_us), end].map(|end| rounded(end, Some(newest_us)));
            before < now && before <= newest_us && oldest_us < now
        })
    }

    /// Whether a manifest with rows between these times must be read. A deletion reads all, because
    /// their entries of removed files may have values of its rows.
    pub(super) fn concerns(&self, times: (i64, i64), sequence: i64, marks: &[Mark]) -> bool {
        let ends = self.ends();
        let is_clean = |mark: &Mark| sequence <= mark.sequence && !self.has_passed(times, mark);
        matches!(self, Self::Tenant { .. })
            || ends
                .range(times.0..)
                .next()
                .is_some_and(|end| *end <= times.1 || !marks.iter().any(is_clean))
    }

    /// The columns and values by which rows of a file may match; none if they match in another way.
    pub(super) fn keys(&self, file: &FileStatistics) -> Vec<(Column, &BTreeSet<String>)> {
        match self {
            Self::Tenant { rows, .. } => keys_in(file, rows),
            Self::Older { .. } => Vec::new(),
        }
    }

    pub(super) fn verdict(&self, file: &FileStatistics) -> Verdict {
        match self {
            Self::Tenant { ns, rows } => of_tenant(file, ns, rows),
            Self::Older { of_tenants, .. } => {
                if let Some(ns) = file.only_value(Column::Ns) {
                    return older(file, self.ends_of(Some(ns)));
                }
                let mut named = of_tenants
                    .keys()
                    .filter(|name| file.may_contain(Column::Ns, name));
                let of_others = older(file, self.ends_of(None));
                match named.all(|name| older(file, self.ends_of(Some(name))) == of_others) {
                    true => of_others,
                    false => Verdict::Some,
                }
            }
        }
    }

    /// Columns that [`Self::mask`] looks at.
    pub(super) fn columns(&self) -> impl Iterator<Item = Column> {
        let others = match self {
            Self::Tenant { rows, .. } => rows.columns(),
            Self::Older { .. } if self.has_types() => &[
                Column::Timestamp,
                Column::EventType,
                Column::EventName,
                Column::ActorId,
                Column::AnonymousId,
                super::links::UNCLEARED,
            ],
            Self::Older { .. } => &[Column::Timestamp],
        };
        [Column::Ns].into_iter().chain(others.iter().copied())
    }

    /// Which rows go; columns by their names.
    pub(super) fn mask(&self, rows: &RecordBatch) -> Result<BooleanArray, ArrowError> {
        let ns = texts_of(rows, Column::Ns)?;
        let all = 0..rows.num_rows();
        match self {
            Self::Tenant {
                ns: tenant,
                rows: DeletedRows::Positions(positions),
            } => {
                let (shards, seqs) = (
                    numbers_of(rows, Column::Shard)?,
                    numbers_of(rows, Column::Sequence)?,
                );
                let is_selected = |(row, (shard, seq)): (_, (Option<_>, _))| {
                    let position = shard
                        .zip(seq)
                        .map(|(shard, seq)| DeletedRows::position(shard, seq));
                    Some(
                        text(ns, row) == Some(tenant)
                            && position.is_some_and(|at| positions.contains(&at)),
                    )
                };
                Ok(all.zip(shards.iter().zip(&seqs)).map(is_selected).collect())
            }
            Self::Tenant {
                ns: tenant,
                rows: selection,
            } => {
                let columns = (selection.columns().iter())
                    .map(|column| Ok((*column, texts_of(rows, *column)?)))
                    .collect::<Result<Vec<_>, ArrowError>>()?;
                let is_selected = |row| {
                    selection.matches(|wanted| {
                        let (_, texts) = columns.iter().find(|(column, _)| *column == wanted)?;
                        text(*texts, row)
                    })
                };
                Ok(all
                    .map(|row| Some(text(ns, row) == Some(tenant) && is_selected(row)))
                    .collect())
            }
            Self::Older { .. } => {
                let times = rows.column_by_name(Column::Timestamp.name());
                let times =
                    times.and_then(|times| times.as_primitive_opt::<TimestampMicrosecondType>());
                let times = times.ok_or_else(|| unfit(Column::Timestamp))?;
                let types = texts_of(rows, Column::EventType)?;
                let end = |row| self.ends_of(text(ns, row)).of_type(text(types, row));
                Ok(all
                    .map(|row| Some(end(row).is_some_and(|end| times.value(row) < end)))
                    .collect())
            }
        }
    }
}

fn keys_in<'a>(
    file: &FileStatistics,
    rows: &'a DeletedRows,
) -> Vec<(Column, &'a BTreeSet<String>)> {
    let has_sessions = rows.has_whole_sessions()
        || file.may_contain(Column::EventType, EventType::Replay.as_str());
    let mut keys = rows.keys();
    keys.retain(|(column, values)| {
        (has_sessions || *column != Column::SessionId) && file.may_contain_any(*column, values)
    });
    keys
}

fn of_tenant(file: &FileStatistics, ns: &str, rows: &DeletedRows) -> Verdict {
    let may_match = match rows {
        DeletedRows::All => true,
        DeletedRows::Positions(positions) => {
            let bounds = file.range(Column::Shard).zip(file.range(Column::Sequence));
            bounds.is_none_or(|((lowest, highest), (first, last))| {
                let at = DeletedRows::position;
                (lowest..=highest).any(|shard| {
                    let next = positions.range(at(shard, first)..).next();
                    next.is_some_and(|next| *next <= at(shard, last))
                })
            })
        }
        _ => !keys_in(file, rows).is_empty(),
    };
    // Statistics do not show that no row has a user.
    let all_match = !matches!(rows, DeletedRows::Persons { .. })
        && rows.matches(|column| file.only_value(column));
    if !(file.may_contain(Column::Ns, ns) && may_match) {
        Verdict::None
    } else if file.only_value(Column::Ns) == Some(ns) && all_match {
        Verdict::All
    } else {
        Verdict::Some
    }
}

fn older(file: &FileStatistics, ends: Ends<'_>) -> Verdict {
    let Some((oldest_us, newest_us)) = file.range(Column::Timestamp) else {
        return Verdict::Some;
    };
    let verdict = |end: Option<i64>| match end {
        Some(end) if newest_us < end => Verdict::All,
        Some(end) if oldest_us < end => Verdict::Some,
        _ => Verdict::None,
    };
    let only_type = file.only_value(Column::EventType);
    let has_no_links = only_type.is_some_and(|name| name != EventType::Track.as_str())
        && (file.is_all_null(Column::ActorId) || file.is_all_null(Column::AnonymousId));
    let mut types = ends.types.into_iter().flatten();
    match verdict(ends.all) {
        _ if has_no_links => verdict(ends.of_type(only_type)),
        Verdict::None
            if types.any(|(name, end)| {
                oldest_us < *end && file.may_contain(Column::EventType, name)
            }) =>
        {
            Verdict::Some
        }
        of_all => of_all,
    }
}

#[cfg(test)]
mod tests;
