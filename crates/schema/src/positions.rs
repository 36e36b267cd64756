//! The one axis of a shard, and the order that holds on it.
//!
//! `trimmed ≤ archived ≤ staged ≤ tail`; every position is exclusive ("all below it").
//! Without a lake, retention moves `expired`. Such events count as staged, in no files.

use crate::Seq;

/// A shard's positions. The setters assert their order, in release builds too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Positions {
    trimmed: Seq,
    archived: Seq,
    staged: Seq,
    tail: Seq,
    expired: Seq,
    generation: u64,
}

impl Default for Positions {
    fn default() -> Self {
        Self {
            trimmed: Seq::FIRST,
            archived: Seq::FIRST,
            staged: Seq::FIRST,
            tail: Seq::FIRST,
            expired: Seq::FIRST,
            generation: 0,
        }
    }
}

impl Positions {
    /// First event still in the hot tier.
    #[must_use]
    pub fn trimmed(&self) -> Seq {
        self.trimmed
    }

    /// Everything below is inside an Iceberg snapshot.
    #[must_use]
    pub fn archived(&self) -> Seq {
        self.archived
    }

    /// Everything below is in data files that the shard's log knows.
    #[must_use]
    pub fn staged(&self) -> Seq {
        self.staged
    }

    /// The next event's number: everything below is committed and durable.
    #[must_use]
    pub fn tail(&self) -> Seq {
        self.tail
    }

    /// Retention has deleted everything below, and no lake has it.
    #[must_use]
    pub fn expired(&self) -> Seq {
        self.expired
    }

    /// The first event that the hot tier returns.
    #[must_use]
    pub fn first(&self) -> Seq {
        self.trimmed.max(self.expired)
    }

    /// The first event that is neither archived nor expired.
    #[must_use]
    pub fn waiting(&self) -> Seq {
        self.archived.max(self.expired)
    }

    /// Retention has deleted everything below; an earlier position changes nothing.
    pub fn expire(&mut self, below: Seq) {
        self.expired = self.expired.max(below.min(self.tail));
    }

    /// The generation of the last fence. No event below the tail was routed by a later one.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// A fence was committed; an earlier one changes nothing.
    pub fn fence(&mut self, generation: u64) {
        self.generation = self.generation.max(generation);
    }

    /// More events were committed.
    pub fn set_tail(&mut self, tail: Seq) {
        assert!(tail >= self.tail, "invariant: the tail only grows");
        self.tail = tail;
    }

    /// A range was written to data files.
    pub fn set_staged(&mut self, staged: Seq) {
        assert!(
            self.staged <= staged && staged <= self.tail,
            "invariant: staged is between itself and the tail"
        );
        self.staged = staged;
    }

    /// A snapshot holds everything below.
    pub fn set_archived(&mut self, archived: Seq) {
        assert!(
            self.archived <= archived && archived <= self.staged,
            "invariant: archived is between itself and staged"
        );
        self.archived = archived;
    }

    /// The hot tier let go of everything below.
    pub fn set_trimmed(&mut self, trimmed: Seq) {
        assert!(
            self.trimmed <= trimmed && trimmed <= self.archived,
            "invariant: only archived events are trimmed"
        );
        self.trimmed = trimmed;
    }
}
