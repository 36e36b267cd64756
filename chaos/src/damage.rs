//! Damage to the files of a node's Raft logs. It relies only on their documented names and on SQLite's format.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use serde::Serialize;

pub(crate) const MILLION: u64 = 1_000_000;
const SECTOR_BYTES: usize = 512;
const WAL_HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;

/// The details of a fault `damage`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Damage {
    /// The state of the cluster at the time.
    pub when: When,
    /// The logs whose files are hit.
    pub logs: Logs,
    /// Whether it hits the write-ahead log instead of the database.
    pub is_in_wal: bool,
    /// The change of each file.
    pub harm: Harm,
    /// Its position in a file, in millionths of the length.
    pub position_ppm: u64,
}

/// The state of the cluster while files are damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum When {
    /// The node runs.
    Running,
    /// The node was killed.
    Killed,
    /// All nodes were killed, and only one other has the newest events. That one returns last.
    OthersLag,
}

/// Raft logs of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Logs {
    /// That of one shard.
    Shard(u32),
    /// Those of all shards.
    Shards,
    /// That of the control group.
    Control,
}

/// A change of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Harm {
    /// One bit is inverted.
    Flip,
    /// One sector is overwritten with zeros.
    Zero,
    /// The rest is cut off.
    Cut,
    /// The file is deleted.
    Delete,
}

impl Damage {
    fn hits(&self, name: &str) -> bool {
        let log = name.strip_suffix(if self.is_in_wal { ".db-wal" } else { ".db" });
        let shard = log.and_then(|log| log.strip_prefix("shard-")?.parse::<u32>().ok());
        match self.logs {
            Logs::Shard(number) => shard == Some(number),
            Logs::Shards => shard.is_some(),
            Logs::Control => log == Some("control"),
        }
    }

    /// Damages the files in a data folder, and returns a description for each.
    pub(crate) fn apply(&self, data_dir: &Path) -> io::Result<Vec<String>> {
        let mut done = Vec::new();
        for entry in fs::read_dir(data_dir.join("shards"))? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            match self.hits(&name).then(|| self.harm(&entry.path())) {
                Some(Ok(Some(at))) => done.push(format!("{name} at byte {at}")),
                // A running node may remove a file.
                Some(Err(error)) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        done.sort();
        Ok(done)
    }

    /// Returns the offset, or `None` if the file has no bytes to damage.
    fn harm(&self, path: &Path) -> io::Result<Option<u64>> {
        let mut bytes = fs::read(path)?;
        if self.is_in_wal {
            bytes.truncate(before_last_commit(&bytes).unwrap_or(0));
        }
        let index = usize::try_from(bytes.len() as u64 * self.position_ppm / MILLION);
        let index = index.map_err(io::Error::other)?;
        let (at, Some(byte)) = (index as u64, bytes.get(index)) else {
            return Ok(None);
        };
        let file = File::options().write(true).open(path)?;
        match self.harm {
            Harm::Flip => file.write_all_at(&[byte ^ (1 << (self.position_ppm % 8))], at)?,
            Harm::Zero => {
                let from = index - index % SECTOR_BYTES;
                let length = SECTOR_BYTES.min(bytes.len() - from);
                file.write_all_at(&[0; SECTOR_BYTES][..length], from as u64)?;
            }
            Harm::Cut => file.set_len(at)?,
            Harm::Delete => fs::remove_file(path)?,
        }
        file.sync_all()?;
        Ok(Some(at))
    }
}

/// The length of a write-ahead log without its last commit, whose damage equals a torn write, and
/// without the frames of earlier rounds, which SQLite no longer reads.
fn before_last_commit(wal: &[u8]) -> Option<usize> {
    let (header, frames) = wal.split_at_checked(WAL_HEADER_BYTES)?;
    let page_bytes = u32::from_be_bytes(header[8..12].try_into().ok()?);
    let frame_bytes = FRAME_HEADER_BYTES + usize::try_from(page_bytes).ok()?;
    let has_same_salt = |frame: &&[u8]| frame[8..16] == header[16..24];
    let current = frames.chunks_exact(frame_bytes).take_while(has_same_salt);
    let commits = current.zip(1..).filter(|(frame, _)| frame[4..8] != [0; 4]);
    let ends = Vec::from_iter(commits.map(|(_, count)| WAL_HEADER_BYTES + count * frame_bytes));
    ends.into_iter().nth_back(1)
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            when, logs, harm, ..
        } = self;
        let file = if self.is_in_wal { "WAL" } else { "database" };
        write!(f, "{harm:?}, {file} of {logs:?}, {when:?}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pages of 8 bytes. Each frame has its salt, and whether it ends a commit.
    fn wal(frames: &[(u8, bool)]) -> Vec<u8> {
        let mut bytes = [[0; 8], [0, 0, 0, 8, 0, 0, 0, 0], [1; 8], [0; 8]].concat();
        for (salt, is_commit) in frames {
            bytes.extend([[u8::from(*is_commit); 8], [*salt; 8], [7; 8], [7; 8]].concat());
        }
        bytes
    }

    #[test]
    fn damage_spares_the_last_commit_and_earlier_rounds() {
        let frames = [(1, false), (1, true), (1, true), (1, false), (2, true)];
        assert_eq!(before_last_commit(&wal(&frames)), Some(96));
        assert_eq!(before_last_commit(&wal(&frames[..2])), None);
        assert_eq!(before_last_commit(&[]), None);
    }

    #[test]
    fn each_harm_changes_only_its_file() {
        let before = wal(&[(1, true); 4]);
        let mut flipped = before.clone();
        flipped[64] ^= 1;
        for (harm, expected) in [
            (Harm::Flip, Some(flipped)),
            (Harm::Zero, Some([&[0; 128], &before[128..]].concat())),
            (Harm::Cut, Some(before[..64].to_vec())),
            (Harm::Delete, None),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let path = |name| dir.path().join("shards").join(name);
            let others = ["shard-1.db", "shard-10.db-wal", "control.db-wal"];
            fs::create_dir(path("")).unwrap();
            for name in others.into_iter().chain(["shard-1.db-wal"]) {
                fs::write(path(name), &before).unwrap();
            }
            let damage = Damage {
                when: When::Killed,
                logs: Logs::Shard(1),
                is_in_wal: true,
                harm,
                position_ppm: MILLION / 2,
            };
            let done = damage.apply(dir.path()).unwrap();
            assert_eq!(done, ["shard-1.db-wal at byte 64"]);
            assert_eq!(fs::read(path("shard-1.db-wal")).ok(), expected);
            for name in others {
                assert_eq!(fs::read(path(name)).unwrap(), before);
            }
        }
    }
}
