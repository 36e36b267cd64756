//! Encodes a result as `RowDescription` and `DataRow` messages, on the query threads.
//!
//! The rows of a batch are written into one buffer, by one function for each column.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray as _, RecordBatch};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{
    DataType, Date32Type, Field, Float32Type, Float64Type, Int16Type, Int32Type, Int64Type,
    IntervalMonthDayNanoType, IntervalUnit, Schema, Time64MicrosecondType, TimeUnit,
};
use arrow::error::ArrowError;
use arrow::json::writer::{EncoderOptions, make_encoder};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use bytes::{BufMut as _, BytesMut};
use pgwire::api::Type;
use pgwire::messages::Message as _;
use pgwire::messages::data::{FieldDescription, RowDescription};
use watershed_pgtypes::print::{self, EPOCH_DAYS, display};
use watershed_pgtypes::{Numeric, TimeZone, element_oid, type_oid};
use watershed_schema::DAY_US;
use watershed_service::Encoder;

use super::copy;
use super::frontend::Formats;

/// Writes the value of a row that is not NULL. Returns `None` if its type cannot hold it.
type Write = Box<dyn FnMut(usize, &mut Vec<u8>) -> Option<()>>;

pub(super) struct Rows {
    pub(super) formats: Formats,
    pub(super) zone: TimeZone,
    pub(super) copy: Option<copy::Options>,
    pub(super) has_rows: bool,
    /// The types that the client was sent for the statement.
    pub(super) described: Option<Vec<u32>>,
}

fn invalid(message: impl ToString) -> ArrowError {
    ArrowError::InvalidArgumentError(message.to_string())
}

pub(super) fn types(schema: &Schema) -> Vec<u32> {
    let fields = schema.fields().iter();
    fields.map(|field| type_oid(field.data_type())).collect()
}

fn name(field: &Field) -> &str {
    field.name().split('\0').next().unwrap_or_default()
}

pub(super) fn description(schema: &Schema, are_binary: &[bool]) -> RowDescription {
    let columns = schema.fields().iter().zip(types(schema)).zip(are_binary);
    let columns = columns.map(|((field, oid), is_binary)| {
        let bytes = match Type::from_oid(oid) {
            Some(Type::BOOL) => 1,
            Some(Type::INT2) => 2,
            Some(Type::INT4 | Type::FLOAT4 | Type::DATE) => 4,
            Some(Type::INT8 | Type::FLOAT8 | Type::TIME | Type::TIMESTAMP | Type::TIMESTAMPTZ) => 8,
            _ => -1,
        };
        FieldDescription::new(
            name(field).to_owned(),
            0,
            0,
            oid,
            bytes,
            -1,
            (*is_binary).into(),
        )
    });
    RowDescription::new(columns.collect())
}

impl Rows {
    fn are_binary(&self, columns: usize) -> Result<Vec<bool>, ArrowError> {
        (self.formats.of(columns)).map_err(|failure| invalid(failure.message))
    }
}

impl Encoder for Rows {
    fn begin(&mut self, schema: &Schema) -> Result<Vec<u8>, ArrowError> {
        if (self.described.as_ref()).is_some_and(|described| *described != types(schema)) {
            return Err(invalid(
                "the values change the types of the prepared statement; cast its columns",
            ));
        }
        if let Some(copy) = &self.copy {
            let names = Vec::from_iter(schema.fields().iter().map(|field| name(field)));
            return copy
                .begin(&names)
                .ok_or_else(|| invalid("too many columns"));
        }
        let mut out = BytesMut::new();
        let description = description(schema, &self.are_binary(schema.fields().len())?);
        description.encode(&mut out).map_err(invalid)?;
        Ok(out.into())
    }

