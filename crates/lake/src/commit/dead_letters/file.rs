//! The file of a dead letter: a checksum, its description and its batches. It is usable without the
//! log.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use watershed_schema::proto::{DeadLetter, DeadLetterBlock, DeadLetterFile};
use watershed_schema::{EventBatch, Seq, ShardId};

use crate::Rows;

const CRC_BYTES: usize = 4;

pub(super) fn encode(dead_letter: &DeadLetter, rows: &Rows) -> Bytes {
    let block = |(first, batch): &(Seq, Arc<EventBatch>)| DeadLetterBlock {
        first_seq: first.0,
        batch: Some(batch.seal()),
    };
    let file = DeadLetterFile {
        about: Some(dead_letter.clone()),
        blocks: rows.blocks.iter().map(block).collect(),
    };
    let mut bytes = vec![0; CRC_BYTES];
    file.encode(&mut bytes)
        .expect("invariant: a vector takes everything");
    let crc = crc32fast::hash(&bytes[CRC_BYTES..]);
    bytes[..CRC_BYTES].copy_from_slice(&crc.to_le_bytes());
    bytes.into()
}

/// The reason why a file cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(super) enum DecodeError {
    #[error("its file is cut off")]
    Truncated,
    #[error("its file is damaged: the checksum is wrong")]
    Checksum,
    #[error("its file lacks the field {0}")]
    Missing(&'static str),
    #[error(transparent)]
    Protobuf(#[from] prost::DecodeError),
    #[error("its shard number is invalid: {0}")]
    Shard(#[from] std::num::TryFromIntError),
    #[error(transparent)]
    Batch(Box<dyn std::error::Error + Send + Sync>),
}

pub(super) fn decode(bytes: Bytes) -> Result<(DeadLetter, Rows), DecodeError> {
    let (crc, rest) = bytes
        .split_first_chunk::<CRC_BYTES>()
        .ok_or(DecodeError::Truncated)?;
    if crc32fast::hash(rest) != u32::from_le_bytes(*crc) {
        return Err(DecodeError::Checksum);
    }
    let file = DeadLetterFile::decode(bytes.slice(CRC_BYTES..))?;
    let dead_letter = file.about.ok_or(DecodeError::Missing("about"))?;
    let blocks = file
        .blocks
        .into_iter()
        .map(open)
        .collect::<Result<_, DecodeError>>()?;
    let shard = ShardId(u16::try_from(dead_letter.shard)?);
    let rows = Rows {
        shard,
        from_seq: Seq(dead_letter.from_seq_inclusive),
        to_seq: Seq(dead_letter.to_seq_exclusive),
        blocks,
    };
    Ok((dead_letter, rows))
}

fn open(block: DeadLetterBlock) -> Result<(Seq, Arc<EventBatch>), DecodeError> {
    let sealed = block.batch.ok_or(DecodeError::Missing("batch"))?;
    Ok((
        Seq(block.first_seq),
        Arc::new(EventBatch::open(&sealed).map_err(|error| DecodeError::Batch(error.into()))?),
    ))
}
