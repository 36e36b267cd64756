//! `COPY … TO STDOUT`: its options, and its rows as `CopyData` messages.

use bytes::{Buf as _, BufMut as _};

use super::failure::{self, Failure};
use super::lexer::{Tokens, unquoted};

const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// The most tokens after the query.
const OPTION_TOKENS_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Format {
    Text,
    Csv,
    Binary,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Options {
    pub(super) format: Format,
    has_header: bool,
    delimiter: u8,
    null: String,
}

/// The query of a `COPY`, and its options.
pub(super) fn parse(sql: &str) -> Result<(String, Options), Failure> {
    let mut tokens = Tokens(sql);
    let offset = |tokens: &Tokens<'_>| sql.len() - tokens.0.len();
    let start = tokens.next().map_or(0, |_| offset(&tokens));
    // The first pair of parentheses outside others has the query, or the columns of a table.
    let (mut depth, mut inner) = (0_usize, None);
    let end = loop {
        let before = offset(&tokens);
        match tokens.next() {
            Some("(") => {
                depth += 1;
                inner.get_or_insert(before..before);
            }
            Some(")") if depth > 0 => {
                depth -= 1;
                inner = inner.map(|inner| inner.start..before);
            }
            Some(word) if depth == 0 && word.eq_ignore_ascii_case("from") => {
                return Err(Failure::new(
                    failure::READ_ONLY,
                    "COPY FROM: this connection only reads",
                ));
            }
            Some(word) if depth > 0 || !word.eq_ignore_ascii_case("to") => {}
            _ => break before,
        }
    };
    let rest = Vec::from_iter(
        tokens
            .take(OPTION_TOKENS_MAX + 1)
            .filter(|token| !matches!(*token, "(" | ")" | ",")),
    );
    let options = match rest.split_first() {
        Some((target, rest))
            if target.eq_ignore_ascii_case("stdout") && rest.len() < OPTION_TOKENS_MAX / 2 =>
        {
            options(rest)
        }
        _ => None,
    };
    let options = options.ok_or_else(|| {
        let message = "COPY: only TO STDOUT is supported, with the options FORMAT, HEADER, DELIMITER and NULL";
        Failure::new(failure::NOT_SUPPORTED, message)
    })?;
    let Some(inner) = inner else {
        return Ok((format!("SELECT * FROM {}", &sql[start..end]), options));
    };
    let mut content = Tokens(&sql[inner.clone()]);
    content.next();
    let query = match Tokens(&sql[start..inner.start]).next() {
        None => content.0.to_owned(),
        Some(_) => format!("SELECT {} FROM {}", content.0, &sql[start..inner.start]),
    };
    Ok((query, options))
}

/// Reads both the form in parentheses and the older one.
fn options(tokens: &[&str]) -> Option<Options> {
    let (mut format, mut has_header, mut delimiter, mut null) = (Format::Text, false, None, None);
    let mut tokens = tokens
        .iter()
        .filter(|token| !token.eq_ignore_ascii_case("as"))
        .peekable();
    let word = |token: &str| unquoted(token).map(|word| word.to_ascii_lowercase());
    while let Some(token) = tokens.next() {
        match &*word(token)? {
            "with" | "format" => {}
            "text" => format = Format::Text,
            "csv" => format = Format::Csv,
            "binary" => format = Format::Binary,
            "header" => {
                let value = tokens.next_if(|next| {
                    matches!(
                        word(next).as_deref(),
                        Some("true" | "on" | "1" | "false" | "off" | "0")
                    )
                });
                has_header = !matches!(
                    value.and_then(|value| word(value)).as_deref(),
                    Some("false" | "off" | "0")
                );
            }
            "delimiter" => match tokens.next()? {
                tab if tab.eq_ignore_ascii_case(r"E'\t'") => delimiter = Some(b'\t'),
                other => {
                    delimiter = Some(<[u8; 1]>::try_from(unquoted(other)?.as_bytes()).ok()?[0]);
                }
            },
            "null" => {
                null = Some(
                    unquoted(tokens.next()?)
                        .filter(|text| text.len() <= 64 && !text.contains(['\r', '\n', '"']))?,
                );
            }
            _ => return None,
        }
    }
    let is_valid = format != Format::Binary || !has_header && delimiter.is_none() && null.is_none();
    let (usual_delimiter, usual_null) = if format == Format::Csv {
        (b',', "")
    } else {
        (b'\t', r"\N")
    };
    let (delimiter, null) = (
        delimiter.unwrap_or(usual_delimiter),
        null.unwrap_or_else(|| usual_null.to_owned()),
    );
    let is_clear = !delimiter.is_ascii_alphanumeric()
        && !b"\r\n\\.\"".contains(&delimiter)
        && !null.as_bytes().contains(&delimiter);
    (is_valid && is_clear).then_some(Options {
        format,
        has_header,
        delimiter,
        null,
    })
}

fn message(out: &mut Vec<u8>, kind: u8, body: impl FnOnce(&mut Vec<u8>)) -> Option<()> {
    out.push(kind);
    super::rows::with_length(out, 4, |out| {
        body(out);
        Some(())
    })
}

impl Options {
    /// `CopyOutResponse`, and the header of a text.
    pub(super) fn begin(&self, names: &[&str]) -> Option<Vec<u8>> {
        let (mut out, is_binary, count) = (
            Vec::new(),
            self.format == Format::Binary,
            i16::try_from(names.len()).ok()?,
        );
        message(&mut out, b'H', |out| {
            out.push(is_binary.into());
            out.put_i16(count);
            names.iter().for_each(|_| out.put_i16(is_binary.into()));
        })?;
        if self.has_header {
            message(&mut out, b'd', |out| {
                self.line(
                    out,
                    names.iter().map(|name| Some(name.as_bytes())),
                    names.len(),
                );
            })?;
        }
        Some(out)
    }

    /// Turns `DataRow` messages into as many of `CopyData`. Clients expect the binary signature in the first.
    pub(super) fn rows(&self, mut rows: &[u8], mut is_first: bool) -> Option<Vec<u8>> {
        let mut out = Vec::with_capacity(rows.len());
        while let Some(mut length) = rows.get(1..5) {
            let mut row = rows.split_off(..1 + length.get_u32() as usize)?.get(5..)?;
            message(&mut out, b'd', |out| {
                if self.format == Format::Binary {
                    out.extend_from_slice(if std::mem::take(&mut is_first) {
                        SIGNATURE
                    } else {
                        &[]
                    });
                    return out.extend_from_slice(row);
                }
                let count = usize::from(row.get_u16());
                let mut field = |_| {
                    usize::try_from(row.get_i32())
                        .ok()
                        .and_then(|bytes| row.split_off(..bytes))
                };
                self.line(out, (0..count).map(&mut field), count);
            })?;
        }
        Some(out)
    }

    /// The end of the data, and `CopyDone`.
    pub(super) fn end(&self, has_rows: bool) -> Vec<u8> {
        let mut out = Vec::new();
        if self.format == Format::Binary {
            message(&mut out, b'd', |out| {
                out.extend([if has_rows { &[] } else { SIGNATURE }, &[0xff, 0xff]].concat());
            });
        }
        message(&mut out, b'c', |_| {});
        out
    }

    fn line<'a>(
        &self,
        out: &mut Vec<u8>,
        fields: impl Iterator<Item = Option<&'a [u8]>>,
        count: usize,
    ) {
        for (at, field) in fields.enumerate() {
            out.extend((at > 0).then_some(self.delimiter));
            match (field, self.format) {
                (None, _) => out.extend_from_slice(self.null.as_bytes()),
                (Some(text), Format::Csv) => {
                    let is_special =
                        |byte: &u8| *byte == self.delimiter || b"\"\r\n".contains(byte);
                    let is_quoted = text == self.null.as_bytes()
                        || count == 1 && text == b"\\."
                        || text.iter().any(is_special);
                    out.extend(is_quoted.then_some(b'"'));
                    out.extend(text.iter().flat_map(|byte| {
                        std::iter::repeat_n(*byte, 1 + usize::from(*byte == b'"'))
                    }));
                    out.extend(is_quoted.then_some(b'"'));
                }
                (Some(text), _) => text.iter().for_each(|&byte| match byte {
                    8..=13 => out.extend([b'\\', b"btnvfr"[usize::from(byte - 8)]]),
                    _ if byte == b'\\' || byte == self.delimiter => out.extend([b'\\', byte]),
                    _ => out.push(byte),
                }),
            }
        }
        out.push(b'\n');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_is_taken_as_written_and_other_words_never_panic() {
        let words = Vec::from_iter(
            "( ) , ' \" TO to STDOUT FROM csv binary HEADER NULL DELIMITER ü -- t".split(' '),
        );
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..5_000 {
            let text = Vec::from_iter(
                (0..random.usize(..8)).filter_map(|_| random.choice(&words).copied()),
            )
            .join(" ");
            drop(parse(&format!("COPY {text}")));
            let query = format!("SELECT ({}) FROM t", watershed_schema::sql::literal(&text));
            let (read, options) = parse(&format!(
                "copy /**/ ({query}) To stdout (FORMAT \"csv\", HEADER)"
            ))
            .unwrap();
            assert_eq!(
                (read, options.format, options.has_header),
                (query, Format::Csv, true)
            );
        }
    }
}
