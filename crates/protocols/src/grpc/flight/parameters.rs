//! Reads the values of parameters: one row in Arrow IPC.
//!
//! Arrow's reader panics on some malformed messages, and decompresses without a limit. This one
//! only slices the body. Layouts: <https://arrow.apache.org/docs/format/Columnar.html>.

use arrow::ipc::{self, DateUnit, Precision, TimeUnit, Type};
use arrow_flight::FlightData;
use chrono::{DateTime, SecondsFormat};
use serde_json::{Number, Value};
use watershed_service::Refusal;

use crate::sql::{PARAMS_MAX, REQUEST_BYTES_MAX};

/// A schema and a batch, and some slack for clients that send empty ones.
const MESSAGES_MAX: usize = 8;
const NANOS_PER_DAY: i128 = 86_400_000_000_000;
/// A string view holds a text of up to this length itself.
const INLINE_BYTES_MAX: usize = 12;

#[derive(Clone, Copy)]
enum Kind {
    Null,
    Bool,
    Int { bytes: usize, is_signed: bool },
    Float32,
    Float64,
    Decimal { bytes: usize, scale: i32 },
    Time { bytes: usize, unit_ns: i128 },
    Text { offset_bytes: usize },
    TextView,
}

impl Kind {
    fn of(field: ipc::Field<'_>) -> Option<Self> {
        let time = |bytes, unit_ns| Self::Time { bytes, unit_ns };
        let bytes = |bits: i32| usize::try_from(bits / 8).ok();
        Some(match field.type_type() {
            _ if field.dictionary().is_some() => return None,
            Type::Null => Self::Null,
            Type::Bool => Self::Bool,
            Type::Int => Self::Int {
                bytes: bytes(field.type_as_int()?.bitWidth())?,
                is_signed: field.type_as_int()?.is_signed(),
            },
            Type::FloatingPoint => match field.type_as_floating_point()?.precision() {
                Precision::SINGLE => Self::Float32,
                Precision::DOUBLE => Self::Float64,
                _ => return None,
            },
            Type::Decimal => Self::Decimal {
                bytes: bytes(field.type_as_decimal()?.bitWidth())?,
                scale: field.type_as_decimal()?.scale(),
            },
            Type::Date if field.type_as_date()?.unit() == DateUnit::DAY => time(4, NANOS_PER_DAY),
            Type::Date => time(8, 1_000_000),
            Type::Timestamp => match field.type_as_timestamp()?.unit() {
                TimeUnit::SECOND => time(8, 1_000_000_000),
                TimeUnit::MILLISECOND => time(8, 1_000_000),
                TimeUnit::MICROSECOND => time(8, 1_000),
                _ => time(8, 1),
            },
            Type::Utf8 => Self::Text { offset_bytes: 4 },
            Type::LargeUtf8 => Self::Text { offset_bytes: 8 },
            Type::Utf8View => Self::TextView,
            _ => return None,
        })
    }

    /// The first value in the buffers of a column, which follow its validity bitmap.
    fn value(self, buffers: &[&[u8]]) -> Option<Value> {
        let values = *buffers.first()?;
        let signed = |bytes: usize| integer(values.get(..bytes)?, true);
        let position = |at: usize, bytes: usize| {
            usize::try_from(integer(values.get(at..at + bytes)?, true)?).ok()
        };
        let text = |bytes| str::from_utf8(bytes).ok().map(Value::from);
        let float = |value: f64| Number::from_f64(value).map(Value::Number);
        match self {
            Self::Null => Some(Value::Null),
            Self::Bool => Some((values.first()? & 1 == 1).into()),
            Self::Int { bytes, is_signed } => {
                let value = integer(values.get(..bytes)?, is_signed)?;
                i64::try_from(value).ok().map(Value::from)
            }
            Self::Float32 => float(f32::from_le_bytes(*values.first_chunk()?).into()),
            Self::Float64 => float(f64::from_le_bytes(*values.first_chunk()?)),
            Self::Decimal { bytes, scale } => match (signed(bytes)?, scale) {
                (whole, 0) if let Ok(whole) = i64::try_from(whole) => Some(whole.into()),
                (digits, _) => float(format!("{digits}e{}", -i64::from(scale)).parse().ok()?),
            },
            Self::Time { bytes, unit_ns } => {
                let ns = signed(bytes)? * unit_ns;
                let seconds = ns.div_euclid(1_000_000_000).try_into().ok()?;
                let fraction = ns.rem_euclid(1_000_000_000).try_into().ok()?;
                let time = DateTime::from_timestamp(seconds, fraction)?;
                Some(time.to_rfc3339_opts(SecondsFormat::AutoSi, true).into())
            }
            Self::Text { offset_bytes } => {
                let [start, end] = [0, offset_bytes].map(|at| position(at, offset_bytes));
                text(buffers.get(1)?.get(start?..end?)?)
            }
            Self::TextView => match position(0, 4)? {
                length if length <= INLINE_BYTES_MAX => text(values.get(4..4 + length)?),
                length => {
                    let data = buffers.get(1 + position(8, 4)?)?;
                    text(data.get(position(12, 4)?..)?.get(..length)?)
                }
            },
        }
    }
}