    fn rows(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
        let count = i16::try_from(batch.num_columns()).map_err(invalid)?;
        let columns = batch
            .columns()
            .iter()
            .zip(self.are_binary(batch.num_columns())?);
        let columns = columns.map(|(values, is_binary)| Column::new(values, is_binary, self.zone));
        let mut columns = columns.collect::<Result<Vec<_>, _>>()?;
        let mut out = Vec::with_capacity(batch.num_rows() * (7 + 16 * columns.len()));
        for row in 0..batch.num_rows() {
            out.push(b'D');
            let written = with_length(&mut out, 4, |out| {
                out.put_i16(count);
                columns
                    .iter_mut()
                    .try_for_each(|column| column.field(row, out))
            });
            written.ok_or_else(|| invalid("a time or a length is out of PostgreSQL's range"))?;
        }
        if let Some(copy) = &self.copy {
            let is_first = !std::mem::replace(&mut self.has_rows, true);
            out = copy
                .rows(&out, is_first)
                .ok_or_else(|| invalid("a row is too long"))?;
        }
        out.shrink_to_fit();
        Ok(out)
    }
}

/// Precedes what `write` adds by its length plus `more`.
pub(super) fn with_length(
    out: &mut Vec<u8>,
    more: usize,
    write: impl FnOnce(&mut Vec<u8>) -> Option<()>,
) -> Option<()> {
    out.put_i32(0);
    let start = out.len();
    write(out)?;
    let length = i32::try_from(out.len() - start + more).ok()?;
    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
    Some(())
}

struct Column {
    nulls: Option<arrow::buffer::NullBuffer>,
    write: Write,
}

impl Column {
    fn new(values: &ArrayRef, is_binary: bool, zone: TimeZone) -> Result<Self, ArrowError> {
        let plain = match values.data_type() {
            DataType::Dictionary(_, kind) => &cast(values, kind)?,
            _ => values,
        };
        Ok(Self {
            nulls: values.logical_nulls(),
            write: writer(plain, is_binary, zone)?,
        })
    }

    fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }

    fn field(&mut self, row: usize, out: &mut Vec<u8>) -> Option<()> {
        if self.is_null(row) {
            out.put_i32(-1);
            return Some(());
        }
        with_length(out, 0, |out| (self.write)(row, out))
    }
}

fn cast(values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let exact = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    cast_with_options(values, to, &exact)
}

/// Converts the values to `T`, and writes each with `write`.
fn primitive<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    write: impl Fn(&mut Vec<u8>, T::Native) -> Option<()> + 'static,
) -> Result<Write, ArrowError> {
    let values = cast(values, &T::DATA_TYPE)?.as_primitive::<T>().clone();
    Ok(Box::new(move |row, out| write(out, values.value(row))))
}

/// Like [`primitive`], for a function that cannot fail.
fn number<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    write: impl Fn(&mut Vec<u8>, T::Native) + 'static,
) -> Result<Write, ArrowError> {
    primitive::<T>(values, move |out, value| {
        write(out, value);
        Some(())
    })
}

fn each(mut write: impl FnMut(usize, &mut Vec<u8>) + 'static) -> Result<Write, ArrowError> {
    Ok(Box::new(move |row, out| {
        write(row, out);
        Some(())
    }))
}

