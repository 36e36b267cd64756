//! Rewrites the absolute paths in a table's metadata after its folder was moved or copied.
//!
//! Only files in the new folder are read and written. Each is replaced by a rename, so a copy made
//! of hard links leaves the original alone. A path is recognised by the `namespace/table` in it and
//! not by its old prefix: an interrupted run can be repeated, even after another move. Snapshot ids,
//! statistics and Avro headers stay as they are, so time travel keeps working.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use apache_avro::types::Value;
use apache_avro::{Codec, Reader, Schema, Writer};
use serde_json::Value as Json;

use crate::format::seal::Metadata;

/// Exists in the table's folder while its paths may be a mix of old and new.
const IN_PROGRESS: &str = "_relocating";
const AVRO_MAGIC_BYTES: usize = 4;

/// A table could not be relocated.
#[derive(Debug, thiserror::Error)]
#[error("cannot rewrite the paths in {}: {cause}", file.display())]
pub struct RelocateError {
    file: PathBuf,
    cause: io::Error,
}

/// The path of a location on this machine; `None` for a bucket.
#[must_use]
pub fn local_path(location: &str) -> Option<&Path> {
    let path = location
        .strip_prefix("file://")
        .or_else(|| location.strip_prefix("file:"))
        .unwrap_or(location);
    path.starts_with('/').then(|| Path::new(path))
}

/// Whether a relocation of the table in `folder` was interrupted.
#[must_use]
pub fn is_relocating(folder: &Path) -> bool {
    folder.join(IN_PROGRESS).exists()
}

/// Points all metadata of the table in `folder` at that folder. `current` is the table's current
/// metadata file; `commit` stores its new location in the catalog.
///
/// # Errors
/// When a file cannot be read or written, or `commit` fails.
pub async fn relocate(
    folder: &Path,
    current: &Path,
    commit: impl Future<Output = iceberg::Result<()>>,
) -> Result<(), RelocateError> {
    let marker = folder.join(IN_PROGRESS);
    let (target, required) = (Target::new(folder), current.to_owned());
    File::create(&marker)
        .and_then(|_| File::open(folder)?.sync_all())
        .map_err(failed(&marker))?;
    let rewritten = tokio::task::spawn_blocking(move || target.rewrite_all(&required)).await;
    rewritten
        .map_err(io::Error::other)
        .map_err(failed(folder))??;
    watershed_supervision::fail_point!("lake::after_relocation");
    commit
        .await
        .map_err(io::Error::other)
        .map_err(failed(current))?;
    fs::remove_file(&marker).map_err(failed(&marker))
}

fn failed(file: &Path) -> impl FnOnce(io::Error) -> RelocateError {
    |cause| RelocateError {
        file: file.to_owned(),
        cause,
    }
}

fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

/// The new folder of a table.
struct Target {
    metadata: PathBuf,
    location: String,
    /// `/namespace/table/`.
    infix: String,
}

impl Target {
    fn new(folder: &Path) -> Self {
        let warehouse = folder.ancestors().nth(2).unwrap_or(folder);
        Self {
            metadata: folder.join("metadata"),
            location: format!("file://{}", folder.display()),
            infix: format!(
                "/{}/",
                folder.strip_prefix(warehouse).unwrap_or(folder).display()
            ),
        }
    }

    fn rewrite_all(&self, current: &Path) -> Result<(), RelocateError> {
        let files = fs::read_dir(&self.metadata)
            .and_then(|files| files.map(|file| Ok(file?.path())).collect());
        let mut files: Vec<PathBuf> = files.map_err(failed(&self.metadata))?;
        // Manifest lists come last, because they record the lengths of manifests.
        files.sort_by_key(|file| {
            let name = file.file_name().unwrap_or_default().as_encoded_bytes();
            name.starts_with(b"snap-") || name.starts_with(b"list-")
        });
        for file in files {
            match self.rewrite(&file) {
                // Left by a crash. If a snapshot does use it, reading that snapshot reports it.
                Err(error) if error.kind() == io::ErrorKind::InvalidData && file != current => {
                    tracing::warn!(file = %file.display(), %error, "skipping an unreadable metadata file");
                }
                done => done.map_err(failed(&file))?,
            }
        }
        File::open(&self.metadata)
            .and_then(|folder| folder.sync_all())
            .map_err(failed(&self.metadata))
    }