/// A little-endian integer of 1 to 16 bytes.
fn integer(bytes: &[u8], is_signed: bool) -> Option<i128> {
    let is_negative = is_signed && *bytes.last()? >= 0x80;
    let mut wide = [if is_negative { 0xff } else { 0 }; 16];
    wide.get_mut(..bytes.len())?.copy_from_slice(bytes);
    Some(i128::from_le_bytes(wide))
}

fn invalid(reason: impl std::fmt::Display) -> Refusal {
    Refusal::Invalid(format!("parameters: {reason}"))
}

/// Takes the messages of one `DoPut`.
#[derive(Default)]
pub(super) struct Reader {
    messages: usize,
    kinds: Vec<Kind>,
    row: Vec<Value>,
}

impl Reader {
    pub(super) fn take(&mut self, data: &FlightData) -> Result<(), Refusal> {
        self.messages += 1;
        if self.messages > MESSAGES_MAX {
            return Err(invalid(format!("more than {MESSAGES_MAX} messages")));
        }
        if data.data_header.is_empty() {
            return Ok(());
        }
        let message = ipc::root_as_message(&data.data_header).map_err(invalid)?;
        if let Some(schema) = message.header_as_schema() {
            return self.take_schema(schema);
        }
        let Some(batch) = message.header_as_record_batch() else {
            return Err(invalid("expected a schema or a record batch"));
        };
        match batch.length() {
            0 => Ok(()),
            _ if batch.compression().is_some() => Err(invalid("must not be compressed")),
            1 if self.row.is_empty() => self.take_row(batch, &data.data_body),
            _ => Err(invalid("must be one row; execute once for each row")),
        }
    }

    fn take_schema(&mut self, schema: ipc::Schema<'_>) -> Result<(), Refusal> {
        let fields = schema.fields().unwrap_or_default();
        if fields.len() > PARAMS_MAX {
            let count = fields.len();
            return Err(invalid(format!("{count} values, limit {PARAMS_MAX}")));
        }
        let kinds = (1..).zip(fields).map(|(number, field)| {
            Kind::of(field).ok_or_else(|| {
                invalid(format!(
                    "${number} must be a text, a number, a boolean, a date, a timestamp or null, \
                     and not a dictionary"
                ))
            })
        });
        self.kinds = kinds.collect::<Result<_, _>>()?;
        Ok(())
    }

    fn take_row(&mut self, batch: ipc::RecordBatch<'_>, body: &[u8]) -> Result<(), Refusal> {
        let mut nodes = batch.nodes().into_iter().flatten();
        let mut variadic = batch.variadicBufferCounts().into_iter().flatten();
        let mut buffers = batch.buffers().into_iter().flatten().map(|buffer| {
            let rest = body.get(usize::try_from(buffer.offset()).ok()?..)?;
            rest.get(..usize::try_from(buffer.length()).ok()?)
        });
        let mut value_of = |kind: Kind| {
            let is_null = nodes.next()?.null_count() > 0;
            let count = match kind {
                Kind::Null => return Some(Value::Null),
                Kind::Text { .. } => 3,
                Kind::TextView => usize::try_from(variadic.next()?).ok()?.checked_add(2)?,
                _ => 2,
            };
            let own: Option<Vec<_>> = (0..count).map(|_| buffers.next()?).collect();
            if is_null {
                return own.map(|_| Value::Null);
            }
            kind.value(&own?[1..])
        };
        // Buffers can overlap, so the body does not bound the texts.
        let mut text_bytes = 0;
        for (number, kind) in (1..).zip(&self.kinds) {
            let value = value_of(*kind).ok_or_else(|| {
                invalid(format!(
                    "${number} is malformed, out of range or not finite"
                ))
            })?;
            text_bytes += value.as_str().map_or(0, str::len);
            if text_bytes > REQUEST_BYTES_MAX {
                let message = format!("parameters: more than {REQUEST_BYTES_MAX} bytes");
                return Err(Refusal::TooLarge(message));
            }
            self.row.push(value);
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Vec<Value> {
        self.row
    }
}