fn writer(values: &ArrayRef, is_binary: bool, zone: TimeZone) -> Result<Write, ArrowError> {
    let oid = type_oid(values.data_type());
    if let Some(element) = element_oid(oid) {
        return array(values, element, is_binary, zone);
    }
    match (Type::from_oid(oid).unwrap_or(Type::JSON), is_binary) {
        (Type::TEXT, _) => text(values),
        (Type::BOOL, _) => {
            let values = values.as_boolean().clone();
            let forms = if is_binary { [0, 1] } else { *b"ft" };
            each(move |row, out| out.push(forms[usize::from(values.value(row))]))
        }
        (Type::INT2 | Type::INT4 | Type::INT8, false) => number::<Int64Type>(values, display),
        (Type::INT2, true) => number::<Int16Type>(values, Vec::put_i16),
        (Type::INT4, true) => number::<Int32Type>(values, Vec::put_i32),
        (Type::INT8, true) => number::<Int64Type>(values, Vec::put_i64),
        (Type::FLOAT4, false) => number::<Float32Type>(values, print::float),
        (Type::FLOAT8, false) => number::<Float64Type>(values, print::float),
        (Type::FLOAT4, true) => number::<Float32Type>(values, Vec::put_f32),
        (Type::FLOAT8, true) => number::<Float64Type>(values, Vec::put_f64),
        (Type::NUMERIC, false) => text(&decimal_texts(values)?),
        (Type::NUMERIC, true) => {
            let texts = decimal_texts(values)?.as_string::<i32>().clone();
            Ok(Box::new(move |row, out| numeric(out, texts.value(row))))
        }
        (Type::BYTEA, _) => {
            let values = cast(values, &DataType::Binary)?.as_binary::<i32>().clone();
            each(move |row, out| match is_binary {
                true => out.extend_from_slice(values.value(row)),
                false => {
                    out.extend_from_slice(b"\\x");
                    print::hex(out, values.value(row));
                }
            })
        }
        (Type::DATE, false) => {
            primitive::<Date32Type>(values, |out, days| print::date(out, days.into(), |_| {}))
        }
        (Type::DATE, true) => primitive::<Date32Type>(values, |out, days| {
            days.checked_sub(EPOCH_DAYS).map(|days| out.put_i32(days))
        }),
        (Type::TIME, false) => number::<Time64MicrosecondType>(values, print::time),
        (Type::TIME, true) => number::<Time64MicrosecondType>(values, Vec::put_i64),
        (Type::TIMESTAMP | Type::TIMESTAMPTZ | Type::INTERVAL, _) => times(values, is_binary, zone),
        (Type::JSONB, true) => {
            let mut text = text(values)?;
            Ok(Box::new(move |row, out| {
                // The version of the format.
                out.push(1);
                text(row, out)
            }))
        }
        _ if values.data_type().is_nested() => json(values),
        _ => text(values),
    }
}

fn text(values: &ArrayRef) -> Result<Write, ArrowError> {
    if let Some(views) = values.as_string_view_opt().cloned() {
        return each(move |row, out| out.extend_from_slice(views.value(row).as_bytes()));
    }
    let texts = cast(values, &DataType::Utf8)?.as_string::<i32>().clone();
    each(move |row, out| out.extend_from_slice(texts.value(row).as_bytes()))
}

fn decimal_texts(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    if let Some(encoded) = values.as_binary_opt::<i64>() {
        let texts = encoded
            .iter()
            .map(|bytes| Some(Numeric::decode(bytes?)?.to_string()));
        return Ok(Arc::new(arrow::array::StringArray::from_iter(texts)));
    }
    let formatter = ArrayFormatter::try_new(values, &FormatOptions::default())?;
    let mut texts = arrow::array::StringBuilder::new();
    for row in 0..values.len() {
        formatter.value(row).write(&mut texts)?;
        texts.append_value("");
    }
    Ok(Arc::new(texts.finish()))
}

/// The binary form of a decimal text: digits of the base 10 000.
pub(super) fn numeric(out: &mut Vec<u8>, text: &str) -> Option<()> {
    let unsigned = text.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let [before, after] = [whole, fraction].map(|part| part.len().div_ceil(4));
    out.put_i16((before + after).try_into().ok()?);
    out.put_i16(i16::try_from(before).ok()? - 1);
    out.put_u16(if text.starts_with('-') { 0x4000 } else { 0 });
    out.put_i16(fraction.len().try_into().ok()?);
    let zeros = |count| std::iter::repeat_n(b'0', count);
    let all = zeros(4 * before - whole.len()).chain(whole.bytes());
    let mut all = all.chain(fraction.bytes()).chain(zeros(3));
    for _ in 0..before + after {
        let group = all.by_ref().take(4);
        out.put_u16(group.fold(0, |sum, digit| sum * 10 + u16::from(digit - b'0')));
    }
    Some(())
}

