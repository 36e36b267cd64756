//! Large responses: the first chunk is sent at once, the caller fetches the others.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use parking_lot::Mutex;
use watershed_schema::NodeId;

use super::error::ChunkError;
use super::pending::Pending;
use super::requests::PART_BYTES;

/// Kind of a request for the next piece.
pub(super) const MORE: u8 = 101;

/// An answer as it came: whole, or its first piece.
#[derive(Debug, PartialEq)]
pub(super) enum Piece {
    Whole(Bytes),
    First(First),
}

/// The first piece, and the handle for requesting the others.
#[derive(Debug, PartialEq)]
pub(super) struct First {
    pub(super) id: u64,
    pub(super) total: usize,
    pub(super) piece: Bytes,
}

/// Reads the head of an answer.
pub(super) fn opened(mut answer: Bytes) -> Result<Piece, ChunkError> {
    match answer.try_get_u8() {
        Ok(0) => Ok(Piece::Whole(answer)),
        Ok(1) if answer.len() > 12 => {
            let (id, total) = (answer.get_u64(), answer.get_u32() as usize);
            Ok(Piece::First(First {
                id,
                total,
                piece: answer,
            }))
        }
        _ => Err(ChunkError::Header {
            bytes: answer.len(),
        }),
    }
}

/// The body of a request for the piece at `at`.
pub(super) fn more(id: u64, at: usize) -> Bytes {
    let mut body = BytesMut::with_capacity(12);
    body.put_u64(id);
    body.put_u32(u32::try_from(at).unwrap_or(u32::MAX));
    body.freeze()
}

/// Answers that are not fetched yet.
#[derive(Default)]
pub(super) struct Responses {
    waiting: Mutex<Pending<Bytes>>,
    next: AtomicU64,
}

impl Responses {
    /// Returns the first piece of a response; the rest is kept for a while.
    pub(super) fn first(&self, to: NodeId, answer: Bytes) -> Result<Bytes, ChunkError> {
        if answer.len() <= PART_BYTES {
            return Ok([&[0], answer.as_ref()].concat().into());
        }
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let mut first = BytesMut::with_capacity(13 + PART_BYTES);
        first.put_u8(1);
        first.put_u64(id);
        first.put_u32(u32::try_from(answer.len()).unwrap_or(u32::MAX));
        first.put_slice(&answer[..PART_BYTES]);
        self.waiting.lock().insert((to, id), answer.len(), answer)?;
        Ok(first.freeze())
    }

    /// The piece that is requested; the last one ends it.
    pub(super) fn next(&self, to: NodeId, mut body: Bytes) -> Result<Bytes, ChunkError> {
        if body.len() != 12 {
            return Err(ChunkError::Header { bytes: body.len() });
        }
        let (id, at) = (body.get_u64(), body.get_u32() as usize);
        let mut waiting = self.waiting.lock();
        let answer = waiting.get_mut((to, id)).ok_or(ChunkError::UnknownCall)?;
        if at >= answer.len() {
            return Err(ChunkError::OutOfRange {
                at,
                total: answer.len(),
            });
        }
        let end = answer.len().min(at + PART_BYTES);
        let (piece, is_last) = (answer.slice(at..end), end == answer.len());
        if is_last {
            waiting.remove((to, id));
        }
        Ok(piece)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_become_the_answer_again() {
        let (rests, me) = (Responses::default(), NodeId(1));
        let answer: Bytes = (0..=250_u8).cycle().take(PART_BYTES * 2 + 7).collect();
        let Ok(Piece::First(First { id, total, piece })) =
            opened(rests.first(me, answer.clone()).unwrap())
        else {
            panic!("parted")
        };
        assert_eq!(total, answer.len());
        assert!(
            rests.next(NodeId(2), more(id, PART_BYTES)).is_err(),
            "it is another node's"
        );
        let second = rests.next(me, more(id, PART_BYTES)).unwrap();
        let third = rests.next(me, more(id, PART_BYTES * 2)).unwrap();
        assert_eq!([piece, second, third].concat(), answer);
        assert!(
            rests.next(me, more(id, PART_BYTES)).is_err(),
            "it was fetched"
        );
    }

    #[test]
    fn a_small_answer_comes_whole() {
        let answer = Bytes::from_static(b"small");
        assert_eq!(
            opened(
                Responses::default()
                    .first(NodeId(1), answer.clone())
                    .unwrap()
            ),
            Ok(Piece::Whole(answer))
        );
        assert!(opened(Bytes::new()).is_err() && opened(Bytes::from_static(&[1, 2])).is_err());
    }
}
