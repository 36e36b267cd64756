//! Reads and rewrites the log of a replica that is not running.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use openraft::{EmptyNode, EntryPayload};
use watershed_schema::{EntryKind, LogRecord, Lsn, NodeId, Term};
use watershed_supervision::boxed;

use super::catch_up::{CATCHING_UP, DAMAGED, damage_in};
use super::log::{PURGED, VOTE, durable, put};
use super::machine::{SNAPSHOT, StoredSnapshot, restore_stored};
use super::storage::ReplicaStore;
use super::types::{Position, Vote, json, to_entry};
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
    /// Whether it does so in place of a damaged log, which had other replicas.
    pub replaces_damaged: bool,
}

/// Applies the snapshot and all entries to `state`, including entries that may not be committed.
///
/// # Errors
/// When the store cannot be read.
pub fn replay(store: &dyn ReplicaStore, state: &mut dyn StateMachine) -> io::Result<LogEnd> {
    let (snapshot, membership) = restore_stored(store, state)?;
    let flag = store.meta(CATCHING_UP)?.unwrap_or_default();
    let mut end = LogEnd {
        is_catching_up: !flag.is_empty(),
        replaces_damaged: damage_in(&flag).is_some(),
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

/// Describes what is wrong with the values beside a log whose first entry is `first`, if anything is.
///
/// # Errors
/// Those of `meta`, which reads a value.
pub fn damage<E>(
    first: Option<Lsn>,
    meta: impl Fn(&str) -> Result<Option<Bytes>, E>,
) -> Result<Option<String>, E> {
    // The snapshot last: it is written before the entries are purged.
    let (vote, purged, snapshot) = (meta(VOTE)?, meta(PURGED)?, meta(SNAPSHOT)?);
    if vote.is_some_and(|vote| serde_json::from_slice::<Vote>(&vote).is_err()) {
        return Ok(Some("the vote cannot be read".to_owned()));
    }
    let purged = purged.map(|purged| serde_json::from_slice::<Position>(&purged));
    let Ok(purged) = purged.transpose() else {
        return Ok(Some("the purge point cannot be read".to_owned()));
    };
    let covered = match snapshot.as_ref().map(StoredSnapshot::decode).transpose() {
        Ok(snapshot) => snapshot.and_then(|snapshot| snapshot.last),
        Err(error) => return Ok(Some(format!("the snapshot cannot be read: {error}"))),
    };
    let after = |position: Option<Position>| position.map_or(0, |at| at.index.saturating_add(1));
    let (next, start) = (
        after(covered),
        after(purged).max(first.unwrap_or_default().0),
    );
    Ok((next < start).then(|| format!("entry {next} is neither in the snapshot nor in the log")))
}

/// The values of an empty log that replaces a damaged one. With `term`, it rejects a deposed leader,
/// whose entries could otherwise be committed in place of those that the damaged log helped to commit.
#[must_use]
pub fn awaiting_copy(term: Term, finding: &str) -> [(&'static str, Bytes); 2] {
    // No node has the number 0.
    let vote = json(&Vote::new(term.0, 0));
    [
        (CATCHING_UP, format!("{DAMAGED}{finding}").into()),
        (VOTE, vote),
    ]
}

/// The values that are left of a damaged log.
#[derive(Debug, Default)]
pub struct Remnant {
    /// The highest term.
    pub term: Term,
    /// The last entry of the newest snapshot that is whole, and its state.
    pub snapshot: Option<(Lsn, Bytes)>,
}

impl Remnant {
    /// Chooses among the candidates that `values` finds for a key.
    ///
    /// # Errors
    /// Those of `values`.
    pub fn of<E>(
        mut values: impl FnMut(&str, &mut dyn FnMut(&[u8])) -> Result<(), E>,
    ) -> Result<Self, E> {
        let mut best = Self::default();
        values(VOTE, &mut |value| {
            let term = serde_json::from_slice::<Vote>(value).map_or(0, |vote| vote.leader_id.term);
            best.term = best.term.max(Term(term));
        })?;
        values(SNAPSHOT, &mut |value| {
            if let Ok(snapshot) = StoredSnapshot::decode(&Bytes::copy_from_slice(value))
                && let Some(last) = snapshot.last
                && (best.snapshot.as_ref()).is_none_or(|(lsn, _)| lsn.0 < last.index)
            {
                best.term = best.term.max(Term(last.leader_id.term));
                best.snapshot = Some((Lsn(last.index), snapshot.state));
            }
        })?;
        Ok(best)
    }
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
