//! The checksums of the lake's small files. Each is in a place that the file's format leaves free,
//! so other programs and earlier releases read it as usual, and drop the checksum if they rewrite it.
//! A file without one is accepted if its form is right. The errors describe the damage.

use xxhash_rust::xxh3::Xxh3;

use super::avro::{Container, SYNC_BYTES};

const WRONG: &str = "its checksum is wrong";
/// The first half of an Avro file's sync marker; the second half is the checksum.
const MARKER: &[u8; 8] = b"WSsum\0\0\x01";
const CRC_BITS: usize = 32;
/// The key of protobuf field 2047, with 32 bits, which no message has.
const FIELD: [u8; 2] = [0xfd, 0x7f];
const GZIP: &[u8] = &[0x1f, 0x8b];

/// The formats of Iceberg's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Metadata {
    /// A manifest or a manifest list.
    Avro,
    Table,
}

impl Metadata {
    /// The format of a file in a table's metadata folder. Backups have such names in other folders.
    pub(crate) fn of(path: &str) -> Option<Self> {
        let (folder, name) = path.rsplit_once('/')?;
        match name {
            _ if !folder.ends_with("/metadata") => None,
            _ if name.ends_with(".avro") => Some(Self::Avro),
            _ => name.ends_with(".metadata.json").then_some(Self::Table),
        }
    }

    /// Adds the checksum. An Avro file keeps its length, which manifest lists record.
    pub(crate) fn seal(self, content: &mut Vec<u8>) {
        match self {
            Self::Avro => {
                let Some((markers, marker)) = Container::parse(content)
                    .map(|file| (file.markers.clone(), marker_of(content, &file.markers)))
                else {
                    return;
                };
                for at in markers {
                    content[at..at + SYNC_BYTES].copy_from_slice(&marker);
                }
            }
            // gzip has a checksum.
            Self::Table if content.starts_with(GZIP) => {}
            Self::Table => seal_json(content),
        }
    }

    pub(crate) fn check(self, content: &[u8]) -> Result<(), &'static str> {
        match self {
            Self::Avro => {
                let file = Container::parse(content).ok_or("it is not a complete Avro file")?;
                let stored = &content[file.markers[0]..][..SYNC_BYTES];
                match !stored.starts_with(MARKER) || stored == marker_of(content, &file.markers) {
                    true => Ok(()),
                    false => Err(WRONG),
                }
            }
            Self::Table if content.starts_with(GZIP) => Ok(()),
            Self::Table => check_json(content),
        }
    }
}

/// Covers all bytes but the markers.
fn marker_of(content: &[u8], markers: &[usize]) -> Vec<u8> {
    let (mut hash, mut from) = (Xxh3::new(), 0);
    for at in markers {
        hash.update(&content[from..*at]);
        from = at + SYNC_BYTES;
    }
    [*MARKER, hash.digest().to_le_bytes()].concat()
}

/// Appends a line of white space, with a space or a tab for each bit of the CRC-32.
pub(crate) fn seal_json(content: &mut Vec<u8>) {
    content.truncate(unsealed_json(content).len());
    let crc = crc32fast::hash(content);
    content.push(b'\n');
    content.extend((0..CRC_BITS).map(|bit| if crc >> bit & 1 == 1 { b'\t' } else { b' ' }));
}

/// A value as JSON with a checksum.
///
/// # Errors
/// Those of `serde_json`.
pub fn sealed_json(value: &impl serde::Serialize) -> serde_json::Result<String> {
    let mut json = serde_json::to_vec(value)?;
    seal_json(&mut json);
    Ok(String::from_utf8_lossy(&json).into_owned())
}

/// Checks a JSON file.
///
/// # Errors
/// A description of its damage.
pub fn check_json(content: &[u8]) -> Result<(), &'static str> {
    match split_json(content) {
        Some((text, crc)) if crc32fast::hash(text) == crc => Ok(()),
        Some(_) => Err(WRONG),
        None if serde_json::from_slice::<serde::de::IgnoredAny>(content).is_ok() => Ok(()),
        None => Err("it is not complete JSON"),
    }
}

