//! The node's side of a backup.
//!
//! The order makes it consistent. The lake is pinned first. The shards' ends are read next, so they
//! are at or after its watermark. The control state comes last, so it routes every tenant to at
//! least the shards that hold its events. Hot events are sent first, before they can be trimmed.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use futures::future::try_join_all;
use prost::Message as _;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use watershed_access::Refusal;
use watershed_actors::{Node, ShardHandle};
use watershed_hot::{ScanRequest, lost_batch};
use watershed_lake::backup::{CheckedFile, Export, ExportedFile};
use watershed_lake::integrity::archived_below;
use watershed_lake::{Lake, Pinned};
use watershed_schema::proto::ControlState;
use watershed_schema::proto::{BackupRequest, BackupResponse, DeadLetter, LogAppend};
use watershed_schema::{Positions, Seq};
use watershed_sourcemaps::{FOLDER, Index, Pointer};

use crate::control_copy::drop_unused_shards;
use crate::manifest::{self, FORMAT, MANIFEST, Manifest, RECENT_IDS, key_of, name_of};

const BACKUPS_MAX: usize = 2;
const BUSY_RETRY: Duration = Duration::from_secs(60);
const CHUNK_BYTES: usize = 1 << 20;
const CHUNKS_QUEUED: usize = 2;
/// The longest time that a client may take to accept a chunk.
const SEND_TIMEOUT: Duration = Duration::from_secs(300);
const PIN_ATTEMPTS: usize = 20;
const PIN_PAUSE: Duration = Duration::from_millis(250);

/// The files of a backup in pieces, the manifest last.
pub type Chunks = ReceiverStream<Result<BackupResponse, Refusal>>;

/// Sends backups of a node's cluster. Cheap to clone.
#[derive(Clone)]
pub struct Exporter {
    node: Node,
    lake: Option<Arc<Lake>>,
    drain: CancellationToken,
    running: Arc<Semaphore>,
}

impl Exporter {
    /// Running backups fail once `drain` is cancelled.
    #[must_use]
    pub fn new(node: Node, lake: Option<Arc<Lake>>, drain: CancellationToken) -> Self {
        Self {
            node,
            lake,
            drain,
            running: Arc::new(Semaphore::new(BACKUPS_MAX)),
        }
    }

    /// Starts a backup. Dropping the result ends it.
    ///
    /// # Errors
    /// When the request is invalid, or too many backups are running.
    pub fn start(&self, request: &BackupRequest) -> Result<Chunks, Refusal> {
        let keys = &request.known_keys;
        let (known, []) = keys.as_chunks() else {
            return Err(Refusal::Invalid(format!(
                "known_keys: {} bytes are not a multiple of 16",
                keys.len()
            )));
        };
        let Ok(permit) = Arc::clone(&self.running).try_acquire_owned() else {
            return Err(Refusal::Overloaded {
                reason: format!("this node is already sending {BACKUPS_MAX} backups"),
                retry_after: BUSY_RETRY,
            });
        };
        let (sender, receiver) = mpsc::channel(CHUNKS_QUEUED);
        let mut job = Job {
            source: self.clone(),
            known: known.iter().copied().map(u128::from_be_bytes).collect(),
            sender,
        };
        tokio::spawn(async move {
            let result = Box::pin(job.run()).await;
            drop(permit);
            let label = if result.is_ok() { "sent" } else { "failed" };
            metrics::counter!("watershed_backups_total", "result" => label).increment(1);
            if let Err(error) = result {
                let error = format!("{error:#}");
                tracing::warn!(error, "a backup failed");
                let refusal = Refusal::Aborted(format!("backup failed: {error}"));
                drop(job.sender.send_timeout(Err(refusal), SEND_TIMEOUT).await);
            }
        });
        Ok(ReceiverStream::new(receiver))
    }
}

struct Job {
    source: Exporter,
    /// Keys of the files that the client has.
    known: HashSet<u128>,
    sender: mpsc::Sender<Result<BackupResponse, Refusal>>,
}

