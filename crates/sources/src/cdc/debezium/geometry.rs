//! Well-known binary (ISO and PostGIS's extended form) as well-known text.

use std::fmt::Write as _;

use watershed_schema::limits::{NESTING_MAX, RECORD_BYTES_MAX};

const NAMES: [&str; 7] = [
    "POINT",
    "LINESTRING",
    "POLYGON",
    "MULTIPOINT",
    "MULTILINESTRING",
    "MULTIPOLYGON",
    "GEOMETRYCOLLECTION",
];
/// The flags of the extended form.
const HAS_Z: u32 = 1 << 31;
const HAS_M: u32 = 1 << 30;
const HAS_SRID: u32 = 1 << 29;

/// Returns text such as `SRID=4326;POINT(1 2)`, or `None` for curves and invalid input.
pub(super) fn text(wkb: &[u8], srid: Option<i64>) -> Option<String> {
    let out = srid
        .filter(|srid| *srid != 0)
        .map(|srid| format!("SRID={srid};"))
        .unwrap_or_default();
    let mut reader = Reader {
        rest: wkb,
        is_big_endian: false,
        out,
    };
    reader.geometry(true, 0)?;
    reader.rest.is_empty().then_some(reader.out)
}

struct Reader<'a> {
    rest: &'a [u8],
    is_big_endian: bool,
    out: String,
}

impl Reader<'_> {
    /// The next number, in little-endian order.
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk()?;
        let mut bytes = *bytes;
        self.rest = rest;
        if self.is_big_endian {
            bytes.reverse();
        }
        (self.out.len() <= RECORD_BYTES_MAX).then_some(bytes)
    }

    fn geometry(&mut self, is_named: bool, depth: usize) -> Option<()> {
        self.is_big_endian = self.take()? == [0];
        let code = u32::from_le_bytes(self.take()?);
        if code & HAS_SRID != 0 {
            self.take::<4>()?;
        }
        let (iso, kind) = ((code & 0xffff) / 1000, (code & 0xffff) % 1000);
        let (suffix, dimensions) = match (
            code & HAS_Z != 0 || iso & 1 != 0,
            code & HAS_M != 0 || iso & 2 != 0,
        ) {
            (false, false) => ("", 2),
            (true, false) => (" Z ", 3),
            (false, true) => (" M ", 3),
            (true, true) => (" ZM ", 4),
        };
        let name = NAMES
            .get(kind.checked_sub(1)? as usize)
            .filter(|_| depth <= NESTING_MAX)?;
        if is_named {
            self.out.extend([name, suffix]);
        }
        match kind {
            1 => self.point(dimensions),
            2 => self.list(|line| line.coordinates(dimensions)),
            3 => self.list(|polygon| polygon.list(|ring| ring.coordinates(dimensions))),
            _ => self.list(|collection| collection.geometry(kind == 7, depth + 1)),
        }
    }

    fn point(&mut self, dimensions: usize) -> Option<()> {
        let start = self.out.len();
        self.out.push('(');
        self.coordinates(dimensions)?;
        self.out.push(')');
        if self.out[start..].starts_with("(NaN NaN") {
            self.out.truncate(start);
            self.empty();
        }
        Some(())
    }

    fn list(&mut self, item: impl Fn(&mut Self) -> Option<()>) -> Option<()> {
        let count = u32::from_le_bytes(self.take()?);
        for index in 0..count {
            self.out.push(if index == 0 { '(' } else { ',' });
            item(self)?;
        }
        if count == 0 {
            self.empty();
        } else {
            self.out.push(')');
        }
        Some(())
    }

    fn empty(&mut self) {
        if self.out.ends_with(char::is_alphabetic) {
            self.out.push(' ');
        }
        self.out.push_str("EMPTY");
    }

    fn coordinates(&mut self, dimensions: usize) -> Option<()> {
        for index in 0..dimensions {
            let number = f64::from_le_bytes(self.take()?);
            write!(self.out, "{}{number}", if index == 0 { "" } else { " " }).ok()?;
        }
        Some(())
    }
}