pub(crate) fn unsealed_json(content: &[u8]) -> &[u8] {
    split_json(content).map_or(content, |(text, _)| text)
}

fn split_json(content: &[u8]) -> Option<(&[u8], u32)> {
    let (text, bits) = content.split_last_chunk::<CRC_BITS>()?;
    let crc = bits.iter().rev().try_fold(0, |crc: u32, bit| match bit {
        b' ' | b'\t' => Some(crc << 1 | u32::from(*bit == b'\t')),
        _ => None,
    });
    text.strip_suffix(b"\n").zip(crc)
}

/// Puts a field with the CRC-32 first, where a file that was cut still has it.
pub(crate) fn seal_message(message: &[u8]) -> Vec<u8> {
    [&FIELD, &crc32fast::hash(message).to_le_bytes()[..], message].concat()
}

/// The offset of the protobuf message in a file.
pub(crate) fn check_message(content: &[u8]) -> Result<usize, &'static str> {
    match content.strip_prefix(&FIELD).map(<[u8]>::split_first_chunk) {
        None if content.is_empty() => Err("it is empty"),
        None => Ok(0),
        Some(Some((crc, message))) if *crc == crc32fast::hash(message).to_le_bytes() => {
            Ok(content.len() - message.len())
        }
        Some(_) => Err(WRONG),
    }
}

#[cfg(test)]
mod tests {
    use apache_avro::{Reader, Schema, Writer};

    use super::*;

    fn each_flip(content: &[u8], mut check: impl FnMut(&[u8])) {
        for bit in 0..content.len() * 8 {
            let mut changed = content.to_vec();
            changed[bit / 8] ^= 1 << (bit % 8);
            check(&changed);
        }
    }

    #[test]
    fn avro_keeps_its_length_and_records_and_shows_every_change() {
        let mut writer = Writer::new(&Schema::String, Vec::new());
        for text in ["first", "WSsum\0\0\x01 in a value"] {
            writer.append(text).unwrap();
            writer.flush().unwrap();
        }
        let plain = writer.into_inner().unwrap();
        let mut sealed = plain.clone();
        Metadata::Avro.seal(&mut sealed);
        let records = |file: &[u8]| Vec::from_iter(Reader::new(file).unwrap().map(Result::unwrap));
        assert_eq!(
            (sealed.len(), records(&sealed)),
            (plain.len(), records(&plain))
        );
        assert_eq!(
            [&plain, &sealed].map(|it| Metadata::Avro.check(it)),
            [Ok(()); 2]
        );
        each_flip(&sealed, |changed| {
            Metadata::Avro.check(changed).unwrap_err();
        });
        for length in 0..sealed.len() {
            Metadata::Avro.check(&sealed[..length]).unwrap_err();
        }
    }

    #[test]
    fn json_that_passes_has_its_original_value() {
        let (plain, value) = (br#"{"rows":12}"#, serde_json::json!({"rows": 12}));
        let mut sealed = plain.to_vec();
        seal_json(&mut sealed);
        let once = sealed.clone();
        seal_json(&mut sealed);
        assert_eq!(sealed, once);
        assert_eq!([check_json(plain), check_json(&sealed)], [Ok(()); 2]);
        let check = |changed: &[u8]| {
            let parsed = || serde_json::from_slice::<serde_json::Value>(changed).unwrap();
            assert!(check_json(changed).is_err() || parsed() == value);
        };
        each_flip(&sealed, check);
        (0..sealed.len()).for_each(|length| check(&sealed[..length]));
    }

    #[test]
    fn message_that_was_changed_or_cut_is_refused() {
        let message = b"\x0a\x04acme\x12\x02u7";
        let sealed = seal_message(message);
        assert_eq!(sealed[check_message(&sealed).unwrap()..], *message);
        assert_eq!(check_message(message), Ok(0));
        each_flip(&sealed[FIELD.len()..], |changed| {
            check_message(&[&FIELD, changed].concat()).unwrap_err();
        });
        for length in FIELD.len()..sealed.len() {
            check_message(&sealed[..length]).unwrap_err();
        }
    }
}
