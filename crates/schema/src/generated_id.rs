//! The ids that Watershed generates for records that have none.
//!
//! * A UUIDv8 (RFC 9562, section 5.8). Its first half hashes the event's group (its trace or
//!   request) and its second half the whole key, so that neighbours share a prefix. Within a group,
//!   62 bits distinguish the events.
//! * For a record without a key, `r`, the digest of its request in 32 hexadecimal digits, a dot and
//!   its ordinal in six. The ids of a request differ in their last digits, and take almost no space.
//! * For a metric point, `m`, the hash of its series in 32 digits, the nanoseconds within its second
//!   in eight, and the seconds in ten. Most of that repeats in the next point of the series. A delta,
//!   and a later point of a request with the same series and time, also has a dot and a number in six.
//!
//! An id of the second form has the identity and the shard of the UUID of the same digest and
//! ordinal, so a retry is recognised whichever form each attempt got.

use xxhash_rust::xxh3::xxh3_64;

use crate::wire;

const UUID_BYTES: usize = 36;
const MARKER: u8 = b'r';
const SEPARATOR: u8 = b'.';
/// The marker, and the digest or the hash of the series.
const PREFIX_BYTES: usize = 33;
const ORDINAL_BYTES: usize = 3;
const NUMBERED_BYTES: usize = PREFIX_BYTES + 1 + 2 * ORDINAL_BYTES;
const POINT_MARKER: u8 = b'm';
const SECONDS_BYTES: usize = 5;
const NANOS_END: usize = PREFIX_BYTES + 8;
const POINT_BYTES: usize = NANOS_END + 2 * SECONDS_BYTES;
const TWIN_BYTES: usize = POINT_BYTES + 1 + 2 * ORDINAL_BYTES;

const DIGITS: &[u8; 16] = b"0123456789abcdef";
const NO_DIGIT: u8 = 0xff;
/// The value of each byte as a lower-case hexadecimal digit.
const VALUES: [u8; 256] = {
    let (mut values, mut value) = ([NO_DIGIT; 256], 0);
    while value < 16 {
        values[DIGITS[value as usize] as usize] = value;
        value += 1;
    }
    values
};

/// The text of a generated id.
#[derive(Clone, Copy, Debug)]
pub struct GeneratedId {
    text: [u8; TWIN_BYTES],
    length: usize,
}

/// The time of a metric point, as it was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PointTime {
    /// Whole seconds since 1970. An id keeps 40 bits, enough for the years 1 to 9999.
    pub seconds: i64,
    /// Nanoseconds within the second.
    pub nanos: u32,
}

impl PointTime {
    /// The time in the id of a [point](GeneratedId::point); `None` for any other id.
    #[must_use]
    #[inline]
    pub fn of_id(id: &str) -> Option<Self> {
        let (id, twin) = id.as_bytes().split_at_checked(POINT_BYTES)?;
        let (mut nanos, mut seconds) = ([0; 4], [0; 8]);
        let is_point = id[0] == POINT_MARKER
            && read_hex(&id[1..PREFIX_BYTES], &mut [0; 16])
            && read_hex(&id[PREFIX_BYTES..NANOS_END], &mut nanos)
            && read_hex(&id[NANOS_END..], &mut seconds)
            && (twin.is_empty()
                || twin.len() == TWIN_BYTES - POINT_BYTES
                    && twin[0] == SEPARATOR
                    && read_hex(&twin[1..], &mut [0; ORDINAL_BYTES]));
        is_point.then(|| Self {
            seconds: i64::from_be_bytes(seconds) >> (8 * (8 - SECONDS_BYTES)),
            nanos: u32::from_be_bytes(nanos),
        })
    }
}

impl GeneratedId {
    /// The UUID of a key inside a group. Parts are length-prefixed, so that keys are unambiguous.
    #[must_use]
    pub fn of_key(group: &[u8], parts: &[&[u8]]) -> Self {
        // Hashing one short buffer is several times faster than the streaming hasher.
        let length = parts.iter().map(|part| part.len() + 8).sum();
        let (mut short, mut long) = ([0; 128], Vec::new());
        let key = short.get_mut(..length).unwrap_or_else(|| {
            long.resize(length, 0);
            &mut long
        });
        let mut at = 0;
        for part in parts {
            key[at..at + 8].copy_from_slice(&(part.len() as u64).to_le_bytes());
            key[at + 8..at + 8 + part.len()].copy_from_slice(part);
            at += 8 + part.len();
        }
        Self::uuid(u128::from(xxh3_64(group)) << 64 | u128::from(xxh3_64(key)))
    }

