//! The stored form of a new single-voter group that starts from a given state instead of an empty log.

use std::collections::BTreeSet;

use bytes::Bytes;
use watershed_schema::{Lsn, NodeId, Seq, Term};

use super::log::{PURGED, VOTE};
use super::machine::{SNAPSHOT, StoredSnapshot};
use super::storage::Base;
use super::types::{Membership, Vote, json, position};

/// The arguments of [`super::ReplicaStore::install`] for an empty store.
#[derive(Clone, Debug)]
pub struct Seed {
    /// The position after which the log starts.
    pub base: Base,
    /// The term of the snapshot, and of entries appended before the group is first opened.
    pub term: Term,
    /// The snapshot, the purge point and the vote.
    pub values: Vec<(String, Bytes)>,
}

impl Seed {
    /// Seeds a group of `node` alone; `state` is a snapshot of its state machine.
    #[must_use]
    pub fn new(node: NodeId, next_seq: Seq, state: Bytes) -> Self {
        Self::at(Lsn(1), Term(1), node, next_seq, state)
    }

    /// The same with the snapshot at a later entry and term, for a log that replaces another.
    #[must_use]
    pub fn at(lsn: Lsn, term: Term, node: NodeId, next_seq: Seq, state: Bytes) -> Self {
        let last = position(lsn, term);
        let voters = openraft::Membership::new_with_defaults(vec![BTreeSet::from([node.0])], []);
        let snapshot = StoredSnapshot {
            last: Some(last),
            membership: Membership::new(Some(last), voters),
            next_seq: Some(next_seq),
            state,
        };
        Self {
            base: Base { lsn, next_seq },
            term,
            values: vec![
                (SNAPSHOT.to_owned(), snapshot.encode()),
                (PURGED.to_owned(), json(&last)),
                (VOTE.to_owned(), json(&Vote::new(term.0, node.0))),
            ],
        }
    }
}