impl Job {
    async fn run(&mut self) -> anyhow::Result<()> {
        let node = self.source.node.clone();
        let (tables, dead_letters) = self.pin_lake().await?;
        let mut ends = Vec::new();
        // Shards may be added meanwhile.
        let control = loop {
            let added = node.shards()[ends.len()..].iter();
            ends.extend(try_join_all(added.map(ShardHandle::read_index)).await?);
            node.refresh_control().await?;
            let mut control = node.cluster().to_proto();
            drop_unused_shards(&mut control);
            if control.shards.len() == ends.len() {
                break control;
            }
        };
        let shared = tables.first().map(|table| &table.pinned);
        let mut manifest = Manifest {
            format: FORMAT,
            cluster_id: control.cluster_id.clone(),
            table_uuid: shared.map(|shared| shared.table.metadata().uuid().to_string()),
            control: self
                .small("control", control.encode_to_vec().into())
                .await?,
            ..Manifest::default()
        };
        for (shard, end) in node.shards().iter().zip(ends) {
            let from = shared.map_or(Seq::FIRST, |shared| {
                archived_below(&shared.watermark, shard.id())
            });
            let (sent, events) = self
                .shard(shard, from, end)
                .await
                .with_context(|| format!("shard {}", shard.id()))?;
            manifest.events += events;
            manifest.shards.push(sent);
        }
        if let Some(shared) = shared {
            Box::pin(self.source_maps(shared, &control, &mut manifest)).await?;
        }
        for dead_letter in dead_letters {
            // The rows of a later one are among the hot events.
            let is_archived = manifest.shards[dead_letter.shard as usize].from_seq
                >= dead_letter.to_seq_exclusive;
            if let Some(shared) = shared.filter(|_| is_archived) {
                if let Some(lake) = &self.source.lake {
                    // Fails if its checksum is wrong.
                    lake.dead_letter(&dead_letter).await?;
                }
                manifest.dead_letters.push(manifest::DeadLetter {
                    rows: self
                        .whole(shared, &shared.dead_letter_path(&dead_letter))
                        .await?,
                    record: self
                        .small("dead-letter", dead_letter.encode_to_vec().into())
                        .await?,
                });
            }
        }
        for table in &tables {
            self.table(table, &mut manifest).await?;
        }
        self.send(MANIFEST, serde_json::to_vec(&manifest)?.into(), true)
            .await?;
        tracing::info!(events = manifest.events, "a backup was sent");
        Ok(())
    }

    /// Their files never change, so a name identifies its content.
    async fn source_maps(
        &mut self,
        shared: &Pinned,
        control: &ControlState,
        manifest: &mut Manifest,
    ) -> anyhow::Result<()> {
        let objects = control
            .objects
            .iter()
            .flat_map(|all| &all.tenants)
            .flat_map(|tenant| &tenant.objects);
        for object in
            Vec::from_iter(objects.filter(|object| object.kind == watershed_sourcemaps::KIND))
        {
            let Pointer { index } = serde_json::from_slice(&object.value)?;
            let Some(json) = shared.read_side_file(&format!("{FOLDER}/{index}")).await? else {
                tracing::warn!(
                    index,
                    "the backup omits an index of source maps that is not in the lake"
                );
                continue;
            };
            let maps: Index = serde_json::from_slice(&json)?;
            for file in Vec::from_iter(maps.files().into_keys().chain([index.as_str()])) {
                let (path, name) = (
                    format!("{FOLDER}/{file}"),
                    name_of(file.as_bytes(), "source-map"),
                );
                if self.is_new(&name) {
                    let found = shared.read_side_file(&path).await?;
                    let content = found.with_context(|| {
                        format!("the source map {path} is missing: upload or delete its release")
                    })?;
                    self.send(&name, content, true).await?;
                }
                manifest.side_files.insert(path, name);
            }
        }
        Ok(())
    }

    /// Pins the tables at a time when no dead letter is being created or replayed.
    async fn pin_lake(&self) -> anyhow::Result<(Vec<Export>, Vec<DeadLetter>)> {
        let Exporter {
            node,
            lake: Some(lake),
            ..
        } = &self.source
        else {
            return Ok(Default::default());
        };
        lake.check_folder()?;
        if let Some(conflict) = node.storage().refusal() {
            anyhow::bail!(conflict);
        }
        for _ in 0..PIN_ATTEMPTS {
            let dead_letters = node.dead_letters().await?;
            let tables = lake.export().await?;
            let mut is_stable = node.dead_letters().await? == dead_letters;
            for dead_letter in &dead_letters {
                is_stable &= !lake.has_replayed(dead_letter).await?;
            }
            if is_stable {
                return Ok((tables, dead_letters));
            }
            tokio::time::sleep(PIN_PAUSE).await;
        }
        anyhow::bail!("dead letters keep changing; try again later")
    }