    /// The UUID of a record without a key.
    #[must_use]
    pub fn hashed(digest: &[u8; 16], ordinal: u64) -> Self {
        Self::of_key(digest, &[digest, &ordinal.to_be_bytes()])
    }

    /// The id of a record without a key that shows its ordinal; the UUID if the ordinal is too long.
    #[must_use]
    pub fn numbered(digest: &[u8; 16], ordinal: u64) -> Self {
        if ordinal >> (8 * ORDINAL_BYTES) != 0 {
            return Self::hashed(digest, ordinal);
        }
        let mut text = [SEPARATOR; TWIN_BYTES];
        text[0] = MARKER;
        write_hex(digest, &mut text[1..PREFIX_BYTES]);
        write_hex(
            &ordinal.to_be_bytes()[8 - ORDINAL_BYTES..],
            &mut text[PREFIX_BYTES + 1..],
        );
        Self {
            text,
            length: NUMBERED_BYTES,
        }
    }

    /// The id of a metric point. `twins` has 24 bits, and separates the points with this series and time.
    #[must_use]
    pub fn point(series: u128, time: PointTime, twins: u32) -> Self {
        let mut text = [SEPARATOR; TWIN_BYTES];
        text[0] = POINT_MARKER;
        write_hex(&series.to_be_bytes(), &mut text[1..]);
        write_hex(&time.nanos.to_be_bytes(), &mut text[PREFIX_BYTES..]);
        let seconds = time.seconds.to_be_bytes();
        write_hex(&seconds[8 - SECONDS_BYTES..], &mut text[NANOS_END..]);
        let count = twins.to_be_bytes();
        write_hex(&count[4 - ORDINAL_BYTES..], &mut text[POINT_BYTES + 1..]);
        let length = if twins == 0 { POINT_BYTES } else { TWIN_BYTES };
        Self { text, length }
    }

    /// The UUID that identifies and routes a [numbered](Self::numbered) id; `None` for any other id.
    #[must_use]
    pub fn equivalent(id: &str) -> Option<Self> {
        parse(id).map(|(digest, ordinal)| Self::hashed(&digest, ordinal))
    }

    fn uuid(hash: u128) -> Self {
        let versioned = hash & !(0xf << 76) | (8 << 76);
        let bytes = (versioned & !(0b11 << 62) | (0b10 << 62)).to_be_bytes();
        let mut text = [b'-'; TWIN_BYTES];
        for (group, at) in [(0..4, 0), (4..6, 9), (6..8, 14), (8..10, 19), (10..16, 24)] {
            write_hex(&bytes[group], &mut text[at..]);
        }
        Self {
            text,
            length: UUID_BYTES,
        }
    }

    /// The value of the column `id`.
    #[must_use]
    pub fn as_str(&self) -> &str {
        wire::text(&self.text[..self.length]).expect("invariant: ids are ASCII")
    }
}

/// The prefix that a [numbered](GeneratedId::numbered) id shares with the rest of its request, or
/// the id of a [point](GeneratedId::point) with the rest of its series; `None` for any other id.
#[must_use]
pub fn prefix_of_id(id: &str) -> Option<&str> {
    (parse(id).is_some() || PointTime::of_id(id).is_some()).then(|| &id[..PREFIX_BYTES])
}

/// The digest and the ordinal of a numbered id.
#[inline]
fn parse(id: &str) -> Option<([u8; 16], u64)> {
    let id: &[u8; NUMBERED_BYTES] = id.as_bytes().try_into().ok()?;
    let (mut digest, mut ordinal) = ([0; 16], [0; 8]);
    let is_numbered = id[0] == MARKER
        && id[PREFIX_BYTES] == SEPARATOR
        && read_hex(&id[1..PREFIX_BYTES], &mut digest)
        && read_hex(&id[PREFIX_BYTES + 1..], &mut ordinal[8 - ORDINAL_BYTES..]);
    is_numbered.then(|| (digest, u64::from_be_bytes(ordinal)))
}

