//! The rows to delete, evaluated on statistics and on rows. No I/O.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use arrow::array::{Array as _, AsArray as _, BooleanArray, RecordBatch, StringArray};
use arrow::datatypes::TimestampMicrosecondType;
use arrow::error::ArrowError;
use serde::{Deserialize, Serialize};
use watershed_schema::{Column, DeletedRows, EventType};
use xxhash_rust::xxh3::xxh3_64;

use crate::FileStatistics;
use crate::maintenance::marks::Mark;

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
    },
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
        })
    }

    fn ends(&self) -> BTreeSet<i64> {
        match self {
            Self::Tenant { .. } => BTreeSet::new(),
            Self::Older {
                than_us,
                of_tenants,
            } => of_tenants
                .values()
                .chain([than_us])
                .flatten()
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
                format!("{:016x}", xxh3_64(&serde_json::to_vec(&ages).ok()?))
            }
        };
        Some(Mark {
            rule,
            sequence: 0,
            at_us,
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
            Self::Older {
                than_us,
                of_tenants,
            } => older(file, *than_us, of_tenants),
        }
    }

    /// Columns that [`Self::mask`] looks at.
    pub(super) fn columns(&self) -> impl Iterator<Item = Column> {
        let others = match self {
            Self::Tenant { rows, .. } => rows.columns(),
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
            Self::Older {
                than_us,
                of_tenants,
            } => {
                let times = rows.column_by_name(Column::Timestamp.name());
                let times =
                    times.and_then(|times| times.as_primitive_opt::<TimestampMicrosecondType>());
                let times = times.ok_or_else(|| unfit(Column::Timestamp))?;
                let end = |row| {
                    text(ns, row).map_or(*than_us, |ns| {
                        of_tenants.get(ns).copied().unwrap_or(*than_us)
                    })
                };
                Ok(all
                    .map(|row| Some(end(row).is_some_and(|end| times.value(row) < end)))
                    .collect())
            }
        }
    }
}

/// A column of texts; none in a file that is older than the column.
fn texts_of(rows: &RecordBatch, column: Column) -> Result<Option<&StringArray>, ArrowError> {
    let Some(texts) = rows.column_by_name(column.name()) else {
        return Ok(None);
    };
    texts
        .as_string_opt::<i32>()
        .map(Some)
        .ok_or_else(|| unfit(column))
}

fn text(texts: Option<&StringArray>, row: usize) -> Option<&str> {
    texts
        .filter(|texts| texts.is_valid(row))
        .map(|texts| texts.value(row))
}

fn unfit(column: Column) -> ArrowError {
    ArrowError::SchemaError(format!(
        "column {} has another type than ours",
        column.name()
    ))
}

fn keys_in<'a>(
    file: &FileStatistics,
    rows: &'a DeletedRows,
) -> Vec<(Column, &'a BTreeSet<String>)> {
    let has_replays = file.may_contain(Column::EventType, EventType::Replay.as_str());
    let mut keys = rows.keys();
    keys.retain(|(column, values)| {
        (has_replays || *column != Column::SessionId) && file.may_contain_any(*column, values)
    });
    keys
}