/// PostgreSQL has microseconds; finer parts are cut off.
fn times(values: &ArrayRef, is_binary: bool, zone: TimeZone) -> Result<Write, ArrowError> {
    let interval = move |out: &mut Vec<u8>, months, days, us| match is_binary {
        true => {
            out.put_i64(us);
            out.put_i32(days);
            out.put_i32(months);
        }
        false => print::interval(out, months, days, us),
    };
    let microseconds = |unit, value: i64| match unit {
        TimeUnit::Second => value.checked_mul(1_000_000),
        TimeUnit::Millisecond => value.checked_mul(1_000),
        TimeUnit::Microsecond => Some(value),
        TimeUnit::Nanosecond => Some(value.div_euclid(1_000)),
    };
    match values.data_type().clone() {
        DataType::Timestamp(unit, zoned) => primitive::<Int64Type>(values, move |out, value| {
            let us = microseconds(unit, value)?;
            match is_binary {
                true => (us.checked_sub(i64::from(EPOCH_DAYS) * DAY_US)).map(|us| out.put_i64(us)),
                false => print::timestamp(out, us, zoned.as_ref().map(|_| zone.offset_us(us))),
            }
        }),
        DataType::Duration(unit) => primitive::<Int64Type>(values, move |out, value| {
            let us = microseconds(unit, value)?;
            interval(out, 0, (us / DAY_US).try_into().ok()?, us % DAY_US);
            Some(())
        }),
        _ => {
            let values = cast(values, &DataType::Interval(IntervalUnit::MonthDayNano))?;
            number::<IntervalMonthDayNanoType>(&values, move |out, value| {
                interval(out, value.months, value.days, value.nanoseconds / 1_000);
            })
        }
    }
}

fn json(values: &ArrayRef) -> Result<Write, ArrowError> {
    let field = Arc::new(Field::new("", values.data_type().clone(), true));
    let options = EncoderOptions::default().with_explicit_nulls(true);
    let mut encoder = make_encoder(&field, values, &options)?;
    let (mut texts, mut ends) = (Vec::new(), vec![0]);
    for row in 0..values.len() {
        if !encoder.is_null(row) {
            encoder.encode(row, &mut texts);
        }
        ends.push(texts.len());
    }
    each(move |row, out| out.extend_from_slice(&texts[ends[row]..ends[row + 1]]))
}

fn array(
    values: &ArrayRef,
    oid: u32,
    is_binary: bool,
    zone: TimeZone,
) -> Result<Write, ArrowError> {
    let lists = match values.data_type() {
        DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            &cast(values, &DataType::List(Arc::clone(item)))?
        }
        _ => values,
    };
    let lists = lists.as_list::<i32>();
    // A slice of lists has the elements of the whole batch.
    let offsets: Vec<_> = (lists.offsets().iter())
        .map(|offset| usize::try_from(*offset).unwrap_or_default())
        .collect();
    let (first, last) = (offsets[0], offsets[offsets.len() - 1]);
    let mut elements = Column::new(&lists.values().slice(first, last - first), is_binary, zone)?;
    Ok(Box::new(move |row, out| {
        let mut range = offsets[row] - first..offsets[row + 1] - first;
        if is_binary {
            out.put_i32((!range.is_empty()).into());
            out.put_i32(range.clone().any(|at| elements.is_null(at)).into());
            out.put_u32(oid);
            if !range.is_empty() {
                out.put_i32(range.len().try_into().ok()?);
                out.put_i32(1);
            }
            return range.try_for_each(|at| elements.field(at, out));
        }
        out.push(b'{');
        for at in range.clone() {
            out.extend((at > range.start).then_some(b','));
            let start = out.len();
            if elements.is_null(at) {
                out.extend_from_slice(b"NULL");
            } else {
                (elements.write)(at, out)?;
                print::quote_element(out, start);
            }
        }
        out.push(b'}');
        Some(())
    }))
}
