//! A folder or bucket prefix with backups.
//!
//! * `files/NAME`: the content, shared by all backups that need it.
//! * `checksums/NAME.BYTES.XXH3`: empty, written after the file. One listing thus finds the complete
//!   files, including those of an interrupted backup.
//! * `backups/ID.json`: a manifest, written last, with a checksum in the same form.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::{ObjectStore as _, ObjectStoreExt as _};
use watershed_lake::Pinned;
use watershed_lake::backup::CheckedFile;
use watershed_lake::storage::{BUCKET_SCHEMES, Files, ObjectLocation, is_in_bucket};
use watershed_schema::proto::BackupResponse;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::manifest::{MANIFEST_BYTES_MAX, Manifest, Summary, key_of, time_of};
use watershed_storage::Settings;

/// Files that a verification reads at once.
const CONCURRENT_READS: usize = 4;

#[derive(Clone, Copy)]
struct Checksum {
    bytes: u64,
    hash: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FileState {
    Good,
    /// Its checksum is wrong.
    Changed,
    /// It was damaged in the lake. It keeps its checksum, so that the rest of its backups can be restored.
    CopiedDamaged,
}

pub(crate) struct Repository {
    root: String,
    files: Files,
    /// Files and manifests that are complete, by name.
    complete: BTreeMap<String, Checksum>,
    /// The names in `checksums`.
    markers: BTreeSet<String>,
    /// Files that [`Repository::verify`] found damaged and that are not replaced yet.
    damaged: BTreeSet<String>,
}

impl Repository {
    pub(crate) async fn open(config: &Settings, location: &str) -> anyhow::Result<Self> {
        anyhow::ensure!(!location.is_empty(), "the backup location is empty");
        let folder = |path| {
            format!(
                "file://{}",
                watershed_storage::absolute(Path::new(path)).display()
            )
        };
        let root = match location.split_once("://") {
            None => folder(location),
            Some(("file", path)) if path.starts_with('/') => folder(path),
            Some(_) if is_in_bucket(location) => location.trim_end_matches('/').to_owned(),
            Some(_) => anyhow::bail!(
                "{location}: a backup location is a folder, file:///folder, or bucket/prefix after {BUCKET_SCHEMES}"
            ),
        };
        let mut repository = Self {
            root,
            files: Files::new(config.lake.buckets.clone()),
            complete: BTreeMap::new(),
            markers: BTreeSet::new(),
            damaged: BTreeSet::new(),
        };
        repository.scan().await?;
        Ok(repository)
    }

    /// Creates the folder, unless this is a bucket, and checks that files can be written there.
    pub(crate) fn check_writable(&self) -> anyhow::Result<()> {
        let Some(folder) = self.root.strip_prefix("file://") else {
            return Ok(());
        };
        let probe = Path::new(folder).join(format!(".{}", uuid::Uuid::new_v4().simple()));
        std::fs::create_dir_all(&probe)
            .and_then(|()| std::fs::remove_dir(&probe))
            .with_context(|| format!("cannot write a backup to {folder}"))
    }

