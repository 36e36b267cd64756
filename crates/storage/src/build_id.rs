//! Identifies the running program, which is too large to hash at each start.

use std::fs::File;
use std::hash::{DefaultHasher, Hasher as _};
use std::io::{self, Read as _};

/// It has the linker's hash of the whole program, and the sizes of its parts.
const HEAD_BYTES: u64 = 256 << 10;

/// A number that differs between builds, and that copies share.
pub fn build_id() -> io::Result<u64> {
    // The first is the running file even after an upgrade has replaced it.
    let file = File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))?;
    let (mut head, mut hasher) = (Vec::new(), DefaultHasher::new());
    hasher.write_u64(file.metadata()?.len());
    file.take(HEAD_BYTES).read_to_end(&mut head)?;
    hasher.write(&head);
    Ok(hasher.finish())
}
