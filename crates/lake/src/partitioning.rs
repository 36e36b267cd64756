//! Partitioning by hour, day or month of `timestamp`, then by event type.
//!
//! Values count from 1970, as in Iceberg. An hour determines its day, so files of a finer
//! partitioning can be listed under a coarser one.

use std::str::FromStr;

use chrono::{DateTime, Datelike, NaiveDate};
use iceberg::spec::{
    Literal, NestedField, PartitionSpec, PartitionSpecRef, PrimitiveType, Struct, StructType,
    TableMetadata, Transform, Type, UnboundPartitionSpec,
};
use watershed_schema::Column;

use crate::{LakeError, schema};

const HOUR_US: i64 = 3_600_000_000;
const HOURS_OF_DAY: i32 = 24;
const MONTHS_OF_YEAR: i32 = 12;
const FIRST_YEAR: i32 = 1970;

/// The time span of a partition, ordered by length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Partitioning {
    /// An hour.
    #[default]
    Hour,
    /// A day, UTC.
    Day,
    /// A month, UTC.
    Month,
}

impl Partitioning {
    /// The partition spec: this unit of `timestamp`, then `event_type`.
    ///
    /// # Errors
    /// Only when the column registry is inconsistent.
    pub fn spec(self) -> iceberg::Result<UnboundPartitionSpec> {
        let spec = UnboundPartitionSpec::builder()
            .add_partition_field(
                schema::id(Column::Timestamp),
                self.field(),
                self.transform(),
            )?
            .add_partition_field(
                schema::id(Column::EventType),
                "event_type",
                Transform::Identity,
            )?;
        Ok(spec.build())
    }

    /// The partition of a staged file. It has our field names, which another engine may change in the table.
    pub(crate) fn staged_type(self) -> iceberg::Result<StructType> {
        let time = Type::Primitive(PrimitiveType::Timestamptz);
        Ok(StructType::new(vec![
            NestedField::optional(1000, self.field(), self.transform().result_type(&time)?).into(),
            NestedField::optional(1001, "event_type", PrimitiveType::String.into()).into(),
        ]))
    }

    /// All there are.
    pub const ALL: [Self; 3] = [Self::Hour, Self::Day, Self::Month];

    /// The name in settings and folder names.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Hour => "hour",
            Self::Day => "day",
            Self::Month => "month",
        }
    }

    /// Name of the partition field.
    pub(crate) const fn field(self) -> &'static str {
        match self {
            Self::Hour => "timestamp_hour",
            Self::Day => "timestamp_day",
            Self::Month => "timestamp_month",
        }
    }

    pub(crate) const fn transform(self) -> Transform {
        match self {
            Self::Hour => Transform::Hour,
            Self::Day => Transform::Day,
            Self::Month => Transform::Month,
        }
    }

    pub(crate) fn of_transform(transform: Transform) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|partitioning| partitioning.transform() == transform)
    }

    /// The partitioning of a spec, when it is one of ours.
    pub(crate) fn of_spec(spec: &PartitionSpec) -> Option<Self> {
        let [time, kind] = spec.fields() else {
            return None;
        };
        let is_kind = kind.source_id == schema::id(Column::EventType)
            && kind.transform == Transform::Identity;
        let is_time = time.source_id == schema::id(Column::Timestamp);
        if is_kind && is_time {
            Self::of_transform(time.transform)
        } else {
            None
        }
    }

    /// The table's spec of this partitioning, if it has one; the default spec is preferred.
    pub(crate) fn spec_in(self, table: &TableMetadata) -> Option<&PartitionSpecRef> {
        let is_ours = |spec: &&PartitionSpecRef| Self::of_spec(spec) == Some(self);
        let others = table.partition_specs_iter().filter(is_ours);
        Some(table.default_partition_spec())
            .filter(is_ours)
            .or_else(|| others.min_by_key(|spec| spec.spec_id()))
    }

    /// The partition of a time in microseconds since 1970; `None` when it is too far away.
    pub(crate) fn value(self, at_us: i64) -> Option<i32> {
        self.of_hour(i32::try_from(at_us.div_euclid(HOUR_US)).ok()?)
    }

    /// The first microsecond of a partition.
    pub(crate) fn start_us(self, value: i32) -> Option<i64> {
        let day = match self {
            Self::Hour => return i64::from(value).checked_mul(3_600_000_000),
            Self::Day => date(value)?,
            Self::Month => {
                let month = value.rem_euclid(12).unsigned_abs() + 1;
                NaiveDate::from_ymd_opt(1970 + value.div_euclid(12), month, 1)?
            }
        };
        Some(day.and_hms_opt(0, 0, 0)?.and_utc().timestamp_micros())
    }

    fn of_hour(self, hour: i32) -> Option<i32> {
        self.of_finer(Self::Hour, hour)
    }

    /// The partition that contains one of a finer partitioning.
    pub(crate) fn of_finer(self, finer: Self, value: i32) -> Option<i32> {
        match (finer, self) {
            (Self::Hour, Self::Day) => Some(value.div_euclid(HOURS_OF_DAY)),
            (Self::Hour, Self::Month) => month(value.div_euclid(HOURS_OF_DAY)),
            (Self::Day, Self::Month) => month(value),
            _ => (finer == self).then_some(value),
        }
    }

    /// A partition's time for people: `2026-11-26-13`, `2026-11-26`, `2026-11`.
    pub(crate) fn text(self, value: i32) -> String {
        let written = match self {
            Self::Hour => {
                let day = date(value.div_euclid(HOURS_OF_DAY));
                day.map(|day| {
                    format!(
                        "{}-{:02}",
                        day.format("%Y-%m-%d"),
                        value.rem_euclid(HOURS_OF_DAY)
                    )
                })
            }
            Self::Day => date(value).map(|day| day.format("%Y-%m-%d").to_string()),
            Self::Month => {
                let (year, month) = (
                    value.div_euclid(MONTHS_OF_YEAR),
                    value.rem_euclid(MONTHS_OF_YEAR),
                );
                Some(format!("{:04}-{:02}", FIRST_YEAR + year, month + 1))
            }
        };
        written.unwrap_or_else(|| value.to_string())
    }
}

