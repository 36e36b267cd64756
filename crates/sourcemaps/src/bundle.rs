//! The artifact bundles that Sentry's tools upload: a ZIP archive with `manifest.json`, perhaps after a short header.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Cursor, Read};

use serde::Deserialize;
use watershed_schema::limits::DECOMPRESSION_RATIO_MAX;
use zip::ZipArchive;

use crate::{Entry, InvalidMap, MAP_BYTES_MAX};

const MANIFEST_BYTES_MAX: usize = 8 << 20;
const FILES_MAX: usize = 20_000;
/// The signature of an entry of a ZIP archive's directory.
const DIRECTORY_ENTRY: &[u8] = b"PK\x01\x02";

#[derive(Deserialize)]
struct Manifest {
    #[serde(default)]
    release: Option<String>,
    #[serde(default)]
    project: Option<String>,
    files: BTreeMap<String, File>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct File {
    #[serde(rename = "type")]
    kind: String,
    url: String,
    headers: Headers,
}

#[derive(Default, Deserialize)]
#[serde(from = "BTreeMap<String, String>")]
struct Headers {
    map: Option<String>,
    debug_id: Option<String>,
}

impl From<BTreeMap<String, String>> for Headers {
    fn from(all: BTreeMap<String, String>) -> Self {
        let [map, debug_id] = ["sourcemap", "debug-id"].map(|name| {
            let found = all.iter().find(|(own, _)| own.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.clone())
        });
        Self { map, debug_id }
    }
}

/// Counts the bytes that are read, so that parsing can be interrupted.
struct Counted<'a>(&'a [u8]);

impl Read for Counted<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        watershed_work::spend(to.len());
        self.0.read(to)
    }
}

impl File {
    /// The URL without its origin.
    fn path(&self) -> &str {
        let path = self.url.split_once("://").map_or(&*self.url, |(_, rest)| {
            rest.split_once('/').map_or(rest, |(_, path)| path)
        });
        path.trim_start_matches(['~', '/'])
    }
}

/// An archive whose maps are read one at a time.
pub struct Bundle<B> {
    archive: ZipArchive<Cursor<B>>,
    /// Its maps, by their names in the archive. They have no file yet.
    pub maps: Vec<(String, Entry)>,
}

fn damaged(error: impl std::fmt::Display) -> InvalidMap {
    InvalidMap(format!("the bundle is damaged: {error}"))
}

impl<B: AsRef<[u8]>> Bundle<B> {
    /// Reads the manifest.
    ///
    /// # Errors
    /// When the archive is damaged, has too many files or too long names, or expands too much.
    pub fn open(bytes: B) -> Result<Self, InvalidMap> {
        let files = bytes
            .as_ref()
            .windows(4)
            .filter(|four| *four == DIRECTORY_ENTRY)
            .count();
        if files > FILES_MAX {
            return Err(InvalidMap(format!(
                "the bundle has {files} files, limit {FILES_MAX}"
            )));
        }
        // Files may overlap in an archive, so its size alone limits nothing.
        let unpacked_bytes_max = MAP_BYTES_MAX.max(DECOMPRESSION_RATIO_MAX * bytes.as_ref().len());
        let mut bundle = Self {
            archive: ZipArchive::new(Cursor::new(bytes)).map_err(damaged)?,
            maps: Vec::new(),
        };
        let manifest = bundle.read_within("manifest.json", MANIFEST_BYTES_MAX)?;
        let Manifest {
            release,
            project,
            files,
        } = serde_json::from_reader(BufReader::new(Counted(&manifest))).map_err(damaged)?;
        // A script names its map relative to itself.
        let with_map = files.values().filter_map(|script| {
            let folder = script
                .path()
                .rfind('/')
                .map_or("", |at| &script.path()[..=at]);
            Some((
                format!("{folder}{}", script.headers.map.as_ref()?),
                (script.path(), &script.headers),
            ))
        });
        let (scripts, mut unpacked_bytes) = (BTreeMap::from_iter(with_map), 0);
        for (name, map) in files
            .iter()
            .filter(|(_, file)| file.kind == "source_map" && !file.url.ends_with(".css.map"))
        {
            let script = scripts.get(map.path());
            let debug_id =
                (map.headers.debug_id.as_deref()).or_else(|| script?.1.debug_id.as_deref());
            let entry = Entry {
                script: script
                    .map_or(map.path().trim_end_matches(".map"), |(path, _)| *path)
                    .to_owned(),
                release: release.clone().unwrap_or_default(),
                project: project.clone().unwrap_or_default(),
                debug_id: debug_id.unwrap_or_default().to_ascii_lowercase(),
                ..Entry::default()
            };
            entry.check()?;
            unpacked_bytes += bundle.size_within(name, usize::MAX)?.min(MAP_BYTES_MAX);
            if unpacked_bytes > unpacked_bytes_max {
                return Err(InvalidMap(format!(
                    "the maps of the bundle have more than {unpacked_bytes_max} bytes, the limit for its size"
                )));
            }
            watershed_work::spend(map.url.len());
            bundle.maps.push((name.clone(), entry));
        }
        Ok(bundle)
    }

    /// The size that a file declares, of which [`Self::read`] returns no more.
    ///
    /// # Errors
    /// When it is missing or too large for a map.
    pub fn size(&mut self, name: &str) -> Result<usize, InvalidMap> {
        self.size_within(name, MAP_BYTES_MAX)
    }

    /// The content of a map.
    ///
    /// # Errors
    /// When it is damaged or too large.
    pub fn read(&mut self, name: &str) -> Result<Vec<u8>, InvalidMap> {
        self.read_within(name, MAP_BYTES_MAX)
    }

    fn size_within(&mut self, name: &str, bytes_max: usize) -> Result<usize, InvalidMap> {
        let size = self
            .archive
            .by_name(name)
            .map_err(|error| damaged(format!("{name:.200}: {error}")))?
            .size();
        let fitting = usize::try_from(size).ok().filter(|size| *size <= bytes_max);
        fitting
            .ok_or_else(|| InvalidMap(format!("{name:.200}: has {size} bytes, limit {bytes_max}")))
    }

    fn read_within(&mut self, name: &str, bytes_max: usize) -> Result<Vec<u8>, InvalidMap> {
        let size = self.size_within(name, bytes_max)?;
        let (file, mut content) = (
            self.archive.by_name(name).map_err(damaged)?,
            Vec::with_capacity(size + 1),
        );
        file.take(size as u64 + 1)
            .read_to_end(&mut content)
            .map_err(damaged)?;
        match content.len() == size {
            true => Ok(content),
            false => Err(damaged(format!(
                "{name:.200} does not have the {size} bytes that it declares"
            ))),
        }
    }
}
