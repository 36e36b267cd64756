//! A position between two events of a subscription, and its text form.
//!
//! The server's token covers a whole message. To resume in the middle of one, a cursor holds the
//! token before that message and the last sequence number that was consumed of it. Shards may come
//! in another order after a resume, so several can have such a number at once.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::start::{NoStart, Start};

/// A position in a subscription. Its text is a [`Start`], followed by `~SHARD:SEQ` for each shard
/// that was consumed further.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor {
    pub(crate) start: Start,
    pub(crate) consumed: BTreeMap<u32, u64>,
}

impl From<Start> for Cursor {
    fn from(start: Start) -> Self {
        Self {
            start,
            consumed: BTreeMap::new(),
        }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.start)?;
        self.consumed
            .iter()
            .try_for_each(|(shard, seq)| write!(formatter, "~{shard}:{seq}"))
    }
}

impl FromStr for Cursor {
    type Err = NoStart;

    fn from_str(text: &str) -> Result<Self, NoStart> {
        let mut parts = text.trim().split('~');
        let start = parts.next().unwrap_or_default().parse()?;
        let position = |part: &str| {
            let (shard, seq) = part.split_once(':')?;
            Some((shard.parse().ok()?, seq.parse().ok()?))
        };
        let consumed = parts.map(position).collect::<Option<_>>();
        Ok(Self {
            start,
            consumed: consumed.ok_or_else(|| NoStart(text.to_owned()))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_survives_its_text_form() {
        let mut random = fastrand::Rng::with_seed(26);
        for _ in 0..500 {
            let start = match random.u8(..4) {
                0 => Start::Now,
                1 => Start::Earliest,
                2 => Start::TimestampUs(random.i64(0..1 << 55)),
                _ => Start::Token((0..random.u8(16..80)).map(|_| random.u8(..)).collect()),
            };
            let consumed = (0..random.u8(..4))
                .map(|_| (random.u32(..), random.u64(..)))
                .collect();
            let cursor = Cursor { start, consumed };
            assert_eq!(cursor.to_string().parse(), Ok(cursor.clone()));
            assert!(
                format!("{cursor}~{}", random.char(..))
                    .parse::<Cursor>()
                    .is_err()
            );
        }
    }
}
