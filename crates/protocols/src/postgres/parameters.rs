//! Turns the values of parameters into texts, which the engine reads by their types.

use pgwire::api::Type;
use watershed_pgtypes::element_oid;
use watershed_pgtypes::print::{self, EPOCH_DAYS, display};
use watershed_schema::DAY_US;
use watershed_service::postgres::Parameter;

use super::failure::{self, Failure};
use super::frontend::{Bind, Reader, utf8};
use super::portal::Prepared;

const NUMERIC_DIGITS_MAX: usize = 1_000;

pub(super) fn read(bind: &Bind<'_>, statement: &Prepared) -> Result<Vec<Parameter>, Failure> {
    let types = &statement.parameter_types;
    if bind.values.len() != types.len() {
        let (given, wanted) = (bind.values.len(), types.len());
        let message = format!("Bind has {given} values, but the statement has {wanted} parameters");
        return Err(Failure::new(failure::PROTOCOL_VIOLATION, message));
    }
    let formats = bind.value_formats.of(types.len())?;
    let values = bind.values.iter().zip(types).zip(formats).zip(1..);
    let parameters = values.map(|(((value, &oid), is_binary), number)| {
        let text = value.map(|bytes| {
            let mut text = Vec::new();
            match is_binary {
                true => binary(&mut text, oid, bytes).ok_or_else(|| {
                    let message = format!(
                        "${number}: not a supported binary value of the type {oid}; send it as text"
                    );
                    Failure::new(failure::INVALID_BINARY, message)
                })?,
                false if oid == Type::BYTEA.oid() && !bytes.starts_with(b"\\x") => {
                    let message = format!("${number}: the text of a bytea must start with \\x");
                    return Err(Failure::new(failure::INVALID_VALUE, message));
                }
                false
                    if oid == Type::UUID.oid()
                        && let Ok(uuid) = uuid::Uuid::try_parse_ascii(bytes) =>
                {
                    display(&mut text, uuid);
                }
                false => text.extend_from_slice(bytes),
            }
            utf8(&text).map(str::to_owned)
        });
        Ok(Parameter {
            oid,
            is_inferred: statement.are_inferred[number - 1],
            text: text.transpose()?,
        })
    });
    parameters.collect()
}

fn binary(out: &mut Vec<u8>, oid: u32, bytes: &[u8]) -> Option<()> {
    if let Some(element) = element_oid(oid) {
        return array(out, element, Reader(bytes));
    }
    let int = || bytes.try_into().ok().map(i32::from_be_bytes);
    let long = || bytes.try_into().ok().map(i64::from_be_bytes);
    let us = || long()?.checked_add(i64::from(EPOCH_DAYS) * DAY_US);
    match Type::from_oid(oid)? {
        Type::BOOL => display(out, u8::from_be_bytes(bytes.try_into().ok()?) != 0),
        Type::INT2 => display(out, i16::from_be_bytes(bytes.try_into().ok()?)),
        Type::INT4 => display(out, int()?),
        Type::OID => display(out, int()?.cast_unsigned()),
        Type::INT8 => display(out, long()?),
        Type::FLOAT4 => print::float(out, f32::from_bits(int()?.cast_unsigned())),
        Type::FLOAT8 => print::float(out, f64::from_bits(long()?.cast_unsigned())),
        Type::NUMERIC => numeric(out, bytes)?,
        Type::DATE => print::date(out, i64::from(int()?) + i64::from(EPOCH_DAYS), |_| {})?,
        Type::TIME => print::time(out, long().filter(|us| (0..DAY_US).contains(us))?),
        Type::TIMESTAMP => print::timestamp(out, us()?, None)?,
        Type::TIMESTAMPTZ => print::timestamp(out, us()?, Some(0))?,
        Type::INTERVAL => {
            let mut reader = Reader(bytes);
            let us = i64::from_be_bytes(reader.bytes().ok()?);
            let (days, months) = (reader.int().ok()?, reader.int().ok()?);
            reader.end(()).ok()?;
            display(
                out,
                format_args!("{months} months {days} days {us} microseconds"),
            );
        }
        Type::BYTEA => {
            out.extend_from_slice(b"\\x");
            print::hex(out, bytes);
        }
        Type::UUID => display(out, uuid::Uuid::from_slice(bytes).ok()?),
        Type::JSONB => out.extend_from_slice(bytes.strip_prefix(&[1])?),
        Type::TEXT | Type::VARCHAR | Type::BPCHAR | Type::NAME | Type::CHAR | Type::JSON => {
            out.extend_from_slice(bytes);
        }
        _ => return None,
    }
    Some(())
}

