//! One source map, ready for lookups.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::OnceLock;

use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, SeqAccess, Visitor};
use serde_json::value::RawValue;
use sourcemap::{DecodedMap, SourceMap};

use crate::functions::Lines;

/// The largest map.
pub const MAP_BYTES_MAX: usize = 48 << 20;
/// The memory of a position, a name or a source while it is decoded, without its text.
const ITEM_BYTES: usize = 72;
/// The memory of a list, an object or a member while it is decoded. The library also keeps unknown ones.
const NODE_BYTES: usize = 256;
/// The memory of a line of source code, once a frame is in its file.
const LINE_BYTES: usize = 24;

/// The reason why a file is not a source map or a bundle of them.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidMap(pub(crate) String);

/// A decoded map.
pub struct Map {
    decoded: DecodedMap,
    /// By the address of the text.
    sources: BTreeMap<usize, OnceLock<Lines>>,
}

/// A position in the original code.
pub(crate) struct Place<'a> {
    pub(crate) source: &'a str,
    /// From 0, as is the column.
    pub(crate) line: u32,
    pub(crate) column: u32,
    /// The identifier at the position.
    pub(crate) name: Option<&'a str>,
    pub(crate) is_ignored: bool,
    pub(crate) code: Option<(&'a str, &'a Lines)>,
}

/// The members that decide whether a document is a map, and how much memory it takes.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Shape<'a> {
    mappings: Option<IgnoredAny>,
    source_root: Option<String>,
    #[serde(borrow)]
    sources: Option<&'a RawValue>,
    sections: Option<Sections>,
}

#[derive(Deserialize)]
struct Section<'a> {
    #[serde(borrow)]
    map: Shape<'a>,
}

/// The sum of [`Shape::root_bytes`] for a list of sections, which are not kept meanwhile.
struct Sections(usize);

impl<'de> Deserialize<'de> for Sections {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_seq(Self(0))
    }
}

impl<'de> Visitor<'de> for Sections {
    type Value = Self;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a list of sections")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Self, A::Error> {
        while let Some(Section { map }) = list.next_element()? {
            self.0 = self.0.saturating_add(map.root_bytes());
        }
        Ok(self)
    }
}

impl Shape<'_> {
    /// Each source is joined with a copy of the root, in a buffer that grows and is copied.
    fn root_bytes(&self) -> usize {
        let sources = self.sources.map_or("", RawValue::get);
        let count = 1 + sources.matches(',').count();
        let roots = (self.source_root.as_ref())
            .map_or(0, |root| root.len() * (count + 3) + 3 * sources.len());
        roots.saturating_add(self.sections.as_ref().map_or(0, |sections| sections.0))
    }
}

/// The number of lists, objects and members in JSON.
fn nodes(json: &[u8]) -> usize {
    let (mut bytes, mut is_in_text, mut nodes) = (json.iter(), false, 0);
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_text = !is_in_text,
            b'\\' => drop(bytes.next()),
            b'[' | b'{' | b':' if !is_in_text => nodes += 1,
            _ => {}
        }
    }
    nodes
}

/// Without a byte order mark, and the line that keeps browsers from running it as a script.
fn document(file: &[u8]) -> &[u8] {
    let file = file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file);
    file.strip_prefix(b")]}'").unwrap_or(file)
}

impl Map {
    /// An upper limit of the memory of a map while it is decoded, and afterwards.
    ///
    /// # Errors
    /// When the file is too large or no source map.
    pub fn memory_bytes(file: &[u8]) -> Result<usize, InvalidMap> {
        if file.len() > MAP_BYTES_MAX {
            return Err(InvalidMap(format!(
                "has {} bytes, limit {MAP_BYTES_MAX}",
                file.len()
            )));
        }
        let shape: Shape<'_> = serde_json::from_slice(document(file))
            .map_err(|error| InvalidMap(format!("is not a source map: {error}")))?;
        if shape.mappings.is_none() && shape.sections.is_none() {
            return Err(InvalidMap(
                "is not a source map: it has no `mappings`".to_owned(),
            ));
        }
        let count = |wanted: &[u8]| file.iter().filter(|byte| wanted.contains(byte)).count();
        let parts = 2 * file.len() + ITEM_BYTES * count(b",;") + LINE_BYTES * count(b"\\");
        // The library keeps all numbers of one position, however many it has.
        let words = file.split(|byte| !byte.is_ascii_alphanumeric() && !b"+/".contains(byte));
        let parts = parts + 16 * words.map(<[u8]>::len).max().unwrap_or(0);
        Ok((parts + NODE_BYTES * nodes(file)).saturating_add(shape.root_bytes()))
    }

    /// Decodes a file, after [`Self::memory_bytes`] has accepted it.
    ///
    /// # Errors
    /// When it is damaged.
    pub fn decode(file: &[u8]) -> Result<Self, InvalidMap> {
        let decoded = sourcemap::decode_slice(document(file))
            .map_err(|error| InvalidMap(format!("is damaged: {error}")))?;
        let mut sources = BTreeMap::new();
        each_map(&decoded, &mut |map| {
            let texts = map.source_contents().flatten();
            sources.extend(texts.map(|text| (text.as_ptr().addr(), OnceLock::new())));
        });
        Ok(Self { decoded, sources })
    }

    /// The id that ties it to its script.
    #[must_use]
    pub fn debug_id(&self) -> Option<String> {
        self.decoded.debug_id().map(|id| id.to_string())
    }

    /// Whether it has sources, but the text of none.
    #[must_use]
    pub fn lacks_code(&self) -> bool {
        let mut has_sources = false;
        each_map(&self.decoded, &mut |map| {
            has_sources |= map.get_source_count() > 0;
        });
        has_sources && self.sources.is_empty()
    }

    /// The origin of a position in the script. Both count from 0.
    pub(crate) fn place(&self, line: u32, column: u32) -> Option<Place<'_>> {
        let token = lookup(&self.decoded, line, column)?;
        let (map, id) = (token.sourcemap(), token.get_src_id());
        let code = map.get_source_contents(id).and_then(|text| {
            let lines = self.sources.get(&text.as_ptr().addr())?;
            Some((text, lines.get_or_init(|| Lines::of(text))))
        });
        Some(Place {
            source: token.get_source()?,
            line: token.get_src_line(),
            column: token.get_raw_token().src_col,
            name: token.get_name(),
            is_ignored: map.ignore_list().any(|ignored| *ignored == id),
            code,
        })
    }
}

/// The library also returns the last position of an earlier line, which belongs to other code.
fn lookup(map: &DecodedMap, line: u32, column: u32) -> Option<sourcemap::Token<'_>> {
    let DecodedMap::Index(index) = map else {
        return map
            .lookup_token(line, column)
            .filter(|token| token.get_dst_line() == line);
    };
    let section = index
        .sections()
        .take_while(|section| section.get_offset() <= (line, column))
        .last()?;
    let (first_line, first_column) = section.get_offset();
    let column = if line == first_line {
        column - first_column
    } else {
        column
    };
    lookup(section.get_sourcemap()?, line - first_line, column)
}

fn each_map(map: &DecodedMap, visit: &mut impl FnMut(&SourceMap)) {
    match map {
        DecodedMap::Regular(map) => visit(map),
        DecodedMap::Hermes(map) => visit(map),
        DecodedMap::Index(index) => {
            for map in index
                .sections()
                .filter_map(|section| section.get_sourcemap())
            {
                each_map(map, visit);
            }
        }
    }
}
