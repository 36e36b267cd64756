//! The types of PostgreSQL, the Arrow types that hold them, and their implicit casts.

use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};

use Type::*;

/// The digits after the point of [`Type::Summand`].
pub(crate) const SUMMAND_SCALE: i8 = 40;

/// The type of an expression. Numbers and times are in the order of their implicit casts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Type {
    /// A quoted constant, NULL or a parameter, which takes the type of its place.
    Unknown,
    Bool,
    Int2,
    Int4,
    Int8,
    Numeric,
    Float4,
    Float8,
    Date,
    Timestamp,
    Timestamptz,
    Time,
    Interval,
    Text,
    Json,
    Jsonb,
    Bytea,
    /// A numeric as a decimal of Arrow, which the engine can add up.
    Summand,
    /// It has one dimension.
    Array(&'static Self),
    /// A struct, a map or a nested list.
    Other,
}

/// The name and the object id of each plain type, and the id of its array.
pub(crate) static PLAIN: [(Type, &str, u32, u32); 16] = [
    (Bool, "bool", 16, 1000),
    (Int2, "int2", 21, 1005),
    (Int4, "int4", 23, 1007),
    (Int8, "int8", 20, 1016),
    (Numeric, "numeric", 1700, 1231),
    (Float4, "float4", 700, 1021),
    (Float8, "float8", 701, 1022),
    (Date, "date", 1082, 1182),
    (Timestamp, "timestamp", 1114, 1115),
    (Timestamptz, "timestamptz", 1184, 1185),
    (Time, "time", 1083, 1183),
    (Interval, "interval", 1186, 1187),
    (Text, "text", 25, 1009),
    (Json, "json", 114, 199),
    (Jsonb, "jsonb", 3802, 3807),
    (Bytea, "bytea", 17, 1001),
];
/// The types of parameters that are read as another one: `oid`, `name`, `bpchar`, `varchar` and `uuid`.
const ALIKE: [(Type, u32, u32); 5] = [
    (Int8, 26, 1028),
    (Text, 19, 1003),
    (Text, 1042, 1014),
    (Text, 1043, 1015),
    (Text, 2950, 2951),
];

fn oids() -> impl Iterator<Item = (Type, u32, u32)> {
    let plain = PLAIN
        .iter()
        .map(|(kind, _, oid, array)| (*kind, *oid, *array));
    plain.chain(ALIKE)
}

impl Type {
    /// The type of Arrow's values. Three of its types that no column has stand for `numeric`, `json`
    /// and `jsonb`.
    #[must_use]
    pub fn of(kind: &DataType) -> Self {
        use DataType as Arrow;
        match kind {
            Arrow::Null => Unknown,
            Arrow::Boolean => Bool,
            Arrow::Int8 | Arrow::Int16 | Arrow::UInt8 => Int2,
            Arrow::Int32 | Arrow::UInt16 => Int4,
            Arrow::Int64 | Arrow::UInt32 => Int8,
            Arrow::Float16 | Arrow::Float32 => Float4,
            Arrow::Float64 => Float8,
            Arrow::Date32 | Arrow::Date64 => Date,
            Arrow::Time32(_) | Arrow::Time64(_) => Time,
            Arrow::Timestamp(_, None) => Timestamp,
            Arrow::Timestamp(_, Some(_)) => Timestamptz,
            Arrow::Interval(_) | Arrow::Duration(_) => Interval,
            Arrow::Utf8 | Arrow::Utf8View => Text,
            Arrow::BinaryView => Json,
            Arrow::LargeUtf8 => Jsonb,
            Arrow::Binary | Arrow::FixedSizeBinary(_) => Bytea,
            Arrow::Dictionary(_, values) => Self::of(values),
            Arrow::List(item) | Arrow::LargeList(item) | Arrow::FixedSizeList(item, _) => {
                Self::of(item.data_type()).array()
            }
            Arrow::LargeBinary | Arrow::UInt64 => Numeric,
            decimal if decimal.is_numeric() => Numeric,
            _ => Other,
        }
    }

