//! Finds the files of a path, unpacks them, and recognises their format by their content.

mod columnar;
mod delimited;
pub(crate) mod ids;
mod json;
mod text;

use std::io::{self, Read, Seek as _};
use std::path::{Path, PathBuf};

use zip::ZipArchive;

use crate::error::Error;
use crate::record::{Each, Reading};

/// Most layers of compression.
const LAYERS_MAX: usize = 3;

/// A file, or a member of a zip archive.
#[derive(Clone, Debug)]
pub(crate) struct Input {
    pub(crate) path: PathBuf,
    member: Option<usize>,
    /// The name in messages.
    pub(crate) name: String,
}

/// Hidden files and the markers of Spark, Hadoop and macOS have no rows.
fn is_auxiliary(name: &str) -> bool {
    name.starts_with(['.', '_']) || name.eq_ignore_ascii_case("manifest.json")
}

/// The inputs at or below a path, in the order of their names.
pub(crate) fn inputs(path: &Path, name: &str, found: &mut Vec<Input>) -> Result<(), Error> {
    let named = |error: io::Error| Error::from(error).in_file(name);
    if !path.is_dir() {
        return members(path, name, found).map_err(|error| error.in_file(name));
    }
    let entries = path
        .read_dir()
        .map_err(named)?
        .map(|entry| Ok(entry?.file_name()));
    let mut entries: Vec<_> = entries.collect::<io::Result<_>>().map_err(named)?;
    entries.sort();
    for entry in entries
        .iter()
        .filter(|entry| !is_auxiliary(&entry.to_string_lossy()))
    {
        inputs(
            &path.join(entry),
            &Path::new(name).join(entry).to_string_lossy(),
            found,
        )?;
    }
    Ok(())
}

fn members(path: &Path, name: &str, found: &mut Vec<Input>) -> Result<(), Error> {
    let input = |member, name| Input {
        path: path.to_owned(),
        member,
        name,
    };
    let mut file = std::fs::File::open(path)?;
    if head(&mut file)? != b"PK\x03\x04" {
        found.push(input(None, name.to_owned()));
        return Ok(());
    }
    let mut archive = ZipArchive::new(file).map_err(Error::damaged)?;
    for index in 0..archive.len() {
        let member = archive.by_index_raw(index).map_err(Error::damaged)?;
        let inner = member.name().map_err(Error::damaged)?;
        if matches!(&*inner, "[Content_Types].xml" | "mimetype") {
            return Err(Error::damaged(
                "spreadsheets are not read; save the sheet as CSV",
            ));
        }
        if member.is_file() && !inner.split('/').any(is_auxiliary) {
            found.push(input(Some(index), format!("{name}/{inner}")));
        }
    }
    Ok(())
}

fn head(input: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    input.take(4).read_to_end(&mut head).map(|_| head)
}

impl Input {
    pub(crate) fn read(&self, reading: &mut Reading<'_>, each: Each<'_>) -> Result<(), Error> {
        let mut file = std::fs::File::open(&self.path)?;
        if let Some(index) = self.member {
            let mut archive = ZipArchive::new(file).map_err(Error::damaged)?;
            let mut member = archive.by_index(index).map_err(Error::damaged)?;
            return unpack(&mut member, LAYERS_MAX, reading, each);
        }
        if head(&mut file)? == b"PAR1" {
            return columnar::read(file, each);
        }
        file.rewind()?;
        unpack(&mut file, LAYERS_MAX, reading, each)
    }
}

fn unpack(
    input: &mut dyn Read,
    layers: usize,
    reading: &mut Reading<'_>,
    each: Each<'_>,
) -> Result<(), Error> {
    let head = head(input)?;
    let mut input = head.as_slice().chain(input);
    match head[..] {
        [0x1f, 0x8b, ..] if layers > 0 => unpack(
            &mut flate2::read::MultiGzDecoder::new(input),
            layers - 1,
            reading,
            each,
        ),
        [0x28, 0xb5, 0x2f, 0xfd] if layers > 0 => {
            unpack(&mut zstd::Decoder::new(input)?, layers - 1, reading, each)
        }
        [b'P', b'A', b'R', b'1'] => {
            let mut file = tempfile::tempfile()?;
            io::copy(&mut input, &mut file)?;
            columnar::read(file, each)
        }
        [b'B', b'Z', b'h', b'1'..=b'9']
        | [0xfd, b'7', b'z', b'X']
        | [b'P', b'K', 3, 4]
        | [0xd0, 0xcf, 0x11, 0xe0] => Err(Error::damaged(
            "this format is not read; use CSV, JSON or Parquet, plain or with gzip, zstd or one zip",
        )),
        _ => read_text(&mut input, reading, each),
    }
}

fn read_text(input: &mut dyn Read, reading: &mut Reading<'_>, each: Each<'_>) -> Result<(), Error> {
    let mut text = text::Text::new(input, reading.encoding)?;
    let start = text.start()?;
    match start.trim_start().as_bytes() {
        [] => {}
        [b'{' | b'[', ..] => json::read(&mut text, &start, each)?,
        _ => delimited::read(&mut text, &start, reading, each)?,
    }
    if let Some(name) = text.guessed() {
        reading.notes.push(format!(
            "not UTF-8, read as {name}; --encoding sets another"
        ));
    }
    Ok(())
}
