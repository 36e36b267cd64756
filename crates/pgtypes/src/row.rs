//! Applies a function to each row of Arrow arrays. A row with a NULL has the result NULL.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::Arc;

use arrow::array::{
    Array as _, ArrayRef, AsArray as _, BinaryArray, BooleanArray, Decimal256Array, Float64Array,
    Int64Array, IntervalMonthDayNanoArray, LargeBinaryBuilder, ListArray, StringArray,
};
use arrow::buffer::{NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Field, Float64Type, Int64Type, i256};
use regex_automata::util::captures::Captures;
use watershed_work::{ITEM_STEPS, spend};

use crate::error::{Error, Result, fail, out_of_range};
use crate::regexes::{self, Regex};
use crate::time::{self, Interval};
use crate::types::SUMMAND_SCALE;
use crate::zone::Zone;
use crate::{Numeric, TimeZone, Type};

/// The result for one row. Dates are days, and times are microseconds.
pub(crate) enum Value<'a> {
    Null,
    Int(i64),
    Float(f64),
    Numeric(Numeric),
    Summand(i256),
    Interval(Interval),
    Text(Cow<'a, str>),
    Bytes(Vec<u8>),
    Ints(Vec<i64>),
    Texts(Vec<Option<Cow<'a, str>>>),
}

macro_rules! values {
    ($($from:ty => $variant:ident),*) => {
        $(impl<'a> From<$from> for Value<'a> {
            fn from(value: $from) -> Self {
                Self::$variant(value.into())
            }
        })*
    };
}
values!(bool => Int, i32 => Int, u32 => Int, i64 => Int, f64 => Float, Numeric => Numeric, Interval => Interval);
values!(String => Text, &'a str => Text, Cow<'a, str> => Text);

impl<'a, T: Into<Self>> From<Option<T>> for Value<'a> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

pub(crate) fn ok<'a>(value: impl Into<Value<'a>>) -> Result<Value<'a>> {
    Ok(value.into())
}

pub(crate) type Body = for<'a> fn(&Row<'a>) -> Result<Value<'a>>;

/// An argument. Only the parts for its type are filled.
struct Column {
    values: ArrayRef,
    nulls: Option<NullBuffer>,
    /// 0 for a constant, otherwise all bits.
    mask: usize,
    ints: ScalarBuffer<i64>,
    floats: ScalarBuffer<f64>,
    texts: StringArray,
}

pub(crate) fn cast(values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    let exact = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    Ok(cast_with_options(values, to, &exact)?)
}

impl Column {
    fn new(values: &ArrayRef, kind: Type) -> Result<Self> {
        let plain = match (kind, values.data_type()) {
            (Type::Numeric, DataType::UInt64) => cast(values, &DataType::Decimal256(20, 0))?,
            (Type::Numeric, DataType::Decimal128(digits, scale)) => {
                cast(values, &DataType::Decimal256(*digits, *scale))?
            }
            (Type::Numeric, DataType::Decimal256(..)) => Arc::clone(values),
            (Type::Numeric, other) if !matches!(other, DataType::LargeBinary | DataType::Null) => {
                return fail(format!("expected a numeric, found {other}"));
            }
            _ => cast(values, &kind.arrow())?,
        };
        let mut column = Self {
            nulls: values.logical_nulls(),
            mask: if values.len() == 1 { 0 } else { usize::MAX },
            ints: Vec::new().into(),
            floats: Vec::new().into(),
            texts: StringArray::new_null(0),
            values: plain,
        };
        let converted = |to| cast(&column.values, &to);
        match kind {
            Type::Float4 | Type::Float8 => {
                column.floats = converted(DataType::Float64)?
                    .as_primitive::<Float64Type>()
                    .values()
                    .clone();
            }
            Type::Text | Type::Json | Type::Jsonb => {
                column.texts = converted(DataType::Utf8)?.as_string().clone();
            }
            Type::Bool
            | Type::Int2
            | Type::Int4
            | Type::Int8
            | Type::Date
            | Type::Timestamp
            | Type::Timestamptz
            | Type::Time => {
                column.ints = converted(DataType::Int64)?
                    .as_primitive::<Int64Type>()
                    .values()
                    .clone();
            }
            _ => {}
        }
        Ok(column)
    }
}

/// Counts each reading of a value as work.
pub(crate) fn spent<T: AsRef<[u8]> + ?Sized>(value: &T) -> &T {
    spend(1 + value.as_ref().len());
    value
}

/// The arguments of one call.
pub(crate) struct Row<'a> {
    columns: &'a [Column],
    row: usize,
    pub(crate) types: &'a [Type],
    pub(crate) result: Type,
    pub(crate) zone: Zone,
    /// The last patterns and the last zone, which are mostly constants.
    pub(crate) format: RefCell<time::to_char::Parsed<'a>>,
    regex: RefCell<Option<Regex>>,
    named_zone: RefCell<Option<(&'a str, Zone)>>,
}

