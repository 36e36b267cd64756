//! Functions of texts, of regular expressions, and between texts and arrays.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex_automata::util::captures::Captures;

use super::Entry;
use crate::error::{Result, fail, invalid};
use crate::row::{Row, Value, ok, spent};
use crate::{array_literal, print, regexes};

#[rustfmt::skip]
pub(super) const ALL: &[Entry] = &[
    ("||", "text text -> text", None),
    ("length char_length character_length octet_length bit_length ascii", "text -> int4", None),
    ("length octet_length", "bytea -> int4", Some(|row| ok(i64::try_from(row.bytes(0).len()).ok()))),
    ("reverse md5", "text -> text", None),
    ("md5", "bytea -> text", None),
    ("btrim ltrim rtrim", "text -> text; text text -> text", None),
    ("left right repeat", "text int4 -> text", None),
    ("lpad rpad", "text int4 -> text; text int4 text -> text", None),
    ("strpos", "text text -> int4", None),
    ("starts_with", "text text -> bool", None),
    ("upper", "text -> text", Some(|row| ok(String::from_iter(row.text(0).chars().map(upper))))),
    ("lower", "text -> text", Some(|row| ok(String::from_iter(row.text(0).chars().map(lower))))),
    ("initcap", "text -> text", Some(|row| {
        let before = std::iter::once(' ').chain(row.text(0).chars());
        let cased = |(before, own): (char, char)| if before.is_alphabetic() || before.is_ascii_digit() { lower(own) } else { upper(own) };
        ok(String::from_iter(before.zip(row.text(0).chars()).map(cased)))
    })),
    ("chr", "int4 -> text", Some(|row| match u32::try_from(row.int(0)).ok().and_then(char::from_u32) {
        Some(character) if character != '\0' => ok(character.to_string()),
        _ => fail(format!("no character has the code {}", row.int(0))),
    })),
    ("to_hex", "int4 -> text", Some(|row| ok(format!("{:x}", row.int(0) & 0xffff_ffff)))),
    ("to_hex", "int8 -> text", Some(|row| ok(format!("{:x}", row.int(0))))),
    ("replace", "text text text -> text", Some(|row| match row.text(1) {
        "" => ok(row.text(0)),
        from => ok(row.text(0).replace(from, row.text(2))),
    })),
    ("translate", "text text text -> text", Some(translate)),
    ("split_part", "text text int4 -> text", Some(split_part)),
    ("substr substring", "text int4 -> text", Some(|row| ok(characters(row.text(0), row.int(1), i64::MAX)))),
    ("substr substring", "text int4 int4 -> text", Some(|row| match row.int(2) {
        ..0 => fail("the length of a substring must not be negative"),
        count => ok(characters(row.text(0), row.int(1), row.int(1) + count)),
    })),
    ("overlay", "text text int4 -> text; text text int4 int4 -> text", Some(overlay)),

    ("_regex", "text text -> text", Some(|row| ok(regexes::translate(row.text(0), row.text(1))?))),
    ("substring", "text text -> text", Some(|row| ok(groups(row, "")?.and_then(|all| all.into_iter().next()?)))),
    ("substring", "text text text -> text", Some(|_| fail("substring is not supported with an escape; use substring(text FROM 'regular expression')"))),
    ("regexp_match", "text text -> text[]; text text text -> text[]", Some(|row| Ok(groups(row, one_match(row)?)?.map_or(Value::Null, Value::Texts)))),
    ("regexp_like", "text text -> bool; text text text -> bool", Some(|row| ok(groups(row, one_match(row)?)?.is_some()))),
    ("regexp_replace", "text text text -> text; text text text text -> text", Some(regexp_replace)),
    ("regexp_count", "text text -> int4", Some(|row| {
        let mut count = 0;
        row.matches("g", |_| count += 1)?;
        ok(count)
    })),
    ("regexp_replace", "text text text int4 -> text", Some(|_| fail("regexp_replace is not supported with a position"))),

    ("encode", "bytea text -> text", Some(encode)),
    ("decode", "text text -> bytea", Some(decode)),
    ("string_to_array", "text text text -> text[]", Some(|row| {
        let null = row.text(2);
        Ok(Value::Texts(parts(row).map(|part| (part != null).then(|| part.into())).collect()))
    })),
    ("string_to_array", "text text -> text[]", Some(|row| Ok(Value::Texts(parts(row).map(|part| Some(part.into())).collect())))),
    ("array_to_string", "text[] text -> text", Some(|row| ok(Vec::from_iter(row.texts(0).flatten()).join(row.text(1))))),
    ("array_to_string", "text[] text text -> text", Some(|row| ok(Vec::from_iter(row.texts(0).map(|text| text.unwrap_or(row.text(2)))).join(row.text(1))))),
    ("_array", "text -> text[]", Some(|row| Ok(Value::Texts(array_literal::parse(row.text(0))?.into_iter().map(|text| text.map(Cow::from)).collect())))),
    ("_array_text", "text[] -> text", Some(array_text)),
    ("_sent", "bool -> text", Some(|row| ok(crate::casts::text(row, 0)?))),
    ("_uuid", "text -> text", Some(|row| {
        ok(uuid::Uuid::try_parse(row.text(0)).ok().ok_or_else(|| invalid("uuid", row.text(0), "32 hexadecimal digits"))?.to_string())
    })),
];

