//! A [`StateMachine`] as openraft drives it; its snapshot is kept beside the log.
//!
//! A snapshot carries the number of the first event after it, so a replica that installs it numbers
//! events like the others.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use watershed_schema::{Lsn, Seq};
use xxhash_rust::xxh3::xxh3_64;

use super::log::{Log, PIECE_BYTES, PURGED, durable, put};
use super::storage::{Base, ReplicaStore};
use super::types::{
    Answer, Command, LogEntry, Membership, Position, Types, json, kind_of, position,
};
use crate::StateMachine;

type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Types>;
type Snapshot = openraft::type_config::alias::SnapshotOf<Types, Bytes>;

pub(super) const SNAPSHOT: &str = "raft.snapshot";
const SEQ_BYTES: usize = 8;
/// The start of a stored snapshot. Release 0.1.0 expects a JSON object, and quotes this string in its error.
const PREAMBLE: &[u8] = br#""this data folder needs Watershed 0.1.2 or later""#;
const CHECKSUM_BYTES: usize = 8;

/// A snapshot as it is kept.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StoredSnapshot {
    pub(super) last: Option<Position>,
    pub(super) membership: Membership,
    /// Number of the first event behind `last`. Nodes that were alone did not keep it.
    #[serde(default)]
    pub(super) next_seq: Option<Seq>,
    pub(super) state: Bytes,
}

impl StoredSnapshot {
    /// The preamble, JSON, the state, and a checksum. The state may have megabytes, and JSON would triple them.
    pub(super) fn encode(&self) -> Bytes {
        let head = json(&Self {
            state: Bytes::new(),
            ..self.clone()
        });
        let mut bytes = [PREAMBLE, &head, &self.state, &[0; CHECKSUM_BYTES]].concat();
        let end = bytes.len() - CHECKSUM_BYTES;
        let (content, checksum) = bytes.split_at_mut(end);
        checksum.copy_from_slice(&xxh3_64(content).to_le_bytes());
        bytes.into()
    }

    /// Release 0.1.0 stores only JSON, with the state inside.
    pub(super) fn decode(bytes: &Bytes) -> io::Result<Self> {
        let mut content = bytes.clone();
        if bytes.starts_with(PREAMBLE) {
            let checksum = content.split_off(bytes.len() - CHECKSUM_BYTES);
            if *checksum != xxh3_64(&content).to_le_bytes() || content.len() < PREAMBLE.len() {
                return Err(io::Error::other("the snapshot has a wrong checksum"));
            }
            content = content.slice(PREAMBLE.len()..);
        }
        let mut values = serde_json::Deserializer::from_slice(&content).into_iter::<Self>();
        let mut snapshot = values.next().ok_or(io::ErrorKind::UnexpectedEof)??;
        if snapshot.state.is_empty() {
            snapshot.state = content.slice(values.byte_offset()..);
        }
        Ok(snapshot)
    }

    /// As it travels: the number, then the state.
    fn snapshot(self, store: &dyn ReplicaStore) -> io::Result<Snapshot> {
        let next_seq = match (self.next_seq, self.last) {
            (Some(next_seq), _) => next_seq,
            (None, Some(last)) => store.next_seq_after(Lsn(last.index))?,
            (None, None) => Seq::FIRST,
        };
        let meta = SnapshotMeta {
            last_log_id: self.last,
            last_membership: self.membership,
        };
        Ok(Snapshot {
            meta,
            snapshot: Bytes::from([&next_seq.0.to_le_bytes()[..], &self.state].concat()),
        })
    }

    fn arrived(meta: &SnapshotMeta, mut snapshot: Bytes) -> io::Result<Self> {
        let next_seq = *snapshot
            .first_chunk::<SEQ_BYTES>()
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        let (next_seq, state) = (
            Some(Seq(u64::from_le_bytes(next_seq))),
            snapshot.split_off(SEQ_BYTES),
        );
        Ok(Self {
            last: meta.last_log_id,
            membership: meta.last_membership.clone(),
            next_seq,
            state,
        })
    }
}