/// An hour, a day or a month.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Period {
    pub(crate) by: Partitioning,
    /// Counted from 1970.
    pub(crate) value: i32,
}

impl Period {
    /// The shortest period of at least `finest` that contains both times.
    pub(crate) fn containing(first_us: i64, last_us: i64, finest: Partitioning) -> Option<Self> {
        let mut spans = Partitioning::ALL.into_iter().filter(|by| *by >= finest);
        spans.find_map(|by| {
            let value = by.value(first_us)?;
            (by.value(last_us)? == value).then_some(Self { by, value })
        })
    }

    /// The period of this span that contains it; `None` for a shorter span.
    pub(crate) fn within(self, by: Partitioning) -> Option<Self> {
        let value = by.of_finer(self.by, self.value)?;
        Some(Self { by, value })
    }

    /// A sort key by time, in which a period follows those that it contains.
    pub(crate) fn order_in_time(self) -> [i32; 3] {
        [Partitioning::Month, Partitioning::Day, Partitioning::Hour]
            .map(|by| self.within(by).map_or(i32::MAX, |outer| outer.value))
    }
}

/// A partition of one of our specs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Partition {
    pub(crate) period: Period,
    pub(crate) event_type: String,
}

impl Partition {
    /// The partition with these values; `None` for a spec of another engine.
    pub(crate) fn of(spec: &PartitionSpec, values: &Struct) -> Option<Self> {
        use iceberg::spec::PrimitiveLiteral::{Int, String};
        let [
            Some(Literal::Primitive(Int(value))),
            Some(Literal::Primitive(String(event_type))),
        ] = values.fields()
        else {
            return None;
        };
        let (by, value) = (Partitioning::of_spec(spec)?, *value);
        Some(Self {
            period: Period { by, value },
            event_type: event_type.clone(),
        })
    }

    /// Its spec and its values in the table.
    pub(crate) fn in_table<'a>(
        &self,
        table: &'a TableMetadata,
    ) -> Result<(&'a PartitionSpecRef, Struct), LakeError> {
        let Period { by, value } = self.period;
        let missing = || LakeError::Foreign(format!("it has no partition spec by {}", by.as_str()));
        let values = [Literal::int(value), Literal::string(&self.event_type)];
        Ok((
            by.spec_in(table).ok_or_else(missing)?,
            values.into_iter().map(Some).collect(),
        ))
    }
}

impl FromStr for Partitioning {
    type Err = UnknownPartitioning;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL
            .into_iter()
            .find(|partitioning| partitioning.as_str() == text)
            .ok_or(UnknownPartitioning)
    }
}

/// Not one of the words.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("must be hour, day or month")]
pub struct UnknownPartitioning;

fn date(days: i32) -> Option<NaiveDate> {
    Some(DateTime::from_timestamp(i64::from(days) * 86_400, 0)?.date_naive())
}

/// Months since 1970 of a day since 1970.
fn month(day: i32) -> Option<i32> {
    let date = date(day)?;
    Some((date.year() - FIRST_YEAR) * MONTHS_OF_YEAR + date.month0().cast_signed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_the_partitions_that_iceberg_gives_it() {
        let all = |at: &str| {
            let us = DateTime::parse_from_rfc3339(at)
                .expect("a time")
                .timestamp_micros();
            Partitioning::ALL.map(|by| {
                let transform =
                    iceberg::transform::create_transform_function(&by.transform()).expect("known");
                let theirs = transform
                    .transform_literal(&iceberg::spec::Datum::timestamptz_micros(us))
                    .expect("transforms");
                let value = by.value(us).expect("near");
                let theirs = theirs.expect("a value").literal().clone();
                assert_eq!(
                    theirs,
                    iceberg::spec::PrimitiveLiteral::Int(value),
                    "{at} by {}",
                    by.as_str()
                );
                by.text(value)
            })
        };
        assert_eq!(
            all("2026-11-26T13:59:59Z"),
            ["2026-11-26-13", "2026-11-26", "2026-11"]
        );
        assert_eq!(
            all("1970-01-01T00:00:00Z"),
            ["1970-01-01-00", "1970-01-01", "1970-01"]
        );
        assert_eq!(
            all("1969-12-31T23:59:59Z"),
            ["1969-12-31-23", "1969-12-31", "1969-12"]
        );
        assert_eq!(
            all("0001-01-01T00:00:00Z"),
            ["0001-01-01-00", "0001-01-01", "0001-01"]
        );
        assert_eq!(
            all("9999-12-31T23:00:00Z"),
            ["9999-12-31-23", "9999-12-31", "9999-12"]
        );
    }

    #[test]
    fn a_coarser_partition_is_known_from_a_finer_one_and_not_the_other_way_round() {
        let hour = Partitioning::Hour
            .value(1_795_698_000_000_000)
            .expect("near");
        let day = Partitioning::Day
            .of_finer(Partitioning::Hour, hour)
            .expect("coarser");
        assert_eq!(Partitioning::Day.text(day), "2026-11-26");
        assert_eq!(
            Partitioning::Month.of_finer(Partitioning::Day, day),
            Partitioning::Month.of_finer(Partitioning::Hour, hour)
        );
        assert_eq!(Partitioning::Hour.of_finer(Partitioning::Day, day), None);
        assert!(Partitioning::Hour < Partitioning::Day && Partitioning::Day < Partitioning::Month);
    }
}