/// Writes the digits down to the last that is shown, and an exponent.
fn numeric(out: &mut Vec<u8>, bytes: &[u8]) -> Option<()> {
    let (words, []) = bytes.as_chunks() else {
        return None;
    };
    let ([count, weight, sign, scale], digits) = words.split_first_chunk()?;
    if usize::from(u16::from_be_bytes(*count)) != digits.len() {
        return None;
    }
    let start = match u16::from_be_bytes(*sign) {
        0 => "0.",
        0x4000 => "-0.",
        0xc000 => "NaN",
        0xd000 => "Infinity",
        0xf000 => "-Infinity",
        _ => return None,
    };
    display(out, start);
    if start.ends_with('.') {
        let (start, exponent) = (out.len(), 4 * (i32::from(i16::from_be_bytes(*weight)) + 1));
        for digit in digits {
            let digit = Some(u16::from_be_bytes(*digit)).filter(|digit| *digit < 10_000)?;
            display(out, format_args!("{digit:04}"));
        }
        let shown = usize::try_from(exponent + i32::from(u16::from_be_bytes(*scale))).ok();
        out.resize(
            start + shown.filter(|shown| *shown <= NUMERIC_DIGITS_MAX)?,
            b'0',
        );
        display(out, format_args!("e{exponent}"));
    }
    Some(())
}

fn array(out: &mut Vec<u8>, oid: u32, mut reader: Reader<'_>) -> Option<()> {
    let [dimensions, _has_nulls, _type] = [(); 3].map(|()| reader.int().ok());
    let count = match dimensions? {
        0 => 0,
        1 => [reader.int().ok()?, reader.int().ok()?][0],
        _ => return None,
    };
    out.push(b'{');
    for at in 0..count {
        out.extend((at > 0).then_some(b','));
        let start = out.len();
        match reader.value().ok()? {
            Some(bytes) => binary(out, oid, bytes).map(|()| print::quote_element(out, start))?,
            None => out.extend_from_slice(b"NULL"),
        }
    }
    out.push(b'}');
    reader.end(()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numerics_are_read_back_and_random_bytes_never_panic() {
        let mut random = fastrand::Rng::with_seed(1);
        let types: Vec<_> = (0..4_000)
            .filter(|oid| Type::from_oid(*oid).is_some())
            .collect();
        for _ in 0..1_000 {
            let (whole, fraction) = (random.i64(..) >> random.u8(..64), random.u32(..));
            let (text, mut bytes, mut read) = (format!("{whole}.{fraction}"), vec![], vec![]);
            crate::postgres::rows::numeric(&mut bytes, &text).unwrap();
            numeric(&mut read, &bytes).unwrap();
            assert_eq!(utf8(&read).unwrap().parse::<f64>(), text.parse());
            let length = random.choice([0, 1, 2, 4, 8, 12, 16, 28]).unwrap();
            let bytes: Vec<_> = (0..length)
                .filter_map(|_| random.choice([0, 0, 0, 1, 0x7f, 0x80, 0xff]))
                .collect();
            for oid in &types {
                let mut text = Vec::new();
                binary(&mut text, *oid, &bytes);
                assert!(text.len() <= 64 + NUMERIC_DIGITS_MAX + 4 * bytes.len());
            }
        }
    }
}