/// The last entry of the next snapshot, counted from 1; 0 until it is set. Cheap to clone.
///
/// A snapshot ends where the log will begin: a replica that installs it must get every entry behind the purge point,
/// because rows that are not in the lake yet are only there.
#[derive(Clone, Default)]
pub(crate) struct SnapshotPoint(Arc<AtomicU64>);

impl SnapshotPoint {
    pub(crate) fn set(&self, lsn: Lsn) {
        self.0.store(lsn.0 + 1, Ordering::Release);
    }

    /// The point, or the last applied entry if the point is unset or later.
    fn or_applied(&self, applied: Option<Position>) -> Option<Lsn> {
        let applied = applied?.index;
        let point = self.0.load(Ordering::Acquire).checked_sub(1);
        Some(Lsn(point.map_or(applied, |point| point.min(applied))))
    }
}

/// The state of one replica.
pub(crate) struct RaftMachine {
    log: Log,
    state: Box<dyn StateMachine>,
    last: Option<Position>,
    /// Those that count from the last snapshot on, oldest first; never empty.
    memberships: Vec<Membership>,
    point: SnapshotPoint,
    /// A snapshot is built beside the machine, and one may be installed meanwhile: the older must not be kept last.
    keeping: Arc<Mutex<()>>,
}

impl RaftMachine {
    /// Starts from the kept snapshot, if there is one; the log does the rest.
    pub(crate) fn open(
        log: Log,
        state: Box<dyn StateMachine>,
        point: SnapshotPoint,
    ) -> io::Result<Self> {
        let mut machine = Self {
            log,
            state,
            last: None,
            memberships: vec![Membership::default()],
            point,
            keeping: Arc::default(),
        };
        if let Some(kept) = kept(&*machine.log.store)? {
            machine.restore(&kept)?;
        }
        Ok(machine)
    }

    fn restore(&mut self, kept: &StoredSnapshot) -> io::Result<()> {
        self.state.restore(&kept.state)?;
        (self.last, self.memberships) = (kept.last, vec![kept.membership.clone()]);
        Ok(())
    }

    /// Applies the log up to and with the entry `last`, and returns the answer to that entry.
    async fn apply_log(&mut self, last: u64) -> io::Result<Bytes> {
        loop {
            let next = self.last.map_or(0, |applied| applied.index + 1);
            let skimmed = match self.log.fresh.range(next, next + 1).is_empty() {
                true => self.state.skim(Lsn(next), Lsn(last))?,
                false => None,
            };
            let (next, bytes_max) = skimmed.map_or((next, PIECE_BYTES), |next| (next.0, 0));
            let piece = self.log.read(next, last + 1, bytes_max)?;
            if piece.first().is_none_or(|first| first.log_id.index != next) {
                return Err(io::Error::other(format!(
                    "the committed entry {next} is not in the log"
                )));
            }
            for entry in piece {
                let is_last = entry.log_id.index == last;
                let answer = self.apply_entry(entry)?;
                if is_last {
                    return Ok(answer);
                }
            }
            // A long log must not keep heartbeats and health checks from this thread.
            tokio::task::yield_now().await;
        }
    }

