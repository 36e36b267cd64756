//! The facts by which a query decides whether a table that was loaded earlier, or the log alone, is enough.
//!
//! Each change of archived events is recorded in the log after its commit, and each read index reports
//! the last one. A table that was requested after that report has the change; the log's copies do not.

use std::time::Instant;

use bytes::Bytes;
use prost::Message as _;
use watershed_hot::ScanRequest;
use watershed_schema::Seq;
use watershed_supervision::boxed;

use super::ShardHandle;
use super::wire;
use crate::Method;
use crate::shard::replica::{Erased, READ_DEADLINE};

/// The last change of archived events, and the time at which this node learned of it.
#[derive(Default)]
pub(super) struct LakeChange {
    last: Erased,
    reported: Option<Instant>,
}

impl ShardHandle {
    /// A leader of an earlier release reports only `erased`, so the lake may have changed at any time.
    pub(super) fn note_lake_change(&self, change: Option<Erased>, erased: Erased) {
        let mut known = self.lake_change.lock();
        if change.is_none_or(|change| change > known.last) {
            known.last = known.last.max(change.unwrap_or(erased));
            known.reported = Some(Instant::now());
        }
    }

    /// A time after the last change of its archived events, as of the last [`Self::read_index`].
    #[must_use]
    pub fn lake_changed(&self) -> Option<Instant> {
        self.lake_change.lock().reported
    }

    /// The position below which the log may have events that the lake has deleted, as of the last [`Self::read_index`].
    pub(crate) fn changed_below(&self) -> Seq {
        self.lake_change.lock().last.below
    }

    /// A position from which the log has all of the shard's matching events and no deleted one, as of
    /// the last [`Self::read_index`]. `None` if there is none, or if that cannot be established.
    #[boxed]
    pub async fn covered_from(&self, mut request: ScanRequest) -> Option<Seq> {
        request.from_seq = self.changed_below();
        if let Some(replica) = self.here() {
            return replica.covered_from(request).await.ok()?;
        }
        let body = Bytes::from(wire::scan(&request).encode_to_vec());
        let response = self.call(self.leader()?, Method::Coverage, body, READ_DEADLINE);
        response.await.ok()?.covered_from_seq.map(Seq)
    }
}