    fn rewrite(&self, file: &Path) -> io::Result<()> {
        let Some(format) = Metadata::of(&file.to_string_lossy()) else {
            return Ok(());
        };
        let old = fs::read(file)?;
        // A new checksum must not cover damage.
        format.check(&old).map_err(invalid)?;
        let mut content = match format {
            Metadata::Avro => self.avro(&old)?,
            Metadata::Table => self.json(&old)?,
        };
        format.seal(&mut content);
        let temporary = self.metadata.join("relocated.tmp");
        let mut out = File::create(&temporary)?;
        out.write_all(&content)?;
        out.sync_all()?;
        fs::rename(temporary, file)
    }

    fn move_path(&self, path: &mut String) {
        if let Some((_, inside)) = path.rsplit_once(&self.infix) {
            *path = format!("{}/{inside}", self.location);
        }
    }

    fn json(&self, content: &[u8]) -> io::Result<Vec<u8>> {
        let mut metadata: serde_json::Map<String, Json> =
            serde_json::from_slice(content).map_err(invalid)?;
        metadata.insert("location".to_owned(), self.location.clone().into());
        for (list, field) in [
            ("snapshots", "manifest-list"),
            ("metadata-log", "metadata-file"),
            ("statistics", "statistics-path"),
            ("partition-statistics", "statistics-path"),
        ] {
            for item in metadata
                .get_mut(list)
                .and_then(Json::as_array_mut)
                .into_iter()
                .flatten()
            {
                if let Some(Json::String(path)) = item.get_mut(field) {
                    self.move_path(path);
                }
            }
        }
        Ok(serde_json::to_vec(&metadata)?)
    }

    /// Copies the header byte for byte: Iceberg's annotations of the schema do not all survive parsing.
    fn avro(&self, content: &[u8]) -> io::Result<Vec<u8>> {
        let reader = Reader::new(content).map_err(invalid)?;
        let schema = reader.writer_schema().clone();
        let mut rest = &content[AVRO_MAGIC_BYTES..];
        let header = apache_avro::from_avro_datum(&Schema::map(Schema::Bytes), &mut rest, None)
            .map_err(invalid)?;
        let mut codec = Codec::Null;
        if let Value::Map(header) = header
            && let Some(Value::Bytes(name)) = header.get("avro.codec")
        {
            codec = String::from_utf8_lossy(name).parse().map_err(invalid)?;
        }
        let (marker, blocks) = rest
            .split_first_chunk()
            .ok_or_else(|| invalid("the header is cut off"))?;
        let header = content[..content.len() - blocks.len()].to_vec();
        let mut writer = Writer::append_to_with_codec(&schema, header, codec, *marker);
        for record in reader {
            let mut record = record.map_err(invalid)?;
            self.record(&mut record);
            writer.append_value_ref(&record).map_err(io::Error::other)?;
        }
        writer.into_inner().map_err(io::Error::other)
    }

    fn record(&self, record: &mut Value) {
        let Value::Record(fields) = record else {
            return;
        };
        let mut manifest = None;
        for (name, value) in fields {
            match (name.as_str(), value) {
                ("data_file", file) => self.record(file),
                ("file_path", Value::String(path)) => self.move_path(path),
                ("content", Value::Int(1)) => tracing::warn!(
                    table = self.location,
                    "position deletes written by another engine refer to the old paths and no longer apply"
                ),
                ("manifest_path", Value::String(path)) => {
                    self.move_path(path);
                    manifest = local_path(path).and_then(|path| path.metadata().ok());
                }
                ("manifest_length", Value::Long(length)) => {
                    *length = manifest
                        .as_ref()
                        .map_or(*length, |file| file.len().cast_signed());
                }
                _ => {}
            }
        }
    }
}