    /// Also returns the number of events, which leaves out the positions of those that were given up.
    async fn shard(
        &mut self,
        shard: &ShardHandle,
        mut from: Seq,
        end: Positions,
    ) -> anyhow::Result<(manifest::Shard, u64)> {
        anyhow::ensure!(from <= end.tail(), "the lake is ahead of it");
        let (mut next, mut segments, mut segment) = (from, Vec::new(), LogAppend::default());
        let (mut bytes, mut events, mut expired) = (0, 0, end.expired());
        while next < end.tail() {
            let request = ScanRequest {
                to_seq_exclusive: end.tail(),
                ..ScanRequest::from(next)
            };
            let read =
                async |request: ScanRequest| Ok((request.from_seq, shard.read(request).await?));
            let (start, page) = shard.unexpired(request, read).await?;
            if start > next {
                // The backup begins after the expired events, even if it has read some of them.
                (from, next, expired, bytes) = (start, start, start, 0);
                (segments, segment, events) = Default::default();
                continue;
            }
            anyhow::ensure!(page.next > next, "the log has no events at position {next}");
            let (mut blocks, page_end) = (page.blocks.iter().peekable(), page.next.min(end.tail()));
            while next < page_end {
                let (batch, rows) = match blocks.next_if(|(first, _)| *first == next) {
                    Some((_, batch)) => {
                        events += u64::from(batch.header().rows);
                        (batch.seal(), batch.header().rows)
                    }
                    // No scan returns the placeholders of events that were given up.
                    None => {
                        let until = blocks.peek().map_or(page_end, |(first, _)| *first);
                        anyhow::ensure!(until > next, "no batch starts at position {next}");
                        let rows = u32::try_from(until.0 - next.0).unwrap_or(u32::MAX);
                        (lost_batch(rows), rows)
                    }
                };
                next = next.advanced_by(rows);
                bytes += batch.body.len();
                segment.batches.push(batch);
                if bytes >= CHUNK_BYTES || next == end.tail() {
                    let label = format!("shard-{}-{next}.events", shard.id());
                    segments.push(
                        self.small(&label, std::mem::take(&mut segment).encode_to_vec().into())
                            .await?,
                    );
                    bytes = 0;
                }
            }
        }
        let ids = shard.recent_ids(from).await?.encode_to_vec();
        let sent = manifest::Shard {
            from_seq: from.0,
            to_seq_exclusive: next.0,
            segments,
            expired_seq: (expired > Seq::FIRST).then_some(expired.min(from).0),
            ids: self.small(RECENT_IDS, ids.into()).await?,
        };
        Ok((sent, events))
    }

    async fn table(&mut self, table: &Export, backup: &mut Manifest) -> anyhow::Result<()> {
        let mut manifests = Vec::new();
        for manifest in &table.manifests {
            let (file, mut data_files) = (
                self.whole(&table.pinned, &manifest.manifest_path).await?,
                Vec::new(),
            );
            let listed = table.files(manifest).await;
            for data_file in listed.with_context(|| manifest.manifest_path.clone())? {
                backup.events += data_file.rows;
                data_files.push(self.data_file(&table.pinned, &data_file).await?);
            }
            manifests.push(manifest::TableManifest { file, data_files });
        }
        backup.tables.push(manifest::Table {
            tenant: table.tenant.as_ref().map(ToString::to_string),
            columns: table.columns(),
            manifests,
        });
        Ok(())
    }

    async fn data_file(&mut self, table: &Pinned, file: &ExportedFile) -> anyhow::Result<String> {
        let name = name_of_data(file);
        if self.is_new(&name) {
            let place = table.place(&file.path)?;
            let mut checked = CheckedFile::open(place, file.bytes, file.is_parquet).await?;
            while !checked.is_finished() {
                let part = checked.next_part().await?;
                if let Some(reason) = checked.damage() {
                    return Err(table.note_damage(&file.path, reason).into());
                }
                self.send(&name, part, checked.is_finished()).await?;
            }
        }
        Ok(name)
    }

    async fn whole(&mut self, table: &Pinned, path: &str) -> anyhow::Result<String> {
        let content = table.table.file_io().new_input(path)?.read().await?;
        self.small(file_name(path), content).await
    }

    /// Sends a file that is identified by its content, and returns its name.
    async fn small(&mut self, label: &str, content: Bytes) -> anyhow::Result<String> {
        let name = name_of(&content, label);
        if self.is_new(&name) {
            self.send(&name, content, true).await?;
        }
        Ok(name)
    }

    fn is_new(&mut self, name: &str) -> bool {
        key_of(name).is_some_and(|key| self.known.insert(key))
    }

    async fn send(&self, name: &str, mut content: Bytes, ends_file: bool) -> anyhow::Result<()> {
        loop {
            anyhow::ensure!(
                !self.source.drain.is_cancelled(),
                "the node is shutting down; run the backup again to continue"
            );
            let data = content.split_to(content.len().min(CHUNK_BYTES));
            let chunk = BackupResponse {
                name: name.to_owned(),
                data,
                last: ends_file && content.is_empty(),
            };
            anyhow::ensure!(
                self.sender
                    .send_timeout(Ok(chunk), SEND_TIMEOUT)
                    .await
                    .is_ok(),
                "the client stopped reading"
            );
            if content.is_empty() {
                return Ok(());
            }
        }
    }
}

/// The name of a data file in a backup.
pub(crate) fn name_of_data(file: &ExportedFile) -> String {
    name_of(file.identity.as_bytes(), file_name(&file.path))
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