    /// The Arrow type of the results of functions.
    #[must_use]
    pub fn arrow(self) -> DataType {
        match self {
            Unknown | Other => DataType::Null,
            Bool => DataType::Boolean,
            Int2 => DataType::Int16,
            Int4 => DataType::Int32,
            Int8 => DataType::Int64,
            Numeric => DataType::LargeBinary,
            Float4 => DataType::Float32,
            Float8 => DataType::Float64,
            Date => DataType::Date32,
            Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            Timestamptz => DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into())),
            Time => DataType::Time64(TimeUnit::Microsecond),
            Interval => DataType::Interval(IntervalUnit::MonthDayNano),
            Text => DataType::Utf8,
            Json => DataType::BinaryView,
            Jsonb => DataType::LargeUtf8,
            Bytea => DataType::Binary,
            Summand => DataType::Decimal256(76, SUMMAND_SCALE),
            Array(element) => DataType::new_list(element.arrow(), true),
        }
    }

    /// The array of this type.
    #[must_use]
    pub fn array(self) -> Self {
        match PLAIN.iter().find(|(kind, ..)| *kind == self) {
            Some((element, ..)) => Array(element),
            None if self == Unknown => Array(&Unknown),
            None => Other,
        }
    }

    /// The type with a name such as `int4` or `text[]`.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        if let Some(element) = name.strip_suffix("[]") {
            return Self::named(element).map(Self::array);
        }
        let found = PLAIN.iter().find(|(_, known, ..)| *known == name);
        found.map(|(kind, ..)| *kind)
    }

    /// The name for [`Type::named`].
    #[must_use]
    pub fn name(self) -> String {
        match (self, PLAIN.iter().find(|(kind, ..)| *kind == self)) {
            (Array(element), _) => element.name() + "[]",
            (_, Some((_, name, ..))) => (*name).to_owned(),
            _ => format!("{self:?}").to_lowercase(),
        }
    }

    /// The type of a parameter.
    #[must_use]
    pub fn with_oid(wanted: u32) -> Option<Self> {
        oids().find_map(|(kind, oid, array)| {
            (wanted == oid)
                .then_some(kind)
                .or((wanted == array).then(|| kind.array()))
        })
    }

    /// Whether it is one of the three integers.
    #[must_use]
    pub fn is_integer(self) -> bool {
        matches!(self, Int2 | Int4 | Int8)
    }

    /// Whether it is an integer, a numeric or a float.
    #[must_use]
    pub fn is_number(self) -> bool {
        (Int2..=Float8).contains(&self)
    }

    /// Whether values that are equal can differ, so that they are compared by the function `_key`.
    #[must_use]
    pub fn has_key(self) -> bool {
        matches!(self, Numeric | Interval | Jsonb)
    }

    /// Whether it is cast without being asked to. Our JSON columns are texts, so a text is.
    #[must_use]
    pub fn becomes(self, other: Self) -> bool {
        match (self, other) {
            (Array(from), Array(to)) => from.becomes(*to),
            (Unknown, _) | (Time, Interval) | (Text, Json | Jsonb) => true,
            (Date | Timestamp, Timestamp | Timestamptz) => true,
            _ => self == other || self.is_number() && other.is_number() && self < other,
        }
    }

    /// The type of the branches of `CASE`, the inputs of `UNION` and the like. Unknown if all are.
    #[must_use]
    pub fn common(all: impl IntoIterator<Item = Self>) -> Option<Self> {
        all.into_iter().try_fold(Unknown, |common, next| {
            let wider = common.becomes(next).then_some(next);
            wider.or(next.becomes(common).then_some(common))
        })
    }

    /// The type in which an operator takes two numbers, and compares any two values.
    #[must_use]
    pub fn shared_with(self, other: Self) -> Option<Self> {
        match Self::common([self, other])? {
            Float4 if self != other && self.min(other) != Unknown => Some(Float8),
            Unknown => Some(Text),
            common => Some(common),
        }
    }
}

/// The type in which values are sent. Nested values other than arrays are JSON.
#[must_use]
pub fn type_oid(kind: &DataType) -> u32 {
    let known = |kind| if kind == Unknown { Text } else { kind };
    let (element, is_array) = match Type::of(kind) {
        Array(element) => (known(*element), true),
        Other => (Json, false),
        plain => (known(plain), false),
    };
    let found = oids().find(|(kind, ..)| *kind == element);
    found.map_or(0, |(_, oid, array)| if is_array { array } else { oid })
}

/// The type of the elements, if this is the type of an array.
#[must_use]
pub fn element_oid(array: u32) -> Option<u32> {
    oids()
        .find(|(.., oid)| *oid == array)
        .map(|(_, oid, _)| oid)
}
