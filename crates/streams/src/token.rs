//! Resume tokens: cluster, filter and the next position of each shard, sealed with a key of the cluster.
//!
//! The seal is a keyed checksum, not a signature: a token opens nothing (the tenant comes from the credential), it
//! must only not be mixed up with another filter's, another cluster's or a damaged one.
//!
//! A token is also accepted as text: base64, and `~SHARD:SEQ` for each shard in which the client has consumed events
//! beyond it.

use std::borrow::Cow;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use watershed_actors::Cursor;
use watershed_schema::{Seq, ShardId};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::error::StreamError;

const VERSION: u8 = 1;
/// Of a live query.
const LIVE_VERSION: u8 = 2;
const HEAD_BYTES: usize = 1 + 16 + 8;
const SEAL_BYTES: usize = 8;
const CURSOR_BYTES: usize = 2 + 8;
const LIVE_HEAD_BYTES: usize = 3 * 8;
const SHARD_BYTES: usize = 2 + 2 * 8;
const TEXT_BYTES_MAX: usize = 64 << 10;
const OTHER_VERSION: &str =
    "not a token of this version, or of a live query for events, or the other way round";

/// The content of the token of a live query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LivePlace {
    /// Windows that begin before are closed.
    pub(crate) closed_us: i64,
    /// Events so far that came after their window was closed, and those that no tier has any longer.
    pub(crate) late: u64,
    pub(crate) lost: u64,
    pub(crate) shards: Vec<ShardPlace>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShardPlace {
    pub(crate) shard: ShardId,
    /// From here on events are read again.
    pub(crate) from: Seq,
    /// Events before were read.
    pub(crate) read: Seq,
}

/// Writes and reads the tokens of a cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Tokens(Arc<Cluster>);

#[derive(Debug)]
struct Cluster {
    id: u128,
}

impl Tokens {
    pub(crate) fn new(cluster_id: u128) -> Self {
        Self(Arc::new(Cluster { id: cluster_id }))
    }

    pub(crate) fn write(&self, cursors: &[Cursor], filter_hash: u64) -> Vec<u8> {
        self.sealed(VERSION, filter_hash, |token| {
            for cursor in cursors {
                token.extend_from_slice(&cursor.shard.0.to_le_bytes());
                token.extend_from_slice(&cursor.next.0.to_le_bytes());
            }
        })
    }

    pub(crate) fn read(&self, token: &[u8], filter_hash: u64) -> Result<Vec<Cursor>, StreamError> {
        let (token, consumed) = from_text(token)?;
        let body = self.opened(VERSION, &token, filter_hash)?;
        if !body.len().is_multiple_of(CURSOR_BYTES) {
            return Err(invalid(OTHER_VERSION));
        }
        let mut cursors: Vec<_> = body.as_chunks().0.iter().map(cursor).collect();
        for later in consumed {
            match cursors.iter_mut().find(|known| known.shard == later.shard) {
                Some(known) => known.next = known.next.max(later.next),
                None => cursors.push(later),
            }
        }
        Ok(cursors)
    }

    pub(crate) fn write_live(&self, place: &LivePlace, query_hash: u64) -> Vec<u8> {
        self.sealed(LIVE_VERSION, query_hash, |token| {
            token.extend_from_slice(&place.closed_us.to_le_bytes());
            token.extend_from_slice(&place.late.to_le_bytes());
            token.extend_from_slice(&place.lost.to_le_bytes());
            for ShardPlace { shard, from, read } in &place.shards {
                token.extend_from_slice(&shard.0.to_le_bytes());
                token.extend_from_slice(&from.0.to_le_bytes());
                token.extend_from_slice(&read.0.to_le_bytes());
            }
        })
    }

    pub(crate) fn read_live(
        &self,
        token: &[u8],
        query_hash: u64,
    ) -> Result<LivePlace, StreamError> {
        let (token, _) = from_text(token)?;
        let body = self.opened(LIVE_VERSION, &token, query_hash)?;
        let Some((head, shards)) = body.split_first_chunk::<LIVE_HEAD_BYTES>() else {
            return Err(invalid(OTHER_VERSION));
        };
        if !shards.len().is_multiple_of(SHARD_BYTES) {
            return Err(invalid(OTHER_VERSION));
        }
        let shard = |bytes: &[u8; SHARD_BYTES]| ShardPlace {
            shard: shard(bytes),
            from: Seq(number(&bytes[2..])),
            read: Seq(number(&bytes[10..])),
        };
        Ok(LivePlace {
            closed_us: number(head).cast_signed(),
            late: number(&head[8..]),
            lost: number(&head[16..]),
            shards: shards.as_chunks().0.iter().map(shard).collect(),
        })
    }

    fn sealed(&self, version: u8, hash: u64, fill: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut token = vec![version];
        token.extend_from_slice(&self.0.id.to_le_bytes());
        token.extend_from_slice(&hash.to_le_bytes());
        fill(&mut token);
        token.extend_from_slice(&self.seal(&token).to_le_bytes());
        token
    }

