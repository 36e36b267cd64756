//! The types that a cast can name, with their limits.

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, CharacterLength, DataType, ExactNumberInfo, Expr, TimezoneInfo,
};
use watershed_pgtypes::Type;

use super::{Mark, call, marked};
use crate::tree;

/// The type of a cast.
pub(super) struct Target {
    name: String,
    limit: Limit,
}

enum Limit {
    None,
    /// The precision, and the scale of a numeric.
    Digits(Vec<i64>),
    Characters(u64),
    Uuid,
}

impl Target {
    /// `None` for a type that only DataFusion has.
    pub(super) fn of(written: &DataType) -> Option<Self> {
        use DataType as T;
        let digits = |precision: &Option<u64>| {
            precision.map_or(Limit::None, |digits| {
                Limit::Digits(vec![digits.cast_signed()])
            })
        };
        let length = |length: &Option<CharacterLength>| match length {
            Some(CharacterLength::IntegerLength { length, .. }) => Some(*length),
            _ => None,
        };
        let (name, limit) = match written {
            T::Boolean | T::Bool => ("bool", Limit::None),
            T::SmallInt(_) | T::Int2(_) => ("int2", Limit::None),
            T::Int(_) | T::Integer(_) | T::Int4(_) => ("int4", Limit::None),
            T::BigInt(_) | T::Int8(_) => ("int8", Limit::None),
            T::Real | T::Float4 | T::Float(ExactNumberInfo::Precision(..=24)) => {
                ("float4", Limit::None)
            }
            T::Float(_) | T::Float8 | T::Double(_) | T::DoublePrecision => ("float8", Limit::None),
            T::Numeric(size) | T::Decimal(size) | T::Dec(size) => (
                "numeric",
                match *size {
                    ExactNumberInfo::None => Limit::None,
                    ExactNumberInfo::Precision(precision) => {
                        Limit::Digits(vec![precision.cast_signed(), 0])
                    }
                    ExactNumberInfo::PrecisionAndScale(precision, scale) => {
                        Limit::Digits(vec![precision.cast_signed(), scale])
                    }
                },
            ),
            T::Text | T::String(_) | T::Char(_) | T::Character(_) => ("text", Limit::None),
            T::Varchar(size) | T::CharacterVarying(size) | T::CharVarying(size) => {
                ("text", length(size).map_or(Limit::None, Limit::Characters))
            }
            T::Uuid => ("text", Limit::Uuid),
            T::JSON => ("json", Limit::None),
            T::JSONB => ("jsonb", Limit::None),
            T::Bytea => ("bytea", Limit::None),
            T::Date => ("date", Limit::None),
            T::Time(precision, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => {
                ("time", digits(precision))
            }
            T::Timestamp(precision, zone) => {
                let has_zone = matches!(zone, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone);
                (
                    if has_zone { "timestamptz" } else { "timestamp" },
                    digits(&precision.filter(|digits| *digits < 6)),
                )
            }
            T::Interval {
                fields: None,
                precision: None,
            } => ("interval", Limit::None),
            T::Array(ArrayElemTypeDef::SquareBracket(element, _)) => {
                let Self { name, limit } = Self::of(element)?;
                let is_ours = matches!(limit, Limit::None | Limit::Uuid) && !name.ends_with(']');
                return is_ours.then(|| Self {
                    name: name + "[]",
                    limit: Limit::None,
                });
            }
            T::Custom(name, modifiers) if modifiers.is_empty() => {
                let name = tree::parts(name).pop().unwrap_or_default();
                let name = match &*name {
                    "oid" => "int4".to_owned(),
                    "varchar" | "bpchar" | "char" | "name" => "text".to_owned(),
                    _ => name,
                };
                return (name == "unknown" || Type::named(&name).is_some()).then_some(Self {
                    name,
                    limit: Limit::None,
                });
            }
            _ => return None,
        };
        Some(Self {
            name: name.to_owned(),
            limit,
        })
    }

    pub(super) fn cast(self, value: Expr) -> Expr {
        let value = marked(Mark::Cast(&self.name), value);
        match self.limit {
            Limit::None => value,
            Limit::Digits(sizes) => call(
                "_modifiers",
                [value]
                    .into_iter()
                    .chain(sizes.into_iter().map(tree::number)),
            ),
            Limit::Characters(count) => call("left", [value, tree::number(count.cast_signed())]),
            Limit::Uuid => call("_uuid", [value]),
        }
    }
}
