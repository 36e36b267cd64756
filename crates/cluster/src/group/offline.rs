//! Reads and rewrites the log of a replica that is not running.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use openraft::{EmptyNode, EntryPayload};
use watershed_schema::{EntryKind, LogRecord, Lsn, NodeId, Term};
use watershed_supervision::boxed;

use super::catch_up::CATCHING_UP;
use super::log::{VOTE, durable, put};
use super::machine::{SNAPSHOT, StoredSnapshot, restore_stored};
use super::storage::ReplicaStore;
use super::types::{Vote, json, to_entry};
use crate::StateMachine;

const READ_BYTES: usize = 4 * 1024 * 1024;
/// Added to the term by [`force_sole_voter`]. The lost replicas may have held elections that the
/// survivor missed, and the term of the control group fences their commits to the lake.
const TERM_GAP: u64 = 1_000_000;

/// The end of a stored log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEnd {
    /// The last entry. Of two logs, Raft prefers the one for which this is greater.
    pub last: Option<(Term, Lsn)>,
    /// The voters according to the newest membership.
    pub voters: BTreeSet<NodeId>,
    /// Whether the replica started empty and may lack entries that it once acknowledged.
    pub is_catching_up: bool,
}

/// Applies the snapshot and all entries to `state`, including entries that may not be committed.
///
/// # Errors
/// When the store cannot be read.
pub fn replay(store: &dyn ReplicaStore, state: &mut dyn StateMachine) -> io::Result<LogEnd> {
    let (snapshot, membership) = restore_stored(store, state)?;
    let mut end = LogEnd {
        is_catching_up: store
            .meta(CATCHING_UP)?
            .is_some_and(|flag| !flag.is_empty()),
        last: snapshot.map(|at| (Term(at.leader_id.term), Lsn(at.index))),
        voters: membership.membership().voter_ids().map(NodeId).collect(),
    };
    loop {
        let records = store.records(end.next(), Lsn(i64::MAX.cast_unsigned()), READ_BYTES)?;
        if records.is_empty() {
            return Ok(end);
        }
        for record in records {
            let (lsn, kind) = (record.lsn, record.kind);
            end.last = Some((record.term, lsn));
            match to_entry(record)?.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => drop(state.apply(lsn, kind, &command.payload)?),
                EntryPayload::Membership(members) => {
                    end.voters = members.voter_ids().map(NodeId).collect();
                }
            }
        }
    }
}

/// The state in the stored snapshot, if there is one, after a check of its checksum; `meta` reads a value beside the log.
///
/// # Errors
/// When the snapshot is damaged or cannot be read.
pub fn snapshot_state(
    meta: impl FnOnce(&str) -> io::Result<Option<Bytes>>,
) -> io::Result<Option<Bytes>> {
    let state = |bytes| Ok(StoredSnapshot::decode(&bytes)?.state);
    meta(SNAPSHOT)?.map(state).transpose()
}

impl LogEnd {
    fn next(&self) -> Lsn {
        Lsn(self.last.map_or(0, |(_, lsn)| lsn.0 + 1))
    }
}

/// Makes `node` the only member and appends `commands`. At its next start it commits the whole log.
///
/// This bypasses consensus: the other replicas must never reach `node` again.
///
/// # Errors
/// When the store cannot be written.
#[boxed]
pub async fn force_sole_voter(
    store: &dyn ReplicaStore,
    end: &LogEnd,
    node: NodeId,
    commands: Vec<(EntryKind, Bytes)>,
) -> io::Result<()> {
    let voted = match store.meta(VOTE)? {
        Some(vote) => serde_json::from_slice::<Vote>(&vote)?.leader_id.term,
        None => 0,
    };
    let term = Term(voted.max(end.last.map_or(0, |(term, _)| term.0)) + TERM_GAP);
    put(store, VOTE, json(&Vote::new(term.0, node.0))).await?;
    put(store, CATCHING_UP, Bytes::new()).await?;
    let members = json(&openraft::Membership::<u64, EmptyNode>::new_with_defaults(
        vec![[node.0].into()],
        [],
    ));
    // Twice: at its start openraft takes the last but one membership for the committed one.
    let entries = std::iter::repeat_n((EntryKind::Membership, members), 2).chain(commands);
    let records = entries
        .zip(end.next().0..)
        .map(|((kind, payload), lsn)| LogRecord {
            lsn: Lsn(lsn),
            term,
            kind,
            payload,
        })
        .collect();
    durable(|done| store.append(records, done)).await
}
