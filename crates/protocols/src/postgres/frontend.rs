//! Reads the bodies of clients' messages.
//!
//! pgwire's decoders panic on a short body, read on into the next message, and replace invalid UTF-8.

use super::cancel::Key;
use super::failure::{self, Failure};

const CANCEL_REQUEST: i32 = 80_877_102;

/// The first message of a connection.
#[derive(Debug)]
pub(super) enum Startup {
    Login(LoginRequest),
    Cancel(Key),
}

#[derive(Debug)]
pub(super) struct LoginRequest {
    pub(super) minor_version: i32,
    pub(super) parameters: Vec<(String, String)>,
}

#[derive(Debug, PartialEq)]
pub(super) enum Target<'a> {
    Statement(&'a str),
    Portal(&'a str),
}

#[derive(Debug, PartialEq)]
pub(super) struct Bind<'a> {
    pub(super) portal: &'a str,
    pub(super) statement: &'a str,
    pub(super) value_formats: Formats,
    pub(super) values: Vec<Option<&'a [u8]>>,
    pub(super) result_formats: Formats,
}

/// Whether each value is binary. One entry applies to all values, and none means text.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Formats(Vec<bool>);

impl Formats {
    pub(super) fn all(are_binary: bool) -> Self {
        Self(vec![are_binary])
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.len()
    }

    pub(super) fn of(&self, count: usize) -> Result<Vec<bool>, Failure> {
        match self.0[..] {
            [] => Ok(vec![false; count]),
            [all] => Ok(vec![all; count]),
            _ if self.0.len() == count => Ok(self.0.clone()),
            _ => Err(Failure::new(
                failure::PROTOCOL_VIOLATION,
                format!("Bind has {} formats for {count} values", self.0.len()),
            )),
        }
    }
}

