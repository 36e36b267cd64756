//! A folder or bucket prefix with backups.
//!
//! * `files/NAME`: the content, shared by all backups that need it.
//! * `checksums/NAME.BYTES.XXH3`: empty, written after the file. One listing thus finds the complete
//!   files, including those of an interrupted backup.
//! * `backups/ID.json`: a manifest, written last, with a checksum in the same form.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::SystemTime;

use anyhow::Context as _;
use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::{ObjectStore as _, ObjectStoreExt as _};
use watershed_lake::Pinned;
use watershed_lake::storage::{Files, ObjectLocation};
use watershed_schema::proto::BackupResponse;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::manifest::{MANIFEST_BYTES_MAX, Manifest, Summary, key_of};
use crate::Config;

/// Bytes of a large file that are read with one request.
pub(super) const READ_BYTES: usize = 8 << 20;

#[derive(Clone, Copy)]
struct Checksum {
    bytes: u64,
    hash: u64,
}

pub(super) struct Repository {
    root: String,
    files: Files,
    /// Files and manifests that are complete, by name.
    complete: BTreeMap<String, Checksum>,
}

impl Repository {
    pub(super) async fn open(config: &Config, location: &str) -> anyhow::Result<Self> {
        anyhow::ensure!(!location.is_empty(), "the backup location is empty");
        let folder = |path| {
            format!(
                "file://{}",
                crate::storage::absolute(Path::new(path)).display()
            )
        };
        let root = match location.split_once("://") {
            None => folder(location),
            Some(("file", path)) if path.starts_with('/') => folder(path),
            Some(("s3", rest)) if !rest.is_empty() && !rest.starts_with('/') => {
                location.trim_end_matches('/').to_owned()
            }
            Some(_) => anyhow::bail!(
                "{location}: a backup location is a folder, file:///folder or s3://bucket/prefix"
            ),
        };
        let mut repository = Self {
            root,
            files: Files::new(config.lake.buckets()?),
            complete: BTreeMap::new(),
        };
        repository.scan().await?;
        Ok(repository)
    }

    async fn scan(&mut self) -> anyhow::Result<()> {
        let mut lengths = self.list("files").await?;
        lengths.extend(self.list("backups").await?);
        let markers = self.list("checksums").await?;
        let checksums = markers.keys().filter_map(|marker| parse_marker(marker));
        self.complete = checksums
            .filter(|(name, checksum)| lengths.get(name) == Some(&checksum.bytes))
            .collect();
        Ok(())
    }

    fn place(&self, path: &str) -> anyhow::Result<ObjectLocation> {
        Ok(self
            .files
            .find(&self.files.io(), &format!("{}/{path}", self.root))?)
    }

    async fn list(&self, folder: &str) -> anyhow::Result<BTreeMap<String, u64>> {
        let place = self.place(folder)?;
        let files = place.store.list(Some(&place.key)).map_ok(|file| {
            (
                file.location.filename().unwrap_or_default().to_owned(),
                file.size,
            )
        });
        files
            .try_collect()
            .await
            .map_err(|error| anyhow::anyhow!("cannot list {}: {error}", self.root))
    }

    async fn put(&self, path: &str, content: Bytes) -> anyhow::Result<()> {
        Ok(self
            .files
            .io()
            .new_output(format!("{}/{path}", self.root))?
            .write(content)
            .await?)
    }

    async fn mark(&self, name: &str, Checksum { bytes, hash }: Checksum) -> anyhow::Result<()> {
        self.put(
            &format!("checksums/{name}.{bytes}.{hash:016x}"),
            Bytes::new(),
        )
        .await
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.complete.keys().map(String::as_str)
    }

    /// Stores the file that starts with `chunk`, and returns its length.
    pub(super) async fn store(
        &self,
        mut chunk: BackupResponse,
        next: &mut impl AsyncFnMut() -> anyhow::Result<BackupResponse>,
    ) -> anyhow::Result<u64> {
        let name = chunk.name.clone();
        anyhow::ensure!(
            key_of(&name).is_some(),
            "the node sent an invalid file name: {name:?}"
        );
        let mut file = self
            .files
            .io()
            .new_output(format!("{}/files/{name}", self.root))?
            .writer()
            .await?;
        let (mut hash, mut bytes) = (Box::new(Xxh3::new()), 0);
        loop {
            hash.update(&chunk.data);
            bytes += chunk.data.len() as u64;
            file.write(chunk.data).await?;
            if chunk.last {
                break;
            }
            chunk = next().await?;
        }
        file.close().await?;
        self.mark(
            &name,
            Checksum {
                bytes,
                hash: hash.digest(),
            },
        )
        .await?;
        Ok(bytes)
    }

    /// Completes a backup, after checking that all its files are here.
    pub(super) async fn commit(&mut self, manifest: &Manifest) -> anyhow::Result<Summary> {
        self.scan().await?;
        self.check(manifest)?;
        let id = humantime::format_rfc3339_millis(SystemTime::now())
            .to_string()
            .replace(['-', ':'], "");
        let (name, json) = (format!("{id}.json"), serde_json::to_vec_pretty(manifest)?);
        let checksum = Checksum {
            bytes: json.len() as u64,
            hash: xxh3_64(&json),
        };
        self.mark(&name, checksum).await?;
        self.put(&format!("backups/{name}"), json.into()).await?;
        self.complete.insert(name, checksum);
        Ok(self.summary(&id, manifest))
    }

