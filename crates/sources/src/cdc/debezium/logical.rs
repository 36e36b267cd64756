//! The logical types of Debezium and Kafka Connect, written as databases display them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::DateTime;
use num_bigint::{BigInt, BigUint, Sign};

use super::geometry;
use crate::json::{self, Loose as _, Object};

/// The largest precision and scale that PostgreSQL lets a column declare.
const DIGITS_MAX: usize = 1000;
/// The PostgreSQL driver's values for `infinity` and `-infinity`.
const INFINITY: i64 = 9_223_372_036_825_200_000;
const NEGATIVE_INFINITY: i64 = -9_223_372_036_832_400_000;

#[derive(Clone, Copy)]
pub(super) enum Logical {
    Decimal {
        scale: i64,
    },
    VariableScaleDecimal,
    /// Days since 1970.
    Date,
    /// A time of day or a duration, with this many fractional digits.
    Time(u32),
    /// A time since 1970 without a zone, with this many fractional digits.
    Timestamp(u32),
    Bits {
        length: usize,
    },
    Geometry,
}

impl Logical {
    pub(super) fn of(schema: &Object<'_>) -> Option<Self> {
        let name = schema.text("name").or_absent()?;
        let parameter = |name| {
            schema
                .object("parameters")
                .or_absent()?
                .id(name)
                .or_absent()
        };
        let prefixes = [
            "io.debezium.time.",
            "io.debezium.data.",
            "org.apache.kafka.connect.data.",
        ];
        Some(
            match prefixes
                .into_iter()
                .find_map(|prefix| name.strip_prefix(prefix))?
            {
                "Decimal" => Self::Decimal {
                    scale: parameter("scale")?.parse().ok()?,
                },
                "VariableScaleDecimal" => Self::VariableScaleDecimal,
                "Date" => Self::Date,
                "Time" => Self::Time(3),
                "MicroTime" | "MicroDuration" => Self::Time(6),
                "NanoTime" | "NanoDuration" => Self::Time(9),
                "Timestamp" => Self::Timestamp(3),
                "MicroTimestamp" => Self::Timestamp(6),
                "NanoTimestamp" => Self::Timestamp(9),
                // An unbounded `bit varying` declares the largest integer.
                "Bits" => Self::Bits {
                    length: parameter("length")?
                        .parse()
                        .ok()
                        .filter(|length| *length <= DIGITS_MAX)
                        .unwrap_or(0),
                },
                "geometry.Geometry" | "geometry.Geography" | "geometry.Point" => Self::Geometry,
                _ => return None,
            },
        )
    }

    /// Converts the JSON text of a value.
    pub(super) fn convert(self, raw: &str) -> Option<String> {
        let text = match self {
            Self::Decimal { scale } => return decimal(&bytes(raw)?, scale),
            Self::VariableScaleDecimal => {
                let value = Object::parse(raw)?;
                return decimal(
                    &bytes(value.raw("value")?.get())?,
                    value.int("scale").or_absent()?,
                );
            }
            Self::Date => date(raw.parse().ok()?)?,
            Self::Time(digits) => time(raw.parse().ok()?, digits),
            Self::Timestamp(digits) => timestamp(raw.parse().ok()?, digits)?,
            Self::Bits { length } => {
                let bits = bytes(raw).filter(|bits| bits.len() <= DIGITS_MAX)?;
                format!("{:0length$b}", BigUint::from_bytes_le(&bits))
            }
            Self::Geometry => {
                let value = Object::parse(raw)?;
                geometry::text(
                    &bytes(value.raw("wkb")?.get())?,
                    value.int("srid").or_absent(),
                )?
            }
        };
        Some(json::quoted(&text))
    }
}

fn bytes(raw: &str) -> Option<Vec<u8>> {
    STANDARD.decode(json::string(raw)?.as_bytes()).ok()
}

/// An exact JSON number from a big-endian two's complement integer and its scale.
fn decimal(unscaled: &[u8], scale: i64) -> Option<String> {
    let places = usize::try_from(scale.unsigned_abs()).ok()?;
    if unscaled.is_empty() || unscaled.len() > DIGITS_MAX || places > DIGITS_MAX {
        return None;
    }
    let (sign, digits) = BigInt::from_signed_bytes_be(unscaled).into_parts();
    let minus = if sign == Sign::Minus { "-" } else { "" };
    if scale <= 0 {
        let zeros = if sign == Sign::NoSign { 0 } else { places };
        return Some(format!("{minus}{digits}{}", "0".repeat(zeros)));
    }
    let mut text = format!("{minus}{digits:0width$}", width = places + 1);
    text.insert(text.len() - places, '.');
    Some(text)
}

fn date(days: i64) -> Option<String> {
    Some(
        DateTime::from_timestamp(days.checked_mul(86_400)?, 0)?
            .date_naive()
            .to_string(),
    )
}

/// Hours are not limited to a day: MySQL's `TIME` and intervals exceed it.
fn time(value: i64, digits: u32) -> String {
    let per_second = 10_u64.pow(digits);
    let (seconds, fraction) = (
        value.unsigned_abs() / per_second,
        value.unsigned_abs() % per_second,
    );
    let minus = if value < 0 { "-" } else { "" };
    let mut text = format!(
        "{minus}{:02}:{:02}:{:02}.{fraction:0width$}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        width = digits as usize
    );
    text.truncate(text.trim_end_matches('0').trim_end_matches('.').len());
    text
}

fn timestamp(value: i64, digits: u32) -> Option<String> {
    let per_day = 86_400 * 10_i64.pow(digits);
    Some(match value {
        INFINITY => "infinity".to_owned(),
        NEGATIVE_INFINITY => "-infinity".to_owned(),
        _ => format!(
            "{} {}",
            date(value.div_euclid(per_day))?,
            time(value.rem_euclid(per_day), digits)
        ),
    })
}