/// Writes lower-case hexadecimal digits, as many pairs as fit.
#[inline]
pub fn write_hex(bytes: &[u8], digits: &mut [u8]) {
    for (pair, byte) in digits.as_chunks_mut::<2>().0.iter_mut().zip(bytes) {
        pair[0] = DIGITS[usize::from(byte >> 4)];
        pair[1] = DIGITS[usize::from(byte & 15)];
    }
}

/// Returns whether all digits were valid.
#[inline]
fn read_hex(digits: &[u8], bytes: &mut [u8]) -> bool {
    let mut seen = 0;
    for (pair, byte) in digits.as_chunks::<2>().0.iter().zip(bytes) {
        let (high, low) = (VALUES[usize::from(pair[0])], VALUES[usize::from(pair[1])]);
        seen |= high | low;
        *byte = high << 4 | low;
    }
    seen != NO_DIGIT
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::of_id;

    const DIGEST: [u8; 16] = 0x0123_4567_89ab_cdef_fedc_ba98_7654_3210_u128.to_be_bytes();

    #[test]
    fn id_of_a_key_is_a_uuid_of_version_8_and_never_changes() {
        let id = GeneratedId::of_key(b"t", &[b"a", b"bc"]);
        assert_eq!(id.as_str(), "76033e85-f0ac-892d-b42e-e0df2a023ef1");
        let other = GeneratedId::of_key(b"t", &[b"ab", b"c"]);
        assert_ne!(id.as_str(), other.as_str());
    }

    #[test]
    fn neighbours_share_a_prefix_and_nothing_else() {
        let [one, two, other] = [(b"t", b"1"), (b"t", b"2"), (b"u", b"1")]
            .map(|(group, key)| GeneratedId::of_key(group, &[key]));
        assert_eq!(one.as_str()[..19], two.as_str()[..19]);
        assert_ne!(one.as_str()[19..], two.as_str()[19..]);
        assert_ne!(one.as_str()[..19], other.as_str()[..19]);
    }

    #[test]
    fn numbered_id_has_the_identity_of_its_uuid() {
        let ordinals = [0, 9, 10, 255, 256, 65_536, (1 << 24) - 1, 1 << 24];
        let ids = ordinals.map(|ordinal| GeneratedId::numbered(&DIGEST, ordinal));
        for (id, ordinal) in ids.iter().zip(ordinals) {
            let uuid = GeneratedId::hashed(&DIGEST, ordinal);
            assert_eq!(of_id(id.as_str()), of_id(uuid.as_str()), "{ordinal}");
        }
        assert_eq!(ids[2].as_str(), "r0123456789abcdeffedcba9876543210.00000a");
        assert!(ids[..7].is_sorted_by(|a, b| a.as_str() < b.as_str()));
        assert_eq!(ids[7].as_str().len(), UUID_BYTES);
    }

    #[test]
    fn id_of_a_point_has_its_series_and_time_and_never_changes() {
        let at = |seconds, nanos| PointTime { seconds, nanos };
        let id = |time, twins| GeneratedId::point(u128::from_be_bytes(DIGEST), time, twins);
        let (first, twin) = (id(at(0x6000_0001, 255), 0), id(at(-1, 0), 2));
        let prefix = "m0123456789abcdeffedcba9876543210";
        assert_eq!(first.as_str(), format!("{prefix}000000ff0060000001"));
        assert_eq!(twin.as_str(), format!("{prefix}00000000ffffffffff.000002"));
        for time in [at(-62_135_596_800, 0), at(253_402_300_799, 999_999_999)] {
            assert_eq!(PointTime::of_id(id(time, 0).as_str()), Some(time));
        }
        for id in [first.as_str(), twin.as_str()] {
            assert_eq!(prefix_of_id(id), Some(prefix));
            for at in 0..id.len() {
                for wrong in ["A", "g", "", "00", "ä"] {
                    let other = [&id[..at], wrong, &id[at + 1..]].concat();
                    assert_eq!(prefix_of_id(&other), None, "{other}");
                }
            }
        }
    }

    #[test]
    fn only_the_exact_form_has_a_request() {
        let id = "r0123456789abcdeffedcba9876543210.00000a";
        assert_eq!(prefix_of_id(id), id.split('.').next());
        for at in 0..id.len() {
            for wrong in ["A", "g", "-", "", "00"] {
                let other = [&id[..at], wrong, &id[at + 1..]].concat();
                assert_eq!(prefix_of_id(&other), None, "{other}");
            }
        }
        assert_eq!(prefix_of_id(&id.replace("0.", "ä")), None);
    }
}
