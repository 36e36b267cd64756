//! Types that the files of a replica share.

use std::sync::Arc;

use watershed_lake::{Staged, StagedFile};
use watershed_schema::proto::DeadLetter;
use watershed_schema::{EventBatch, Lsn, Seq, proto};

use crate::Permit;

/// A range whose rows are in data files that no snapshot names yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StagedFiles {
    pub(crate) from_seq: Seq,
    pub(crate) to_seq: Seq,
    /// In the lake's own form, tens of kilobytes each. Shared: every mark of the past holds what was staged then.
    pub(crate) files: Arc<Staged>,
    /// Its dead letter. Boxed: marks hold hundreds of ranges, and few have one.
    pub(crate) dead_letter: Option<Box<DeadLetter>>,
}

/// A committed append.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Appended {
    /// Events that are new.
    pub events: u64,
    /// Events that were here already.
    pub duplicates: u64,
}

/// Events for a shard, and the generation of the routing that chose it.
#[derive(Clone)]
pub(crate) struct Piece {
    pub(crate) batch: Arc<EventBatch>,
    pub(crate) generation: u64,
    pub(crate) permit: Arc<Permit>,
}

/// The pieces of several requests, which are committed in one entry.
pub(crate) struct Pieces {
    pub(crate) batches: Vec<Arc<EventBatch>>,
    pub(crate) generation: u64,
    pub(crate) permit: Arc<Permit>,
}

impl Pieces {
    /// The bytes of each.
    pub(crate) fn sizes(&self) -> impl Iterator<Item = usize> {
        self.batches.iter().map(|batch| batch.body().len())
    }
}

impl From<Piece> for Pieces {
    fn from(piece: Piece) -> Self {
        Self {
            batches: vec![piece.batch],
            generation: piece.generation,
            permit: piece.permit,
        }
    }
}

/// Committed events, in order.
#[derive(Clone, Debug)]
pub struct Page {
    /// Batches with the number of their first event; the first may begin before what was requested.
    pub blocks: Vec<(Seq, Arc<EventBatch>)>,
    /// The position to continue from; no matching event is between the last block and it.
    pub next: Seq,
}

impl StagedFiles {
    pub(crate) fn to_proto(&self) -> proto::Staged {
        let text = |files: &[StagedFile]| files.iter().map(|file| file.0.clone()).collect();
        let own = |(tenant, files): (&String, &Vec<StagedFile>)| proto::StagedOwn {
            tenant: tenant.clone(),
            files: text(files),
        };
        proto::Staged {
            from_seq_inclusive: self.from_seq.0,
            to_seq_exclusive: self.to_seq.0,
            files: text(&self.files.shared),
            own: self.files.own.iter().map(own).collect(),
            dead_letter: self.dead_letter.as_deref().cloned(),
            is_expired: false,
        }
    }

    pub(crate) fn from_proto(staged: proto::Staged) -> Self {
        let files = |texts: Vec<String>| texts.into_iter().map(StagedFile).collect();
        let own = staged
            .own
            .into_iter()
            .map(|own| (own.tenant, files(own.files)))
            .collect();
        let (from_seq, to_seq) = (Seq(staged.from_seq_inclusive), Seq(staged.to_seq_exclusive));
        let dead_letter = staged.dead_letter.map(Box::new);
        Self {
            from_seq,
            to_seq,
            files: Arc::new(Staged {
                shared: files(staged.files),
                own,
            }),
            dead_letter,
        }
    }
}

/// The last deletion of a shard. Later ones compare greater; the default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Erased {
    pub(super) lsn: Lsn,
    /// The log may hold deleted events before this position.
    pub(crate) below: Seq,
}

impl From<proto::LastErasure> for Erased {
    fn from(last: proto::LastErasure) -> Self {
        Self {
            lsn: Lsn(last.lsn),
            below: Seq(last.below_seq),
        }
    }
}

impl From<Erased> for proto::LastErasure {
    fn from(erased: Erased) -> Self {
        Self {
            lsn: erased.lsn.0,
            below_seq: erased.below.0,
        }
    }
}