    async fn scan(&mut self) -> anyhow::Result<()> {
        let mut lengths = self.list("files").await?;
        lengths.extend(self.list("backups").await?);
        self.markers = self.list("checksums").await?.into_keys().collect();
        let checksums = self
            .markers
            .iter()
            .filter_map(|marker| parse_marker(marker));
        self.complete = checksums
            .filter(|(name, _)| !self.damaged.contains(name))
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

    async fn unmark(&mut self, name: &str) -> anyhow::Result<()> {
        // `/` follows `.` in ASCII.
        let candidates = self.markers.range(format!("{name}.")..format!("{name}/"));
        let is_own = |marker: &&String| parse_marker(marker).is_some_and(|(of, _)| of == name);
        for marker in Vec::from_iter(candidates.filter(is_own).cloned()) {
            self.delete(&format!("checksums/{marker}")).await?;
            self.markers.remove(&marker);
        }
        Ok(())
    }

    async fn delete(&self, path: &str) -> anyhow::Result<()> {
        let place = self.place(path)?;
        Ok(place.store.delete(&place.key).await?)
    }

    /// Reads all files and returns their number. Damaged ones count as missing from then on.
    pub(crate) async fn verify(&mut self) -> anyhow::Result<usize> {
        let files = self
            .complete
            .iter()
            .filter(|(name, _)| key_of(name).is_some());
        let files: Vec<_> = files
            .map(|(name, checksum)| (name.clone(), *checksum))
            .collect();
        let examined = files
            .iter()
            .map(|(name, checksum)| self.examine(name, *checksum));
        let states: Vec<_> = stream::iter(examined)
            .buffered(CONCURRENT_READS)
            .try_collect()
            .await?;
        for ((name, _), state) in files.iter().zip(states) {
            if state == FileState::Changed {
                self.unmark(name).await?;
            }
            if state != FileState::Good {
                self.complete.remove(name);
                self.damaged.insert(name.clone());
            }
        }
        Ok(files.len())
    }

    async fn examine(&self, name: &str, checksum: Checksum) -> anyhow::Result<FileState> {
        let place = self.place(&format!("files/{name}"))?;
        let mut file = CheckedFile::open(place, checksum.bytes, name.ends_with(".parquet")).await?;
        let mut hash = Box::new(Xxh3::new());
        while !file.is_finished() {
            hash.update(&file.next_part().await?);
        }
        Ok(match file.damage() {
            _ if hash.digest() != checksum.hash => FileState::Changed,
            Some(_) => FileState::CopiedDamaged,
            None => FileState::Good,
        })
    }

    /// The number of files that are known to be damaged.
    pub(crate) fn damaged(&self) -> usize {
        self.damaged.len()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.complete.keys().map(String::as_str)
    }

    /// Stores the file that starts with `chunk`, and returns its length.
    pub(crate) async fn store(
        &mut self,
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
        self.unmark(&name).await?;
        self.damaged.remove(&name);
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
    pub(crate) async fn commit(&mut self, manifest: &Manifest) -> anyhow::Result<Summary> {
        self.scan().await?;
        self.check(manifest)?;
        // A restore takes the last id, also after a backup by a clock that was ahead.
        let last = self
            .backups()
            .await?
            .iter()
            .rev()
            .find_map(|id| time_of(id));
        let next = last.map_or(UNIX_EPOCH, |last| last + Duration::from_millis(1));
        let id = humantime::format_rfc3339_millis(SystemTime::now().max(next))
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

    pub(crate) fn check(&self, manifest: &Manifest) -> anyhow::Result<()> {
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

    pub(crate) fn summary(&self, id: &str, manifest: &Manifest) -> Summary {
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
            damage: None,
        }
    }

    /// Describes all backups, oldest first.
    pub(crate) async fn summaries(&self) -> anyhow::Result<Vec<Summary>> {
        let mut summaries = Vec::new();
        for id in self.backups().await? {
            summaries.push(match self.manifest(&id).await {
                Ok(manifest) => self.summary(&id, &manifest),
                Err(error) => Summary {
                    id,
                    files: 1,
                    files_missing: 1,
                    damage: Some(format!("{error:#}")),
                    ..Summary::default()
                },
            });
        }
        Ok(summaries)
    }

    /// The ids of the backups, oldest first.
    pub(crate) async fn backups(&self) -> anyhow::Result<Vec<String>> {
        let names = self.list("backups").await?.into_keys();
        Ok(names
            .filter_map(|name| Some(format!("{}Z", name.strip_suffix("Z.json")?)))
            .collect())
    }

    pub(crate) async fn manifest(&self, id: &str) -> anyhow::Result<Manifest> {
        Manifest::parse(&self.read_in("backups", &format!("{id}.json")).await?)
    }

    /// Reads a small file and verifies it.
    pub(crate) async fn read(&self, name: &str) -> anyhow::Result<Bytes> {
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
    pub(crate) async fn copy(&self, name: &str, table: &Pinned, path: &str) -> anyhow::Result<()> {
        let mut file = table.table.file_io().new_output(path)?.writer().await?;
        self.stream("files", name, async |part| Ok(file.write(part).await?))
            .await?;
        file.close().await?;
        Ok(())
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
        let mut file = CheckedFile::open(place, checksum.bytes, false).await?;
        while !file.is_finished() {
            let part = file.next_part().await?;
            hash.update(&part);
            sink(part).await?;
        }
        anyhow::ensure!(
            hash.digest() == checksum.hash,
            "{}/{folder}/{name} is damaged: its checksum is wrong{}",
            self.root,
            if folder == "files" {
                "; `watershed backup --verify` replaces it if the cluster still has it"
            } else {
                ""
            }
        );
        Ok(())
    }

    /// Deletes the manifest of a backup.
    pub(crate) async fn delete_backup(&mut self, id: &str) -> anyhow::Result<()> {
        self.delete(&format!("backups/{id}.json")).await?;
        self.unmark(&format!("{id}.json")).await
    }

    /// Deletes all other files and manifests' checksums.
    pub(crate) async fn retain(&self, needed: &BTreeSet<String>) -> anyhow::Result<()> {
        for marker in &self.markers {
            if parse_marker(marker).is_some_and(|(name, _)| !needed.contains(&name)) {
                self.delete(&format!("checksums/{marker}")).await?;
            }
        }
        for name in self.list("files").await?.into_keys() {
            if key_of(&name).is_some() && !needed.contains(&name) {
                self.delete(&format!("files/{name}")).await?;
            }
        }
        Ok(())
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