fn of_tenant(file: &FileStatistics, ns: &str, rows: &DeletedRows) -> Verdict {
    let may_match = *rows == DeletedRows::All || !keys_in(file, rows).is_empty();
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

fn older(
    file: &FileStatistics,
    than_us: Option<i64>,
    of_tenants: &BTreeMap<String, Option<i64>>,
) -> Verdict {
    let Some((oldest_us, newest_us)) = file.range(Column::Timestamp) else {
        return Verdict::Some;
    };
    let verdict = |end: Option<i64>| match end {
        Some(end) if newest_us < end => Verdict::All,
        Some(end) if oldest_us < end => Verdict::Some,
        _ => Verdict::None,
    };
    if let Some(ns) = file.only_value(Column::Ns) {
        return verdict(of_tenants.get(ns).copied().unwrap_or(than_us));
    }
    let mut named = of_tenants
        .iter()
        .filter(|(name, _)| file.may_contain(Column::Ns, name));
    let of_others = verdict(than_us);
    if named.all(|(_, end)| verdict(*end) == of_others) {
        of_others
    } else {
        Verdict::Some
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use iceberg::spec::{DataContentType, DataFileBuilder, DataFileFormat, Datum};

    use super::*;
    use crate::schema::id;

    struct Texts {
        least: String,
        greatest: String,
        some_are_null: bool,
    }

    fn texts(least: &str, greatest: &str, some_are_null: bool) -> Option<Texts> {
        Some(Texts {
            least: least.to_owned(),
            greatest: greatest.to_owned(),
            some_are_null,
        })
    }

    fn bounds(ns: Option<Texts>, actor: Option<Texts>, newest_us: i64) -> FileStatistics {
        let time = |us| HashMap::from([(id(Column::Timestamp), Datum::timestamptz_micros(us))]);
        let (mut lower, mut upper, mut nulls) = (time(0), time(newest_us), HashMap::new());
        for (column, texts) in [
            (Column::Ns, &ns),
            (Column::ActorId, &actor),
            (Column::AnonymousId, &actor),
        ] {
            if let Some(texts) = texts {
                lower.insert(id(column), Datum::string(&texts.least));
                upper.insert(id(column), Datum::string(&texts.greatest));
                nulls.insert(id(column), u64::from(texts.some_are_null));
            }
        }
        let file = DataFileBuilder::default()
            .content(DataContentType::Data)
            .file_path(String::new())
            .file_format(DataFileFormat::Parquet)
            .record_count(10)
            .file_size_in_bytes(1)
            .lower_bounds(lower)
            .upper_bounds(upper)
            .null_value_counts(nulls)
            .sort_order_id(0)
            .build();
        FileStatistics::of(&file.expect("complete"))
    }

    #[test]
    fn single_tenant_file_is_dropped_whole() {
        let verdict = |ns| {
            DeleteFilter::Tenant {
                ns: "b".to_owned(),
                rows: None.into(),
            }
            .verdict(&bounds(ns, None, 0))
        };
        assert_eq!(verdict(texts("b", "b", false)), Verdict::All);
        assert_eq!(verdict(texts("b", "b", true)), Verdict::Some);
        assert_eq!(verdict(texts("a", "c", false)), Verdict::Some);
        assert_eq!(verdict(texts("ba", "c", false)), Verdict::None);
        assert_eq!(verdict(None), Verdict::Some);
    }

    #[test]
    fn an_actor_goes_with_its_tenant_only() {
        let delete_filter = DeleteFilter::Tenant {
            ns: "b".to_owned(),
            rows: Some("x".to_owned()).into(),
        };
        let verdict = |ns, actor| delete_filter.verdict(&bounds(ns, actor, 0));
        assert_eq!(
            verdict(texts("b", "b", false), texts("x", "x", false)),
            Verdict::All
        );
        assert_eq!(
            verdict(texts("b", "b", false), texts("x", "x", true)),
            Verdict::Some
        );
        assert_eq!(
            verdict(texts("a", "b", false), texts("x", "x", false)),
            Verdict::Some
        );
        assert_eq!(
            verdict(texts("b", "b", false), texts("y", "z", false)),
            Verdict::None
        );
        assert_eq!(
            verdict(texts("c", "d", false), texts("x", "x", false)),
            Verdict::None
        );
    }

    #[test]
    fn file_with_newer_rows_loses_whole_hours() {
        let older = |than_us, short| DeleteFilter::Older {
            than_us: Some(than_us),
            of_tenants: BTreeMap::from([("short".to_owned(), Some(short))]),
        };
        let file = bounds(texts("a", "a", false), None, 3 * HOUR_US);
        let filter = older(2 * HOUR_US + 7, 3 * HOUR_US + 1)
            .for_file(Some(3 * HOUR_US))
            .into_owned();
        assert_eq!(filter, older(2 * HOUR_US, 3 * HOUR_US + 1));
        assert_eq!(filter.verdict(&file), Verdict::Some);
        let first_hour = older(HOUR_US - 1, 0)
            .for_file(Some(3 * HOUR_US))
            .into_owned();
        assert_eq!(first_hour.verdict(&file), Verdict::None);
    }

    #[test]
    fn a_file_is_as_old_as_its_newest_row_and_its_tenants_want() {
        let of_tenants = BTreeMap::from([("long".to_owned(), Some(10)), ("ever".to_owned(), None)]);
        let verdict = |least, greatest, newest| {
            let file = bounds(texts(least, greatest, false), None, newest);
            let filter = DeleteFilter::Older {
                than_us: Some(50),
                of_tenants: of_tenants.clone(),
            };
            filter.for_file(Some(newest)).verdict(&file)
        };
        assert_eq!(verdict("a", "a", 49), Verdict::All);
        assert_eq!(verdict("a", "a", 50), Verdict::None);
        assert_eq!(verdict("long", "long", 49), Verdict::None);
        assert_eq!(verdict("long", "long", 9), Verdict::All);
        assert_eq!(verdict("ever", "ever", 0), Verdict::None);
        assert_eq!(
            verdict("a", "b", 49),
            Verdict::All,
            "no tenant with its own retention is in the range"
        );
        assert_eq!(verdict("a", "z", 49), Verdict::Some);
        assert_eq!(verdict("a", "z", 51), Verdict::None);
        let none = DeleteFilter::Older {
            than_us: None,
            of_tenants: BTreeMap::new(),
        };
        assert_eq!(
            none.verdict(&bounds(texts("a", "z", false), None, 0)),
            Verdict::None
        );
    }
}