    fn apply_entry(&mut self, entry: LogEntry) -> io::Result<Bytes> {
        self.last = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Normal(command) => {
                let (lsn, kind) = (Lsn(entry.log_id.index), kind_of(command.kind));
                return self.state.apply(lsn, kind, &command.payload);
            }
            EntryPayload::Membership(membership) => self
                .memberships
                .push(Membership::new(Some(entry.log_id), membership)),
        }
        Ok(Bytes::new())
    }

    fn membership(&self) -> &Membership {
        self.memberships
            .last()
            .expect("invariant: there is always a membership")
    }

    /// The membership that counts behind the entry `at`; older ones are forgotten.
    fn membership_at(&mut self, at: Lsn) -> Membership {
        let behind = |membership: &Membership| {
            membership
                .log_id()
                .is_none_or(|log_id| log_id.index <= at.0)
        };
        let newer = self.memberships.partition_point(behind);
        drop(self.memberships.drain(..newer.saturating_sub(1)));
        self.memberships
            .first()
            .expect("invariant: there is always a membership")
            .clone()
    }

    /// Position of an applied entry.
    fn position(&self, at: Lsn) -> io::Result<Position> {
        if let Some(last) = self.last.filter(|last| last.index == at.0) {
            return Ok(last);
        }
        let record = self
            .log
            .store
            .records(at, Lsn(at.0 + 1), usize::MAX)?
            .pop()
            .ok_or(io::ErrorKind::NotFound)?;
        Ok(position(record.lsn, record.term))
    }

    /// The requested snapshot, or the stored one if it reaches as far.
    fn snapshot(&mut self) -> io::Result<StoredSnapshot> {
        let Some(at) = self.point.or_applied(self.last) else {
            let (membership, state) = (self.membership().clone(), self.state.snapshot(Lsn(0))?);
            return Ok(StoredSnapshot {
                last: None,
                membership,
                next_seq: Some(Seq::FIRST),
                state,
            });
        };
        let old =
            kept(&*self.log.store)?.filter(|kept| kept.last.is_some_and(|last| last.index >= at.0));
        if let Some(old) = old {
            return Ok(old);
        }
        let (next_seq, state) = (
            Some(self.log.store.next_seq_after(at)?),
            self.state.snapshot(at)?,
        );
        Ok(StoredSnapshot {
            last: Some(self.position(at)?),
            membership: self.membership_at(at),
            next_seq,
            state,
        })
    }
}

/// Restores `state` from the stored snapshot, if any; returns its position and membership.
pub(super) fn restore_stored(
    store: &dyn ReplicaStore,
    state: &mut dyn StateMachine,
) -> io::Result<(Option<Position>, Membership)> {
    let Some(kept) = kept(store)? else {
        return Ok((None, Membership::default()));
    };
    state.restore(&kept.state)?;
    Ok((kept.last, kept.membership))
}

fn kept(store: &dyn ReplicaStore) -> io::Result<Option<StoredSnapshot>> {
    store
        .meta(SNAPSHOT)?
        .map(|bytes| StoredSnapshot::decode(&bytes))
        .transpose()
}

impl RaftStateMachine<Types> for RaftMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<Position>, Membership)> {
        Ok((self.last, self.membership().clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let index = entry.log_id.index;
            let answer = match &entry.payload {
                EntryPayload::Normal(command) if *command == Command::UNREAD => {
                    self.apply_log(index).await?
                }
                _ => self.apply_entry(entry)?,
            };
            self.log.fresh.answered(index);
            if let Some(responder) = responder {
                responder.send(Answer(answer));
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            store: Arc::clone(&self.log.store),
            kept: Some(self.snapshot()),
            keeping: Arc::clone(&self.keeping),
        }
    }

    /// The log begins again in the same step in which the snapshot is kept: after a crash there are both or none.
    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Bytes) -> io::Result<()> {
        let kept = StoredSnapshot::arrived(meta, snapshot)?;
        let keeping = Arc::clone(&self.keeping);
        let _one_at_a_time = keeping.lock().await;
        if let (Some(last), Some(next_seq)) = (kept.last, kept.next_seq) {
            let base = Base {
                lsn: Lsn(last.index),
                next_seq,
            };
            let values = vec![
                (SNAPSHOT.to_owned(), kept.encode()),
                (PURGED.to_owned(), json(&last)),
            ];
            durable(|done| self.log.store.install(base, values, done)).await?;
        }
        self.restore(&kept)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        kept(&*self.log.store)?
            .map(|kept| kept.snapshot(&*self.log.store))
            .transpose()
    }
}

/// A snapshot that is about to be kept.
pub(crate) struct Builder {
    store: Arc<dyn ReplicaStore>,
    kept: Option<io::Result<StoredSnapshot>>,
    keeping: Arc<Mutex<()>>,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let new = self
            .kept
            .take()
            .unwrap_or_else(|| Err(io::Error::other("a builder builds once")))?;
        let _one_at_a_time = self.keeping.lock().await;
        let newer = kept(&*self.store)?.filter(|kept| kept.last > new.last);
        let kept = newer.unwrap_or(new);
        put(&*self.store, SNAPSHOT, kept.encode()).await?;
        kept.snapshot(&*self.store)
    }
}
