//! Which time is looked at.

use chrono::{DateTime, NaiveDate, SecondsFormat};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Expr;
use watershed_schema::sql;
use watershed_schema::sql::Sql;

use crate::QueryError;
use crate::computed::packings::between;
use crate::functions::calendar::{Calendar, Grain};
use crate::functions::duration;
use crate::functions::zone::Zone;

/// Bounds are inclusive, microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Range {
    pub from_us: Option<i64>,
    pub to_us: Option<i64>,
    /// Goes on until now, also when there are no newer events.
    pub is_until_now: bool,
    pub zone: Zone,
}

impl Range {
    pub fn of(
        since: &str,
        from: &str,
        to: &str,
        timezone: &str,
        now_us: i64,
    ) -> Result<Self, QueryError> {
        let zone = zone(timezone)?;
        let days = Calendar {
            grain: Grain::Day,
            zone,
        };
        if since.is_empty() {
            let range = Self {
                from_us: time("from", from, |day| days.start(day))?,
                to_us: time("to", to, |day| days.start(day + 1) - 1)?,
                is_until_now: !from.is_empty() && to.is_empty(),
                zone,
            };
            return match (range.from_us, range.to_us) {
                (Some(from_us), Some(to_us)) if from_us > to_us => {
                    Err(QueryError::invalid("to", "is before from"))
                }
                _ => Ok(range),
            };
        }
        if !from.is_empty() || !to.is_empty() {
            return Err(QueryError::invalid(
                "since",
                "is given together with from or to: only one of them",
            ));
        }
        let long = duration_us("since", since)?;
        Ok(Self {
            from_us: Some(now_us.saturating_sub(long)),
            to_us: None,
            is_until_now: true,
            zone,
        })
    }

    /// The range with a later end. One beyond all dates is none.
    #[must_use]
    pub fn extended(self, by_us: i64) -> Self {
        let to_us = self.to_us.map(|to_us| to_us.saturating_add(by_us));
        Self {
            to_us: to_us.filter(|to_us| DateTime::from_timestamp_micros(*to_us).is_some()),
            ..self
        }
    }

    pub fn condition(&self) -> Option<Expr> {
        between(self.from_us, self.to_us)
    }
}

pub fn literal(at_us: i64) -> Expr {
    Expr::Literal(
        ScalarValue::TimestampMicrosecond(Some(at_us), Some("+00:00".into())),
        None,
    )
}

fn zone(name: &str) -> Result<Zone, QueryError> {
    if name.is_empty() {
        return Ok(Zone::UTC);
    }
    Zone::from_name(name)
        .ok_or_else(|| QueryError::invalid("timezone", format!("{name:?} is not {}", Zone::FORM)))
}

/// `of_day` gives the time for a date, from its days since 1970.
fn time(field: &str, text: &str, of_day: impl Fn(i64) -> i64) -> Result<Option<i64>, QueryError> {
    if text.is_empty() {
        return Ok(None);
    }
    if let Ok(at) = DateTime::parse_from_rfc3339(text) {
        return Ok(Some(at.timestamp_micros()));
    }
    match text.parse::<NaiveDate>() {
        Ok(date) if date.to_string() == text && text.len() == "2026-03-01".len() => {
            Ok(Some(of_day(date.to_epoch_days().into())))
        }
        _ => Err(QueryError::invalid(
            field,
            format!(
                "{text:?} is not a date or an RFC 3339 time, for example 2026-03-01 or 2026-03-01T00:00:00Z"
            ),
        )),
    }
}

pub fn duration_us(field: &str, text: &str) -> Result<i64, QueryError> {
    duration::parse(text).ok_or_else(|| {
        QueryError::invalid(
            field,
            format!("{text:?} is not a duration: {}", duration::FORM),
        )
    })
}

/// RFC 3339 in UTC, as exact as it has to be.
pub fn text(at_us: i64) -> String {
    DateTime::from_timestamp_micros(at_us).map_or_else(String::new, |at| {
        at.to_rfc3339_opts(SecondsFormat::AutoSi, true)
    })
}

/// The inclusive bounds of a request's range, RFC 3339 in UTC. An empty field is not set.
///
/// # Errors
/// [`QueryError::InvalidSpec`] names the field.
pub fn time_bounds(
    since: &str,
    from: &str,
    to: &str,
    timezone: &str,
    now_us: i64,
) -> Result<[Option<String>; 2], QueryError> {
    let range = Range::of(since, from, to, timezone, now_us)?;
    Ok([range.from_us, range.to_us].map(|bound| bound.map(text)))
}

/// The range as a SQL condition.
pub fn sql(range: Range) -> Sql {
    let mut conditions = vec![Sql::from("true")];
    for (operator, bound) in [(">=", range.from_us), ("<=", range.to_us)] {
        let at = bound.map(|at| Sql::text(&text(at)));
        conditions.extend(at.map(|at| sql!("timestamp {operator} {at}", operator, at)));
    }
    Sql::join(conditions, " AND ")
}
