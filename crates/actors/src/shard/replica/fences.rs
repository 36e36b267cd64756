//! The fences in a shard's log, which order it by generations of the routing.
//!
//! The leader logs a fence before the first event of a later generation, or when another shard takes
//! over some of its keys. It refuses appends of earlier generations from then on, so its answer to
//! "do you have these ids?" is final. Streams use the positions to keep the order across a change.

use watershed_schema::Seq;
use watershed_schema::proto::Fence;

/// Oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fences(pub(crate) Vec<Fence>);

impl Fences {
    /// The last generation; 0 without a fence.
    pub(crate) fn generation(&self) -> u64 {
        self.0.last().map_or(0, |fence| fence.generation)
    }

    pub(crate) fn add(&mut self, generation: u64, at: Seq) {
        if generation > self.generation() {
            self.0.push(Fence {
                generation,
                seq: at.0,
            });
        }
    }

    /// The position before which all events are of earlier generations, and none after.
    pub(crate) fn start_of(&self, generation: u64) -> Option<Seq> {
        let later = self.0.iter().find(|fence| fence.generation >= generation);
        later.map(|fence| Seq(fence.seq))
    }

    /// The fences that precede the event at `seq`.
    pub(crate) fn before(&self, seq: Seq) -> Self {
        Self(
            self.0
                .iter()
                .copied()
                .filter(|fence| fence.seq <= seq.0)
                .collect(),
        )
    }
}