    fn opened<'a>(&self, version: u8, token: &'a [u8], hash: u64) -> Result<&'a [u8], StreamError> {
        let Some((body, seal)) = token.split_last_chunk::<SEAL_BYTES>() else {
            return Err(invalid("too short"));
        };
        if body.len() < HEAD_BYTES || body[0] != version {
            return Err(invalid(OTHER_VERSION));
        }
        if body[1..17] != self.0.id.to_le_bytes() {
            return Err(invalid("belongs to another cluster"));
        }
        if u64::from_le_bytes(*seal) != self.seal(body) {
            return Err(invalid("is damaged"));
        }
        if body[17..25] != hash.to_le_bytes() {
            return Err(invalid("belongs to another filter, query or tenant"));
        }
        Ok(&body[HEAD_BYTES..])
    }

    fn seal(&self, body: &[u8]) -> u64 {
        let bytes = self.0.id.to_le_bytes();
        xxh3_64_with_seed(
            body,
            u64::from_le_bytes(
                bytes[..8]
                    .try_into()
                    .expect("invariant: eight of sixteen bytes"),
            ),
        )
    }
}

/// The bytes of a token, and the positions after the events that its text names as consumed.
fn from_text(token: &[u8]) -> Result<(Cow<'_, [u8]>, Vec<Cursor>), StreamError> {
    // Both versions begin with `A` in base64.
    let Some(text) = str::from_utf8(token)
        .ok()
        .filter(|text| text.starts_with('A'))
    else {
        return Ok((token.into(), Vec::new()));
    };
    if text.len() > TEXT_BYTES_MAX {
        return Err(invalid(&format!(
            "has {} bytes, limit {TEXT_BYTES_MAX}",
            text.len()
        )));
    }
    let mut parts = text.split('~');
    let bytes = URL_SAFE_NO_PAD
        .decode(parts.next().unwrap_or_default())
        .ok();
    let after = |part: &str| {
        let (shard, seq) = part.split_once(':')?;
        Some(Cursor {
            shard: ShardId(shard.parse().ok()?),
            next: Seq(seq.parse::<u64>().ok()?.checked_add(1)?),
        })
    };
    let both = bytes.map(Cow::Owned).zip(parts.map(after).collect());
    both.ok_or_else(|| invalid("is damaged"))
}

fn invalid(reason: &str) -> StreamError {
    StreamError::Invalid(format!("resume_token: {reason}"))
}

fn cursor(bytes: &[u8; CURSOR_BYTES]) -> Cursor {
    Cursor {
        shard: shard(bytes),
        next: Seq(number(&bytes[2..])),
    }
}

fn shard(bytes: &[u8]) -> ShardId {
    ShardId(u16::from_le_bytes(
        bytes[..2].try_into().expect("invariant: two bytes or more"),
    ))
}

fn number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(
        bytes[..8]
            .try_into()
            .expect("invariant: eight bytes or more"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_good_for_its_own_question_only() {
        let tokens = Tokens::new(7);
        let cursors = vec![
            Cursor {
                shard: ShardId(3),
                next: Seq(99),
            },
            Cursor {
                shard: ShardId(4),
                next: Seq(1),
            },
        ];
        let token = tokens.write(&cursors, 5);
        let read: Vec<_> = tokens
            .read(&token, 5)
            .unwrap()
            .into_iter()
            .map(|cursor| (cursor.shard.0, cursor.next.0))
            .collect();
        assert_eq!(read, [(3, 99), (4, 1)]);
        assert!(
            tokens
                .read(&token, 6)
                .unwrap_err()
                .to_string()
                .contains("another filter")
        );
        assert!(
            Tokens::new(8)
                .read(&token, 5)
                .unwrap_err()
                .to_string()
                .contains("another cluster")
        );
        for place in 0..token.len() {
            let mut damaged = token.clone();
            damaged[place] ^= 1;
            assert!(tokens.read(&damaged, 5).is_err(), "byte {place}");
            assert!(tokens.read(&token[..place], 5).is_err(), "cut at {place}");
        }
        assert!(tokens.read_live(&token, 5).is_err());
    }

    proptest::proptest! {
        #![proptest_config(watershed_test_seed::properties(1, 256))]

        #[test]
        fn text_adds_consumed_events(next in 1..99_u64, seq in 0..99_u64, rest in "[~:0-9x]{0,8}") {
            let tokens = Tokens::new(7);
            let cursor = Cursor { shard: ShardId(3), next: Seq(next) };
            let text = URL_SAFE_NO_PAD.encode(tokens.write(&[cursor], 5));
            let read = |text: String| {
                let cursors = tokens.read(text.as_bytes(), 5).ok()?.into_iter();
                Some(Vec::from_iter(cursors.map(|cursor| (cursor.shard.0, cursor.next.0))))
            };
            assert_eq!(read(text.clone()), Some(vec![(3, next)]));
            let both = vec![(3, next.max(seq + 1)), (4, 9)];
            assert_eq!(read(format!("{text}~3:{seq}~4:8")), Some(both));
            assert_eq!(read(format!("{text}{rest}~")), None);
        }
    }

    #[test]
    fn live_query_token_keeps_its_position() {
        let tokens = Tokens::new(7);
        let shards = [(3, 9, 99), (4, 1, 1)].map(|(shard, from, read)| ShardPlace {
            shard: ShardId(shard),
            from: Seq(from),
            read: Seq(read),
        });
        let place = LivePlace {
            closed_us: -5,
            late: 6,
            lost: 7,
            shards: shards.to_vec(),
        };
        let token = tokens.write_live(&place, 5);
        assert_eq!(tokens.read_live(&token, 5).unwrap(), place);
        assert!(tokens.read(&token, 5).is_err() && tokens.read_live(&token, 6).is_err());
        for cut in 0..token.len() {
            assert!(tokens.read_live(&token[..cut], 5).is_err(), "cut at {cut}");
        }
    }
}