    pub(super) fn check(&self, manifest: &Manifest) -> anyhow::Result<()> {
        manifest
            .files()
            .try_for_each(|name| self.checksum("files", name).map(drop))
    }

    fn checksum(&self, folder: &str, name: &str) -> anyhow::Result<Checksum> {
        let checksum = self.complete.get(name).copied();
        checksum.with_context(|| {
            format!(
                "{}/{folder}/{name} is missing, truncated or without a checksum",
                self.root
            )
        })
    }

    pub(super) fn summary(&self, id: &str, manifest: &Manifest) -> Summary {
        let files: BTreeSet<&String> = manifest.files().collect();
        let present = files.iter().filter_map(|name| self.complete.get(*name));
        Summary {
            id: id.to_owned(),
            cluster_id: manifest.cluster_id.clone(),
            shards: manifest.shards.len(),
            events: manifest.events,
            files: files.len(),
            files_missing: files.len() - present.clone().count(),
            bytes: present.map(|checksum| checksum.bytes).sum(),
        }
    }

    /// The ids of the backups, oldest first.
    pub(super) async fn backups(&self) -> anyhow::Result<Vec<String>> {
        let names = self.list("backups").await?.into_keys();
        Ok(names
            .filter_map(|name| Some(format!("{}Z", name.strip_suffix("Z.json")?)))
            .collect())
    }

    pub(super) async fn manifest(&self, id: &str) -> anyhow::Result<Manifest> {
        Manifest::parse(&self.read_in("backups", &format!("{id}.json")).await?)
            .with_context(|| format!("backup {id}"))
    }

    /// Reads a small file and verifies it.
    pub(super) async fn read(&self, name: &str) -> anyhow::Result<Bytes> {
        self.read_in("files", name).await
    }

    async fn read_in(&self, folder: &str, name: &str) -> anyhow::Result<Bytes> {
        let bytes = self.checksum(folder, name)?.bytes;
        anyhow::ensure!(
            bytes <= MANIFEST_BYTES_MAX as u64,
            "{name} has {bytes} bytes, the limit is {MANIFEST_BYTES_MAX}"
        );
        let mut content = Vec::new();
        self.stream(folder, name, async |part: Bytes| {
            content.extend_from_slice(&part);
            Ok(())
        })
        .await?;
        Ok(content.into())
    }

    /// Copies a file into a table's storage and verifies it.
    pub(super) async fn copy(&self, name: &str, table: &Pinned, path: &str) -> anyhow::Result<()> {
        let mut file = table.table.file_io().new_output(path)?.writer().await?;
        self.stream("files", name, async |part| Ok(file.write(part).await?))
            .await?;
        Ok(file.close().await?)
    }

    async fn stream(
        &self,
        folder: &str,
        name: &str,
        mut sink: impl AsyncFnMut(Bytes) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let (checksum, place) = (
            self.checksum(folder, name)?,
            self.place(&format!("{folder}/{name}"))?,
        );
        let mut hash = Box::new(Xxh3::new());
        for start in (0..checksum.bytes).step_by(READ_BYTES) {
            let part = place
                .store
                .get_range(
                    &place.key,
                    start..checksum.bytes.min(start + READ_BYTES as u64),
                )
                .await?;
            hash.update(&part);
            sink(part).await?;
        }
        anyhow::ensure!(
            hash.digest() == checksum.hash,
            "{}/{folder}/{name} is damaged: its checksum is wrong; delete it so that the next backup copies it again",
            self.root
        );
        Ok(())
    }

    /// Deletes all but `keep` backups, and the files that only they need; returns their number.
    /// `current` always stays, even if a clock was wrong.
    pub(super) async fn prune(&self, keep: usize, current: &str) -> anyhow::Result<usize> {
        let mut ids = self.backups().await?;
        ids.sort_by_key(|id| id == current);
        let (old, kept) = ids.split_at(ids.len().saturating_sub(keep));
        let mut needed = BTreeSet::new();
        for id in kept {
            needed.extend(
                self.manifest(id)
                    .await?
                    .files()
                    .cloned()
                    .chain([format!("{id}.json")]),
            );
        }
        let manifests = old.iter().map(|id| format!("backups/{id}.json"));
        let markers =
            self.list("checksums").await?.into_keys().filter(|marker| {
                parse_marker(marker).is_some_and(|(name, _)| !needed.contains(&name))
            });
        let files = self
            .list("files")
            .await?
            .into_keys()
            .filter(|name| key_of(name).is_some() && !needed.contains(name));
        for path in manifests
            .chain(markers.map(|name| format!("checksums/{name}")))
            .chain(files.map(|name| format!("files/{name}")))
        {
            let place = self.place(&path)?;
            place.store.delete(&place.key).await?;
        }
        Ok(old.len())
    }
}

fn parse_marker(marker: &str) -> Option<(String, Checksum)> {
    let (rest, hash) = marker.rsplit_once('.')?;
    let (name, bytes) = rest.rsplit_once('.')?;
    Some((
        name.to_owned(),
        Checksum {
            bytes: bytes.parse().ok()?,
            hash: u64::from_str_radix(hash, 16).ok()?,
        },
    ))
}
