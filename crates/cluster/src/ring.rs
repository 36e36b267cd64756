//! The ring: tenant and key to shard, the same on every node, for years.
//!
//! Placement is on disk, so every byte that is hashed is ours: never the standard library's hasher, never a
//! derived `Hash`. `hashring`'s `get_with_replicas` returns duplicates and is not used.

use std::hash::{BuildHasher, Hash, Hasher};

use hashring::HashRing;
use watershed_schema::{ShardId, TenantId};
use xxhash_rust::xxh3::Xxh3;

/// Points of each shard on the ring.
const VIRTUAL_POINTS: u16 = 128;

/// xxh3 with seed 0 over the bytes that are written.
#[derive(Clone, Copy, Debug, Default)]
struct FixedHash;

struct FixedHasher(Xxh3);

impl BuildHasher for FixedHash {
    type Hasher = FixedHasher;

    fn build_hasher(&self) -> FixedHasher {
        FixedHasher(Xxh3::new())
    }
}

impl Hasher for FixedHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(&self) -> u64 {
        self.0.digest()
    }
}

/// One of a shard's points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Point {
    shard: ShardId,
    number: u16,
}

impl Hash for Point {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(&self.shard.0.to_le_bytes());
        state.write(&self.number.to_le_bytes());
    }
}

/// The lookup key; the length keeps `(a, bc)` and `(ab, c)` apart.
struct Key<'a> {
    tenant: &'a str,
    key: &'a [u8],
}

impl Hash for Key<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(&(self.tenant.len() as u64).to_le_bytes());
        state.write(self.tenant.as_bytes());
        state.write(self.key);
    }
}

/// Consistent hashing over the shards `0..shards`. More shards move keys only to the added ones.
pub struct Ring {
    points: HashRing<Point, FixedHash>,
    shards: u16,
}

impl std::fmt::Debug for Ring {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Ring({} shards)", self.shards)
    }
}

impl PartialEq for Ring {
    fn eq(&self, other: &Self) -> bool {
        self.shards == other.shards
    }
}

impl Eq for Ring {}

/// One of `count` places for a key. One more place moves keys only to that place, and all get equal
/// shares, which a ring gives only to many (Lamping and Veach, arXiv 1406.2294).
pub(crate) fn place_of(tenant: &TenantId, key: &[u8], count: usize) -> usize {
    let tenant = tenant.as_str();
    let mut random = FixedHash.hash_one(Key { tenant, key });
    let mut place = 0;
    loop {
        random = random
            .wrapping_mul(2_862_933_555_777_941_757)
            .wrapping_add(1);
        let next = ((place as u64 + 1) << 31) / ((random >> 33) + 1);
        match usize::try_from(next) {
            Ok(next) if next < count => place = next,
            _ => return place,
        }
    }
}

impl Ring {
    /// The ring of shards `0..shards`.
    ///
    /// # Panics
    /// When `shards` is 0.
    #[must_use]
    pub fn new(shards: u16) -> Self {
        assert!(shards > 0, "invariant: a cluster has a shard");
        let mut points = HashRing::with_hasher(FixedHash);
        let of_shard = |shard| {
            (0..VIRTUAL_POINTS).map(move |number| Point {
                shard: ShardId(shard),
                number,
            })
        };
        points.batch_add((0..shards).flat_map(of_shard).collect());
        Self { points, shards }
    }

    /// The number of shards.
    #[must_use]
    pub fn shards(&self) -> u16 {
        self.shards
    }

    /// The shard of a tenant that is not spread.
    #[must_use]
    pub fn home(&self, tenant: &TenantId) -> ShardId {
        self.owner(tenant, b"")
    }

    /// The shard of a key of a tenant that is spread over all shards.
    ///
    /// # Panics
    /// Never: the ring has points.
    #[must_use]
    pub fn owner(&self, tenant: &TenantId, key: &[u8]) -> ShardId {
        let key = Key {
            tenant: tenant.as_str(),
            key,
        };
        self.points
            .get(&key)
            .expect("invariant: the ring has points")
            .shard
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(name: &str) -> TenantId {
        TenantId::new(name).expect("a tenant")
    }

    /// Never change these: they determine the shards of stored events.
    #[test]
    fn vectors() {
        let ring = Ring::new(16);
        let of = |name: &str, key: &str| ring.owner(&tenant(name), key.as_bytes()).0;
        let found = [
            of("default", ""),
            of("acme", ""),
            of("big", ""),
            of("big", "trace-1"),
            of("big", "trace-2"),
            of("big", "trace-3"),
        ];
        assert_eq!(found, VECTORS);
    }

    const VECTORS: [u16; 6] = [4, 5, 5, 8, 15, 8];

    #[test]
    fn shards_get_equal_shares() {
        let ring = Ring::new(16);
        let mut counts = [0u32; 16];
        (0..160_000u32).for_each(|key| {
            counts[usize::from(ring.owner(&tenant("big"), &key.to_le_bytes()).0)] += 1;
        });
        let max = counts.iter().max().expect("16 shards");
        assert!(*max < 10_000 * 13 / 10, "{counts:?}");
    }

    #[test]
    fn one_more_shard_moves_only_its_share() {
        let (before, after) = (Ring::new(16), Ring::new(17));
        let moved: Vec<_> = (0..10_000u32)
            .map(|key| {
                (
                    before.owner(&tenant("big"), &key.to_le_bytes()),
                    after.owner(&tenant("big"), &key.to_le_bytes()),
                )
            })
            .filter(|(old, new)| old != new)
            .collect();
        assert!(
            moved.iter().all(|(_, new)| *new == ShardId(16)),
            "keys move to the new shard only"
        );
        assert!(
            (300..900).contains(&moved.len()),
            "{} of 10000 moved",
            moved.len()
        );
    }

    #[test]
    fn places_get_equal_shares_and_keys_move_only_to_a_new_one() {
        let big = tenant("big");
        let place = |key: u32, count| place_of(&big, &key.to_le_bytes(), count);
        for count in 1..=8 {
            let mut shares = vec![0; count];
            for key in 0..40_000 {
                shares[place(key, count)] += count;
                assert!([place(key, count), count].contains(&place(key, count + 1)));
            }
            assert!(
                shares.iter().all(|share| (38_000..42_000).contains(share)),
                "{shares:?}"
            );
        }
        // Never change these either.
        assert_eq!(
            [0, 1, 2, 3, 4, 5].map(|key| place(key, 8)),
            [4, 2, 0, 4, 2, 2]
        );
    }
}