impl<'a> Row<'a> {
    fn at(&self, index: usize) -> (&'a Column, usize) {
        let column = &self.columns[index];
        (column, self.row & column.mask)
    }

    pub(crate) fn int(&self, index: usize) -> i64 {
        let (column, row) = self.at(index);
        column.ints[row]
    }

    pub(crate) fn float(&self, index: usize) -> f64 {
        let (column, row) = self.at(index);
        column.floats[row]
    }

    pub(crate) fn text(&self, index: usize) -> &'a str {
        let (column, row) = self.at(index);
        spent(column.texts.value(row))
    }

    /// The empty text if there is no such argument.
    pub(crate) fn optional_text(&self, index: usize) -> &'a str {
        if index < self.columns.len() {
            self.text(index)
        } else {
            ""
        }
    }

    pub(crate) fn bytes(&self, index: usize) -> &'a [u8] {
        let (column, row) = self.at(index);
        spent(column.values.as_binary::<i32>().value(row))
    }

    /// The bytes of a numeric, unless it is a decimal of Arrow.
    pub(crate) fn encoded(&self, index: usize) -> Option<&'a [u8]> {
        let (column, row) = self.at(index);
        Some(column.values.as_binary_opt::<i64>()?.value(row))
    }

    pub(crate) fn numeric(&self, index: usize) -> Result<Numeric> {
        if let Some(bytes) = self.encoded(index) {
            return Numeric::decode(bytes)
                .ok_or_else(|| Error("expected a numeric, found bytes".to_owned()));
        }
        let (column, row) = self.at(index);
        let decimals: &Decimal256Array = column.values.as_primitive();
        Numeric::of_decimal(decimals.value(row), decimals.scale())
    }

    pub(crate) fn interval(&self, index: usize) -> Interval {
        let (column, row) = self.at(index);
        let intervals: &IntervalMonthDayNanoArray = column.values.as_primitive();
        intervals.value(row).into()
    }

    pub(crate) fn texts(&self, index: usize) -> impl Iterator<Item = Option<&'a str>> + use<'a> {
        let (column, row) = self.at(index);
        let lists = column.values.as_list::<i32>();
        let (texts, offsets) = (lists.values().as_string::<i32>(), lists.value_offsets());
        let places = (offsets[row]..offsets[row + 1]).filter_map(|at| usize::try_from(at).ok());
        places.map(|at| texts.is_valid(at).then(|| spent(texts.value(at))))
    }

    /// The zone that a text names.
    pub(crate) fn zone_named(&self, name: &'a str) -> Result<Zone> {
        let mut last = self.named_zone.borrow_mut();
        if let Some((_, zone)) = last.filter(|(known, _)| *known == name) {
            return Ok(zone);
        }
        // Outside the setting, PostgreSQL takes these for abbreviations, whose offsets never change.
        let is_ambiguous = ["CET", "EET", "MET", "WET"]
            .iter()
            .any(|short| short.eq_ignore_ascii_case(name));
        let Some(TimeZone(zone)) = TimeZone::from_name(name).filter(|_| !is_ambiguous) else {
            return fail(format!(
                "no time zone '{name:.60}'; use a name such as Europe/Berlin"
            ));
        };
        Ok(last.insert((name, zone)).1)
    }

    /// The local time of an argument that is a date or a timestamp.
    pub(crate) fn local(&self, index: usize) -> i64 {
        match self.types[index] {
            Type::Date => self.int(index).saturating_mul(time::DAY_US),
            _ => self.zone_of(index).local(self.int(index)),
        }
    }

    /// Calls `each` with the matches of the second argument in the first.
    pub(crate) fn matches(&self, flags: &str, each: impl FnMut(&Captures)) -> Result<()> {
        regexes::matches(
            self.text(0),
            (self.text(1), flags),
            &mut self.regex.borrow_mut(),
            each,
        )
    }

    /// The zone in which an argument has its calendar.
    pub(crate) fn zone_of(&self, index: usize) -> Zone {
        if self.types[index] == Type::Timestamptz {
            self.zone
        } else {
            Zone::UTC
        }
    }
}