#[derive(Debug, PartialEq)]
pub(super) enum Message<'a> {
    Password(&'a str),
    Query(&'a str),
    Parse {
        name: &'a str,
        sql: &'a str,
        types: Vec<u32>,
    },
    Bind(Bind<'a>),
    Describe(Target<'a>),
    Execute {
        portal: &'a str,
        /// Without a limit if it is not positive.
        rows_max: i32,
    },
    Close(Target<'a>),
    Flush,
    Sync,
    Terminate,
}

/// The unread part of a message or of a binary value.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

fn malformed(what: impl std::fmt::Display) -> Failure {
    Failure::new(
        failure::PROTOCOL_VIOLATION,
        format!("malformed message: {what}"),
    )
}

pub(super) fn utf8(bytes: &[u8]) -> Result<&str, Failure> {
    str::from_utf8(bytes).map_err(|error| {
        Failure::new(
            failure::INVALID_ENCODING,
            format!("a text is not UTF-8: {error}"),
        )
    })
}

impl<'a> Reader<'a> {
    pub(super) fn bytes<const N: usize>(&mut self) -> Result<[u8; N], Failure> {
        let split = self.0.split_first_chunk();
        let (bytes, rest) = split.ok_or_else(|| malformed("it is too short"))?;
        self.0 = rest;
        Ok(*bytes)
    }

    pub(super) fn int(&mut self) -> Result<i32, Failure> {
        self.bytes().map(i32::from_be_bytes)
    }

    /// A value after its length, which is -1 for NULL.
    pub(super) fn value(&mut self) -> Result<Option<&'a [u8]>, Failure> {
        let length = self.int()?;
        if length == -1 {
            return Ok(None);
        }
        let value = usize::try_from(length).ok();
        let value = value.and_then(|length| self.0.split_off(..length));
        value
            .map(Some)
            .ok_or_else(|| malformed(format_args!("a value has the length {length}")))
    }

    fn text(&mut self) -> Result<&'a str, Failure> {
        let end = self.0.iter().position(|byte| *byte == 0);
        let (text, rest) = (self.0).split_at(end.ok_or_else(|| malformed("a text has no end"))?);
        self.0 = &rest[1..];
        utf8(text)
    }

    fn list<T>(&mut self, item: fn(&mut Self) -> Result<T, Failure>) -> Result<Vec<T>, Failure> {
        let count = u16::from_be_bytes(self.bytes()?);
        (0..count).map(|_| item(self)).collect()
    }

    fn formats(&mut self) -> Result<Formats, Failure> {
        let formats = self.list(|reader| match i16::from_be_bytes(reader.bytes()?) {
            code @ (0 | 1) => Ok(code == 1),
            code => Err(malformed(format_args!("the format {code} is not 0 or 1"))),
        });
        formats.map(Formats)
    }

    fn target(&mut self) -> Result<Target<'a>, Failure> {
        match self.bytes()? {
            [b'S'] => self.text().map(Target::Statement),
            [b'P'] => self.text().map(Target::Portal),
            _ => Err(malformed("the target is not S or P")),
        }
    }

    pub(super) fn end<T>(&self, read: T) -> Result<T, Failure> {
        match self.0.len() {
            0 => Ok(read),
            left => Err(malformed(format_args!("{left} bytes are left over"))),
        }
    }
}

pub(super) fn startup(body: &[u8]) -> Result<Startup, Failure> {
    let mut reader = Reader(body);
    let version = reader.int()?;
    if version == CANCEL_REQUEST {
        let key = [reader.int()?, reader.int()?];
        return reader.end(Startup::Cancel(key));
    }
    let (major, minor_version) = (version >> 16, version & 0xffff);
    if major != 3 {
        let message = format!("protocol {major}.{minor_version} is not supported; use 3.0");
        return Err(Failure::new(failure::NOT_SUPPORTED, message));
    }
    let mut parameters = Vec::new();
    while let name = reader.text()?
        && !name.is_empty()
    {
        parameters.push((name.to_owned(), reader.text()?.to_owned()));
    }
    reader.end(Startup::Login(LoginRequest {
        minor_version,
        parameters,
    }))
}

pub(super) fn message(kind: u8, body: &[u8]) -> Result<Message<'_>, Failure> {
    let mut reader = Reader(body);
    let message = match kind {
        b'p' => Message::Password(reader.text()?),
        b'Q' => Message::Query(reader.text()?),
        b'P' => Message::Parse {
            name: reader.text()?,
            sql: reader.text()?,
            types: reader.list(|reader| reader.bytes().map(u32::from_be_bytes))?,
        },
        b'B' => Message::Bind(Bind {
            portal: reader.text()?,
            statement: reader.text()?,
            value_formats: reader.formats()?,
            values: reader.list(Reader::value)?,
            result_formats: reader.formats()?,
        }),
        b'D' => Message::Describe(reader.target()?),
        b'E' => Message::Execute {
            portal: reader.text()?,
            rows_max: reader.int()?,
        },
        b'C' => Message::Close(reader.target()?),
        b'H' => Message::Flush,
        b'S' => Message::Sync,
        b'X' => Message::Terminate,
        _ => {
            let message = format!("messages of type {} are not supported", kind.escape_ascii());
            return Err(Failure::new(failure::PROTOCOL_VIOLATION, message).fatal());
        }
    };
    reader.end(message)
}

#[cfg(test)]
mod tests {
    use bytes::{Bytes, BytesMut};
    use pgwire::messages::{Message as _, extendedquery};

    use super::*;

    #[test]
    fn binds_of_pgwire_are_read_and_damaged_ones_never_panic() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2_000 {
            let values: Vec<_> = (0..random.usize(..4))
                .map(|_| {
                    (random.bool()).then(|| Bytes::from(vec![random.u8(..); random.usize(..5)]))
                })
                .collect();
            let name = Some("ü".to_owned());
            let sent = extendedquery::Bind::new(None, name, vec![1], values.clone(), vec![0, 1]);
            let mut body = BytesMut::new();
            sent.encode_body(&mut body).unwrap();
            let expected = Bind {
                portal: "",
                statement: "ü",
                value_formats: Formats(vec![true]),
                values: values.iter().map(Option::as_deref).collect(),
                result_formats: Formats(vec![false, true]),
            };
            assert_eq!(message(b'B', &body), Ok(Message::Bind(expected)));
            let at = random.usize(..body.len());
            assert!(message(b'B', &body[..at]).is_err());
            body[at] = random.u8(..);
            b"pQPBDECHSX"
                .iter()
                .for_each(|kind| drop(message(*kind, &body)));
            drop(startup(&[&[0, 3, 0, 0], &body[..]].concat()));
        }
    }
}
