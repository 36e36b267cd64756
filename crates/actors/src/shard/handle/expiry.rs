//! Expired events as a shard's readers and the retention see them.

use prost::Message as _;
use watershed_cluster::GroupError;
use watershed_hot::ScanRequest;
use watershed_schema::{EntryKind, Seq, proto};

use super::ShardHandle;
use crate::shard::replica::ReadError;
use crate::shard::route::propose;

impl ShardHandle {
    /// Runs `read` without the expired events, also if they expire meanwhile.
    ///
    /// # Errors
    /// Those of `read`; [`ReadError::Trimmed`] only for events that are in the lake.
    pub async fn unexpired<T, F>(
        &self,
        mut request: ScanRequest,
        read: impl Fn(ScanRequest) -> F,
    ) -> Result<T, ReadError>
    where
        F: Future<Output = Result<T, ReadError>>,
    {
        let mut expired = self.positions().expired();
        loop {
            request.from_seq = request.from_seq.max(expired.min(request.to_seq_exclusive));
            match read(request.clone()).await {
                Err(ReadError::Trimmed { first }) => {
                    expired = self.positions().expired();
                    if expired <= request.from_seq && !self.is_here() {
                        expired = self.read_index().await?.expired();
                    }
                    if expired <= request.from_seq {
                        return Err(ReadError::Trimmed { first });
                    }
                }
                done => return done,
            }
        }
    }

    /// Deletes the events from `expired` up to `to`. The log refuses that unless `expired` is also
    /// the staged position, so it never touches events that are on their way to a lake.
    pub(crate) async fn expire(&self, expired: Seq, to: Seq) -> Result<(), GroupError> {
        let entry = proto::Staged {
            from_seq_inclusive: expired.0,
            to_seq_exclusive: to.0,
            is_expired: true,
            ..proto::Staged::default()
        };
        propose(
            self.route(),
            EntryKind::Staged,
            entry.encode_to_vec().into(),
        )
        .await
        .map(drop)
    }
}