/// `arguments` have one value or one for each row.
pub(crate) fn apply(
    body: Body,
    (types, result): (&[Type], Type),
    arguments: &[ArrayRef],
    zone: TimeZone,
) -> Result<ArrayRef> {
    let columns = arguments
        .iter()
        .zip(types)
        .map(|(values, kind)| Column::new(values, *kind));
    let columns = columns.collect::<Result<Vec<_>>>()?;
    let mut lengths = arguments.iter().map(|values| values.len());
    let rows = lengths.find(|length| *length != 1).unwrap_or(1);
    let nullable = Vec::from_iter(
        columns
            .iter()
            .filter_map(|one| Some((one.nulls.as_ref()?, one.mask))),
    );
    let mut call = Row {
        columns: &columns,
        row: 0,
        types,
        result,
        zone: zone.0,
        format: RefCell::default(),
        regex: RefCell::default(),
        named_zone: RefCell::default(),
    };
    let mut values = Vec::with_capacity(rows);
    for row in 0..rows {
        spend(ITEM_STEPS);
        call.row = row;
        let has_null = nullable
            .iter()
            .any(|(nulls, mask)| nulls.is_null(row & mask));
        values.push(if has_null { Value::Null } else { body(&call)? });
    }
    array(values, result)
}

/// The contents of the values that have this variant.
macro_rules! each {
    ($values:expr, $variant:ident) => {
        $values.iter().map(|value| match value {
            Value::$variant(inner) => Some(inner),
            _ => None,
        })
    };
}

fn array(values: Vec<Value<'_>>, kind: Type) -> Result<ArrayRef> {
    let wide: ArrayRef = match kind {
        Type::Bool => Arc::new(BooleanArray::from_iter(
            each!(values, Int).map(|int| int.map(|int| *int != 0)),
        )),
        Type::Float4 | Type::Float8 => {
            // NaN has a sign, by which Arrow would sort it.
            let plain = |float: &f64| if float.is_nan() { f64::NAN } else { *float };
            Arc::new(Float64Array::from_iter(
                each!(values, Float).map(|float| float.map(plain)),
            ))
        }
        Type::Numeric => numerics(&values),
        Type::Summand => {
            let units =
                Decimal256Array::from_iter(each!(values, Summand).map(Option::<&_>::copied));
            Arc::new(units.with_precision_and_scale(76, SUMMAND_SCALE)?)
        }
        Type::Interval => {
            let intervals =
                each!(values, Interval).map(|one| one.map(|one| one.arrow()).transpose());
            Arc::new(intervals.collect::<Result<IntervalMonthDayNanoArray>>()?)
        }
        Type::Text | Type::Jsonb => Arc::new(StringArray::from_iter(each!(values, Text))),
        Type::Json => Arc::new(BinaryArray::from_iter(
            each!(values, Text).map(|text| text.map(|text| text.as_bytes())),
        )),
        Type::Bytea => Arc::new(BinaryArray::from_iter(each!(values, Bytes))),
        Type::Array(element) => lists(values, *element)?,
        _ => {
            let range = match kind {
                Type::Int2 => i16::MIN.into()..=i16::MAX.into(),
                Type::Int4 => i32::MIN.into()..=i32::MAX.into(),
                Type::Date => time::DAYS,
                Type::Timestamp | Type::Timestamptz => time::MICROSECONDS,
                _ => i64::MIN..=i64::MAX,
            };
            if !each!(values, Int).flatten().all(|int| range.contains(int)) {
                return Err(out_of_range(&kind.name()));
            }
            Arc::new(Int64Array::from_iter(
                each!(values, Int).map(Option::<&_>::copied),
            ))
        }
    };
    cast(&wide, &kind.arrow())
}

fn numerics(values: &[Value<'_>]) -> ArrayRef {
    let (mut out, mut bytes) = (
        LargeBinaryBuilder::with_capacity(values.len(), 0),
        Vec::new(),
    );
    for value in values {
        bytes.clear();
        match value {
            Value::Int(whole) => Numeric::encode_whole(*whole, &mut bytes),
            Value::Numeric(number) => number.encode(&mut bytes),
            _ => {}
        }
        out.append_option((!bytes.is_empty()).then_some(&bytes));
    }
    Arc::new(out.finish())
}

fn lists(values: Vec<Value<'_>>, element: Type) -> Result<ArrayRef> {
    let nulls = NullBuffer::from_iter(values.iter().map(|value| !matches!(value, Value::Null)));
    let (mut lengths, mut ints, mut texts) = (Vec::new(), Vec::new(), Vec::new());
    for value in values {
        let before = ints.len() + texts.len();
        match value {
            Value::Ints(list) => ints.extend(list),
            Value::Texts(list) => texts.extend(list),
            _ => {}
        }
        lengths.push(ints.len() + texts.len() - before);
    }
    let all: ArrayRef = match element {
        Type::Text => Arc::new(StringArray::from_iter(texts)),
        _ => cast(
            &(Arc::new(Int64Array::from(ints)) as ArrayRef),
            &element.arrow(),
        )?,
    };
    let item = Arc::new(Field::new_list_field(element.arrow(), true));
    Ok(Arc::new(ListArray::try_new(
        item,
        OffsetBuffer::from_lengths(lengths),
        all,
        Some(nulls),
    )?))
}
