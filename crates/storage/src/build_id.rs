//! Identifies the running program, which is too large to hash at each start.

use std::env;
use std::fs::File;
use std::hash::{BuildHasher as _, DefaultHasher, Hash as _, Hasher as _, RandomState};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;

/// Linkers put the notes right after the program headers.
const HEAD_BYTES: u64 = 64 << 10;
const PT_NOTE: usize = 4;
const NT_GNU_BUILD_ID: usize = 3;
/// A shorter id is no hash.
const ID_BYTES_MIN: usize = 8;

/// A number that differs between builds, and that copies share if they have an ELF build id.
pub(crate) fn of_program() -> u64 {
    // The first is the running file even after an upgrade has replaced it.
    let file = File::open("/proc/self/exe").or_else(|_| File::open(env::current_exe()?));
    file.and_then(|file| of(&file))
        .unwrap_or_else(|_| RandomState::new().hash_one(0))
}

fn of(file: &File) -> io::Result<u64> {
    let (known, mut head, mut hasher) = (file.metadata()?, Vec::new(), DefaultHasher::new());
    file.take(HEAD_BYTES).read_to_end(&mut head)?;
    // These also tell apart the builds of a linker that was given a fixed id.
    (env!("CARGO_PKG_VERSION"), known.len()).hash(&mut hasher);
    match in_elf(&head) {
        Some(id) => id.hash(&mut hasher),
        // Packages may set the time of modification, but not that of the last change.
        None => (known.ctime(), known.ctime_nsec()).hash(&mut hasher),
    }
    Ok(hasher.finish())
}

/// The linker's hash of a little-endian program of 64 bits.
fn in_elf(head: &[u8]) -> Option<&[u8]> {
    // No number that matters exceeds the length, so sums cannot overflow.
    let number = |at: usize, bytes: usize| {
        let digits = head.get(at..at + bytes)?.iter();
        Some(digits.rfold(0, |all, byte| (all << 8) | usize::from(*byte)))
            .filter(|n| *n <= head.len())
    };
    head.strip_prefix(b"\x7fELF\x02\x01")?;
    let (first, step, count) = (number(32, 8)?, number(54, 2)?, number(56, 2)?);
    let headers = (0..count).map(|at| first + at * step);
    headers
        .filter(|header| number(*header, 4) == Some(PT_NOTE))
        .find_map(|header| {
            let (mut note, alignment) = (number(header + 8, 8)?, number(header + 48, 8)?.max(4));
            let end = note + number(header + 32, 8)?;
            while note < end {
                let name = note + 12..note + 12 + number(note, 4)?;
                let start = name.end.next_multiple_of(alignment);
                let value = head.get(start..start + number(note + 4, 4)?)?;
                if number(note + 8, 4) == Some(NT_GNU_BUILD_ID) && head.get(name)? == b"GNU\0" {
                    return (value.len() >= ID_BYTES_MIN).then_some(value);
                }
                note = (start + value.len()).next_multiple_of(alignment);
            }
            None
        })
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn copies_share_a_build_only_if_they_have_the_same_id() {
        let mut head = vec![0; 8 << 10];
        File::open("/proc/self/exe")
            .unwrap()
            .read_exact(&mut head)
            .unwrap();
        let mut last = None;
        // Each copy has another time of change.
        let mut copy = |bytes: &[u8]| loop {
            let file = tempfile::tempfile().unwrap();
            file.write_all_at(bytes, 0).unwrap();
            let changed = file
                .metadata()
                .map(|of| (of.ctime(), of.ctime_nsec()))
                .unwrap();
            if last.replace(changed) != Some(changed) {
                break of(&file).unwrap();
            }
        };
        let (first, id) = (copy(&head), in_elf(&head).unwrap());
        assert_eq!(first, copy(&head));
        let at = id.as_ptr().addr() - head.as_ptr().addr();
        assert!((0..at + id.len()).all(|end| in_elf(&head[..end]).is_none()));
        head[at] ^= 1;
        assert_ne!(first, copy(&head));
        head[at - 2] ^= 1;
        assert_ne!(copy(&head), copy(&head), "the note has another name");
    }
}
