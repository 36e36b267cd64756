//! Reads a write-ahead log before SQLite does: <https://sqlite.org/fileformat.html#the_write_ahead_log>.
//!
//! SQLite takes the first frame with a wrong salt or checksum for the end of the log. That is right
//! for a write that a crash tore, and for the frames of an earlier use of the file, which have another
//! salt. After damage it drops every later commit.
//!
//! Each frame's checksum continues that of the frame before it, and a transaction begins only when the
//! last one is synced. A frame that continues a commit therefore proves that all frames up to that
//! commit were once whole on the disk. No crash leaves such a frame behind a bad one.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

pub(crate) const HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;
/// The lowest bit is set if checksums read the content as big-endian numbers.
const MAGIC: u32 = 0x377f_0682;
/// Those of all releases. They are tried if the header is damaged.
pub(crate) const PAGE_SIZES: [usize; 2] = [4 << 10, 16 << 10];

type Checksum = [u32; 2];

/// A frame of the log's present use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frame {
    /// Counted from 1.
    pub(crate) number: u64,
    pub(crate) page: u32,
    /// The offset of the page's content in the file.
    pub(crate) offset: u64,
    pub(crate) is_commit: bool,
    /// Whether it has the salt, and its checksum continues the one that is stored before it.
    pub(crate) is_sound: bool,
}

#[derive(Clone, Copy)]
struct Layout {
    page_bytes: usize,
    is_big_endian: bool,
    /// Unknown while a damaged header is examined.
    salt: Option<Checksum>,
}

/// A write-ahead log with at least one frame's worth of content.
pub(crate) struct Wal {
    pub(crate) file: File,
    layout: Layout,
    is_header_sound: bool,
}

impl Wal {
    /// `None` if there is no file, or nothing in it is recognisable.
    pub(crate) fn open(path: &Path) -> io::Result<Option<Self>> {
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        let mut header = [0; HEADER_BYTES];
        if !read_whole(&file, &mut header, 0)? {
            return Ok(None);
        }
        let stated = stated_layout(&header);
        let layout = match stated {
            Some(layout) => Some(layout),
            None => guessed_layout(&file)?,
        };
        Ok(layout.map(|layout| Self {
            file,
            layout,
            is_header_sound: stated.is_some(),
        }))
    }

    pub(crate) fn page_bytes(&self) -> usize {
        self.layout.page_bytes
    }

    /// Calls `each` with the frames of the present use, also with those behind a bad one.
    pub(crate) fn frames(&self, mut each: impl FnMut(Frame)) -> io::Result<()> {
        let mut follows_present = true;
        walk(&self.file, self.layout, |frame, salt| {
            // The checksum does not cover the salt.
            let has_salt = Some(salt) == self.layout.salt;
            follows_present = has_salt || follows_present && frame.is_sound;
            if follows_present {
                each(Frame {
                    is_sound: frame.is_sound && has_salt,
                    ..frame
                });
            }
        })
    }

    /// Describes the damage, if SQLite would drop commits that were complete.
    pub(crate) fn damage(&self) -> io::Result<Option<String>> {
        if !self.is_header_sound {
            return Ok(Some("its header is wrong, and frames follow".to_owned()));
        }
        let (mut first_bad, mut last_commit, mut proven) = (1, None, 0);
        self.frames(|frame| {
            if frame.is_sound && frame.number == first_bad {
                first_bad += 1;
            } else if frame.is_sound && last_commit == Some(frame.number - 1) {
                proven += 1;
            }
            last_commit = frame.is_commit.then_some(frame.number);
        })?;
        Ok(
            (proven > 0)
                .then(|| format!("frame {first_bad} is wrong, and later commits follow it")),
        )
    }
}

fn stated_layout(header: &[u8; HEADER_BYTES]) -> Option<Layout> {
    let (magic, page_bytes) = (number(header, 0), number(header, 8) as usize);
    let is_big_endian = magic & 1 == 1;
    let is_sound = magic & !1 == MAGIC
        && page_bytes.is_power_of_two()
        && (512..=64 << 10).contains(&page_bytes)
        && checksum([0, 0], &header[..24], is_big_endian) == pair(header, 24);
    is_sound.then_some(Layout {
        page_bytes,
        is_big_endian,
        salt: Some(pair(header, 16)),
    })
}

/// The layout under which some frame continues its predecessor, with the salt of the first that does.
fn guessed_layout(file: &File) -> io::Result<Option<Layout>> {
    for page_bytes in PAGE_SIZES {
        for is_big_endian in [false, true] {
            let (mut salt, tried) = (
                None,
                Layout {
                    page_bytes,
                    is_big_endian,
                    salt: None,
                },
            );
            walk(file, tried, |frame, of_frame| {
                salt = salt.or(frame.is_sound.then_some(of_frame));
            })?;
            if salt.is_some() {
                return Ok(Some(Layout { salt, ..tried }));
            }
        }
    }
    Ok(None)
}

/// Calls `each` with every whole frame and its salt, which `is_sound` does not take into account.
fn walk(file: &File, layout: Layout, mut each: impl FnMut(Frame, Checksum)) -> io::Result<()> {
    let mut header = [0; HEADER_BYTES];
    read_whole(file, &mut header, 0)?;
    let (mut before, mut offset) = (pair(&header, 24), HEADER_BYTES as u64);
    let (mut bytes, mut count) = (vec![0; FRAME_HEADER_BYTES + layout.page_bytes], 0);
    while read_whole(file, &mut bytes, offset)? {
        let (head, content) = bytes.split_at(FRAME_HEADER_BYTES);
        let sum = checksum(before, &head[..8], layout.is_big_endian);
        let sum = checksum(sum, content, layout.is_big_endian);
        (before, count) = (pair(head, 16), count + 1);
        let frame = Frame {
            number: count,
            page: number(head, 0),
            offset: offset + FRAME_HEADER_BYTES as u64,
            is_commit: number(head, 4) > 0,
            // Zeros have the checksum zero, but no page has the number.
            is_sound: sum == before && number(head, 0) > 0,
        };
        each(frame, pair(head, 8));
        offset += bytes.len() as u64;
    }
    Ok(())
}

fn checksum([mut first, mut second]: Checksum, bytes: &[u8], is_big_endian: bool) -> Checksum {
    for &[a, b, c, d, e, f, g, h] in bytes.as_chunks().0 {
        let words = match is_big_endian {
            true => u64::from_be_bytes([e, f, g, h, a, b, c, d]),
            false => u64::from_le_bytes([a, b, c, d, e, f, g, h]),
        };
        #[expect(clippy::cast_possible_truncation, reason = "the two halves")]
        let (low, high) = (words as u32, (words >> 32) as u32);
        first = first.wrapping_add(low).wrapping_add(second);
        second = second.wrapping_add(high).wrapping_add(first);
    }
    [first, second]
}

fn number(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

fn pair(bytes: &[u8], at: usize) -> Checksum {
    [number(bytes, at), number(bytes, at + 4)]
}

/// Returns `false` if the file ends first.
pub(crate) fn read_whole(file: &File, bytes: &mut [u8], offset: u64) -> io::Result<bool> {
    match file.read_exact_at(bytes, offset) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        read => read.map(|()| true),
    }
}