/// Each character stays one: `ß` has no upper case.
fn upper(character: char) -> char {
    let mut all = character.to_uppercase();
    all.next().filter(|_| all.len() == 0).unwrap_or(character)
}

fn lower(character: char) -> char {
    character.to_lowercase().next().unwrap_or(character)
}

/// The characters from one position, counted from 1, to before another.
fn characters(text: &str, from: i64, to: i64) -> &str {
    let start = |position: i64| {
        let skipped = usize::try_from(position - 1).unwrap_or(0);
        text.char_indices()
            .nth(skipped)
            .map_or(text.len(), |(at, _)| at)
    };
    &text[start(from)..start(to.max(from))]
}

fn overlay<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let (text, new, from) = (row.text(0), row.text(1), row.int(2));
    let count = match row.types.len() {
        4 => row.int(3),
        _ => i64::try_from(new.chars().count()).unwrap_or(0),
    };
    if from < 1 || from + count > i32::MAX.into() {
        return fail(format!(
            "overlay cannot replace {count} characters from the position {from}"
        ));
    }
    ok([
        characters(text, 1, from),
        new,
        characters(text, from + count, i64::MAX),
    ]
    .concat())
}

fn translate<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let new = row.text(2).chars().map(Some).chain(std::iter::repeat(None));
    let mut pairs = Vec::from_iter(row.text(1).chars().zip(new));
    pairs.sort_by_key(|(old, _)| *old);
    pairs.dedup_by_key(|(old, _)| *old);
    let translated = |own| {
        pairs
            .binary_search_by_key(&own, |(old, _)| *old)
            .map_or(Some(own), |at| pairs[at].1)
    };
    ok(String::from_iter(
        row.text(0).chars().filter_map(translated),
    ))
}

/// The parts of the first argument between the second. An empty text has none.
fn parts<'a>(row: &Row<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    let (text, delimiter) = (row.text(0), row.text(1));
    let count = match (text, delimiter) {
        ("", _) => 0,
        (_, "") => 1,
        _ => usize::MAX,
    };
    text.splitn(count, delimiter).map(spent)
}

fn split_part<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let at = match row.int(2) {
        0 => return fail("the parts of split_part are counted from 1 or -1"),
        from_end @ ..0 => i64::try_from(parts(row).count()).unwrap_or(0) + from_end,
        number => number - 1,
    };
    ok(usize::try_from(at)
        .ok()
        .and_then(|at| parts(row).nth(at))
        .unwrap_or_default())
}

fn one_match<'a>(row: &Row<'a>) -> Result<&'a str> {
    match row.optional_text(2) {
        flags if flags.contains('g') => fail("only regexp_replace has the flag g"),
        flags => Ok(flags),
    }
}

/// The groups of the first match, or all of it if the pattern has none.
fn groups<'a>(row: &Row<'a>, flags: &str) -> Result<Option<Vec<Option<Cow<'a, str>>>>> {
    let mut all = None;
    let text = row.text(0);
    row.matches(flags, |found| {
        let spans = found.iter().skip(usize::from(found.group_len() > 1));
        all = Some(spans.map(|span| Some(text[span?.range()].into())).collect());
    })?;
    Ok(all)
}

fn regexp_replace<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let (text, mut out, mut copied) = (row.text(0), String::new(), 0);
    row.matches(row.optional_text(3), |found: &Captures| {
        let group = |number| {
            found
                .get_group(number)
                .map_or("", |span| &text[span.range()])
        };
        let whole = found
            .get_group(0)
            .map(|span| span.range())
            .unwrap_or_default();
        out.push_str(&text[std::mem::replace(&mut copied, whole.end)..whole.start]);
        let mut characters = row.text(2).chars().peekable();
        while let Some(character) = characters.next() {
            match characters
                .next_if(|next| character == '\\' && matches!(next, '1'..='9' | '&' | '\\'))
            {
                Some('\\') | None => out.push(character),
                Some(number) => out.push_str(group(number.to_digit(10).unwrap_or(0) as usize)),
            }
        }
    })?;
    ok(out + &text[copied..])
}

fn encode<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    /// The bytes of a line of base64.
    const LINE_BYTES: usize = 57;
    let mut out = Vec::new();
    match row.text(1) {
        "hex" => print::hex(&mut out, row.bytes(0)),
        "base64" => {
            for line in row.bytes(0).chunks(LINE_BYTES) {
                out.extend(
                    STANDARD
                        .encode(line)
                        .bytes()
                        .chain((line.len() == LINE_BYTES).then_some(b'\n')),
                );
            }
        }
        other => {
            return fail(format!(
                "the encoding {other:.20} is not supported; use hex or base64"
            ));
        }
    }
    ok(String::from_utf8(out).ok())
}

fn decode<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let bytes = match row.text(1) {
        "hex" => crate::casts::bytes(&format!("\\x{}", row.text(0))),
        "base64" => STANDARD.decode(row.text(0).replace('\n', "")).ok(),
        _ => None,
    };
    Ok(Value::Bytes(bytes.ok_or_else(|| {
        invalid("decode", row.text(0), "hex, or base64 with its padding")
    })?))
}

fn array_text<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    let mut out = vec![b'{'];
    for (at, text) in row.texts(0).enumerate() {
        out.extend((at > 0).then_some(b','));
        let start = out.len();
        out.extend_from_slice(text.unwrap_or("NULL").as_bytes());
        if text.is_some() {
            print::quote_element(&mut out, start);
        }
    }
    out.push(b'}');
    ok(String::from_utf8(out).ok())
}
